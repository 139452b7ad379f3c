//! Tests of whole transports on loopback: calls, connections and events.

#![expect(clippy::indexing_slicing, reason = "a test that panics has failed")]

mod blocked_peers;
mod calls;
mod faults;
mod handshake;
mod limits;
mod liveness;
mod random_faults;
mod regions;
mod stop;
mod support;
