//! The replicated metadata: which types and views are deployed, what operators decided about
//! the nodes, which nodes have the collections, and the regions.
//!
//! The metadata is a log of events in a partition of its own. Every node has a replica and
//! follows it. Changes are made by that partition's leader, one at a time.

pub mod fold;
pub mod format_level;
pub mod leader;
pub mod log;
pub mod node_decisions;
pub mod regions;
pub mod roster;
pub mod type_changes;
pub mod type_sync;
pub mod view_changes;
