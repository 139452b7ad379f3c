//! Sends the HTTP requests of entities to services outside the cluster.
//!
//! [`Egress`] makes one attempt. The outbox of the sender's partition decides when to repeat a request,
//! and returns the response to the entity.
//!
//! Entities run code that the operators of the cluster may not know. So they reach only the hosts that the
//! manifest of their type allows, and by default neither this machine nor the cluster's nodes. The
//! addresses are checked after the name was resolved, and redirects are not followed.

#![forbid(unsafe_code)]

mod address_filter;
mod circuit_breakers;
mod egress;
mod retry_after;
mod signature;

pub use address_filter::NodeAddresses;
pub use egress::{AttemptError, Egress, EgressOptions};
