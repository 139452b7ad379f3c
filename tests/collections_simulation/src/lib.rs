//! Simulates the collections of a cluster on one thread, from a seed, with faults of every kind.
//!
//! Each machine runs the product's [`Collections`](stead_collections::Collections). Simulated are its disk, its clock, the
//! network, the cluster's metadata, and the partitions that send effects. The clock of tokio is paused, so equal seeds give
//! equal runs. `ledger.rs` has the properties.
#![forbid(unsafe_code)]

mod absence;
mod backups;
mod callers;
mod churn;
mod disk;
mod effects;
mod faults;
mod follower;
mod ledger;
mod nemesis;
mod network;
mod promotion;
mod run;
mod soak;
mod standby;
mod world;

pub use absence::{Return, return_after_absence};
pub use churn::{Footprint, churn};
pub use faults::Fault;
pub use run::{Report, RunOptions, run};
pub use soak::{PLANTED_BUGS, Totals, find_bug, soak};
