//! The test harness for whole nodes: real `stead` processes, load on them, and checks of
//! what callers observed against the journal.

#![forbid(unsafe_code)]

pub mod cli;
pub mod client;
pub mod cluster;
pub mod cluster_status;
pub mod collections;
pub mod copies;
pub mod environment;
pub mod exactly_once;
pub mod linearizability;
pub mod load;
pub mod local_cluster;
pub mod machine_delays;
pub mod network;
pub mod node;
pub mod node_api;
pub mod observations;
pub mod process;
pub mod recorder;
pub mod sample;
pub mod secret;
pub mod small_disk;
pub mod transfers;
