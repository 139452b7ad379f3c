//! Simulated clusters in one thread and in virtual time. Every run follows from its seed.

#![expect(clippy::indexing_slicing, reason = "a test that panics has failed")]

mod cluster;
mod discovery;
mod failure_detection;
mod network_partitions;
mod pauses;
mod random_faults;
mod regions;
mod restarts;
mod stability;
