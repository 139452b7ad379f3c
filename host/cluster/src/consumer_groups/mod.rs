//! Consumer groups: programs outside the cluster receive events, and acknowledge them.
//!
//! A consumer group is a subscription. The outbox of each partition offers its events on the leader's node, where
//! `leases` gives each event to one consumer. `client` lets consumers reach these events from any node.

pub mod client;
