//! Placement: keeps each partition's replicas and leader where the planner wants them.
//!
//! The planner is in `stead-placement`. Here are its [controller], which runs on the metadata
//! leader, and the [executor] of its steps, which runs on the leader of each partition.

pub mod cluster_view;
pub mod controller;
pub mod drain;
pub mod executor;
pub mod prerequisites;
pub mod region_sync;
pub mod returning_nodes;
pub mod step_tracker;
pub mod unwritable_disks;
