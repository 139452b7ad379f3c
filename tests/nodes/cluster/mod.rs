//! Several nodes that form a cluster on loopback.
//!
//! `STEAD_CLUSTER_ROUNDS` sets the number of faults and of rolling restarts for soaks.

mod batches;
mod bootstrap;
mod collections;
mod consumer_groups;
mod disk_full;
mod drain;
mod duplicate_node;
mod faults;
mod feed_pages;
mod formation;
mod handover;
mod local_cluster;
mod local_reads;
mod machines;
mod memory_shortage;
mod node_replacement;
mod public_events;
mod quorum_recovery;
mod regions;
mod rolling_restart;
mod scaling;
mod subscriptions;
mod timers;
mod trace_state;
mod views;
