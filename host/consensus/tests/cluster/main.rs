//! Raft groups of several nodes in one process, whose disks and network fail on demand.

#![expect(clippy::indexing_slicing, reason = "a panic fails the test")]

#[path = "../common/mod.rs"]
mod common;
mod harness;
mod leadership;
mod membership;
mod network;
mod regions;
mod snapshots;
mod storage_failures;
