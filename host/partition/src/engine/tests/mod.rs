//! Tests of the engine with native guests and a store in memory: single behaviours by
//! subject, and the seeded simulation of all together.

mod activation;
mod admission;
mod append_failures;
mod commits;
mod deployments;
mod eviction;
mod guest_faults;
mod looping_guests;
mod pipelining;
mod producers;
mod request_ids;
mod runs;
mod simulation;
mod snapshots;
mod stale_snapshots;

pub(crate) mod harness;
mod history;
pub(crate) mod memory_store;
pub(crate) mod native_guests;
