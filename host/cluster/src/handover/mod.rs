//! The handover of a stopping node: the node stays until its groups are safe without it.
//!
//! The node [observes](observation) the cluster, and [drains itself](departure) if necessary. Placement
//! moves the replicas, as for any drain.

pub mod departure;
pub mod observation;
pub mod options;
pub mod own_drain;
