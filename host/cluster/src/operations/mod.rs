//! What operators see and do: the cluster's status, nodes' health, fault injection.

pub mod cluster_status;
pub mod fatal_losses;
pub mod group_reports;
pub mod network_faults;
pub mod node_details;
pub mod node_health;
pub mod round_trips;
