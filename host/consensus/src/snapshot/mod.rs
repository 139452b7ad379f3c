//! Snapshots for replicas that lag behind the start of the leader's log. A snapshot is a copy of
//! the partition's store.

pub(crate) mod delegation;
pub(crate) mod donor;
pub(crate) mod receive;
pub(crate) mod send;
pub(crate) mod throttle;
