//! The membership of nodes: how a node joins a cluster or creates one, whether it may stay, and
//! which other nodes are alive.

pub mod admission;
pub mod bootstrap;
pub mod cluster_file;
pub mod duplicate_node;
pub mod error;
pub mod initial_replication;
pub mod liveness;
pub mod monitor;
pub mod node_blocklist;
mod region_table;
pub mod state;
