//! The changes of a group's membership that callers can request.

use std::collections::BTreeSet;

use stead_model::NodeId;

/// A change of a group's membership. Only the group's leader can make it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a member without a vote. It receives the log, and a snapshot if necessary.
    AddLearner(NodeId),
    /// Replaces the voters. All new voters must be members. Old voters that are not among them
    /// leave the group.
    SetVoters(BTreeSet<NodeId>),
    /// Removes a member without a vote.
    RemoveLearner(NodeId),
}
