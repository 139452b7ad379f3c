//! Builds the planner's view of the cluster from liveness, decisions and reports.

use std::collections::{BTreeMap, BTreeSet};

use stead_api::NodeLiveness;
use stead_model::{NodeId, PartitionId};
use stead_placement::{Change, NodeState, NodeView, PartitionView, Progress};

use crate::{
    membership::liveness::LivenessTable,
    metadata::node_decisions::NodeDecisions,
    operations::{
        group_reports::{GroupReport, GroupReports},
        node_health::NodeHealth,
    },
};

/// All nodes that gossip knows or that are a member of some group.
#[must_use]
pub fn node_views(
    liveness: &LivenessTable,
    reports: &GroupReports,
    decisions: &NodeDecisions,
) -> BTreeMap<NodeId, NodeView> {
    let known = liveness.known();
    let nodes = known.keys().chain(reports.0.keys()).copied().chain(reports.members());
    let view = |node: NodeId| {
        let known = known.get(&node);
        let is_alive = reports.0.contains_key(&node)
            || known.is_some_and(|known| known.liveness != NodeLiveness::Unreachable);
        let has_departed = decisions.departed.contains(&node);
        let is_gone = has_departed && !reports.0.contains_key(&node);
        let state = if is_gone || decisions.removed.contains(&node) {
            NodeState::Removed
        } else if !is_alive {
            NodeState::Unreachable { since: liveness.grace_since(node) }
        } else if has_departed || decisions.draining.contains(&node) {
            NodeState::Draining
        } else {
            NodeState::Alive
        };
        let zone = known.and_then(|known| known.zone.clone());
        NodeView { region: liveness.region_of(node), ..NodeView::new(state, zone) }
    };
    nodes.collect::<BTreeSet<_>>().into_iter().map(|node| (node, view(node))).collect()
}

/// One partition, as its leader reports it.
#[must_use]
pub fn partition_view(
    partition: PartitionId,
    report: &GroupReport,
    nodes: &BTreeMap<NodeId, NodeView>,
    health: &BTreeMap<NodeId, NodeHealth>,
) -> PartitionView {
    let has_stopped = |node: NodeId| {
        health.get(&node).is_some_and(|health| health.stopped_replicas.contains(&partition))
    };
    let progress = |node: &NodeId| {
        let lag = report.lag(*node).filter(|_| !has_stopped(*node));
        (*node, lag.map_or(Progress::Unknown, Progress::Behind))
    };
    let is_alive = |node: &&NodeId| {
        nodes.get(node).is_some_and(|view| view.state.is_alive()) && !has_stopped(**node)
    };
    let voters = &report.group.voters;
    let leader = report.leader();
    // A stopping node transfers its leaderships itself, one after the other. Further transfers would
    // delay them.
    let is_leader_stopping =
        leader.and_then(|leader| health.get(&leader)).is_some_and(|health| health.is_stopping);
    let change = match report.group.is_joint {
        true => Some(Change::Membership),
        false => is_leader_stopping.then_some(Change::Leader { to: None }),
    };
    PartitionView {
        voters: voters.iter().map(progress).collect(),
        learners: report.group.learners.iter().map(progress).collect(),
        leader,
        term: report.group.term,
        change,
        has_quorum: leader.is_some() && voters.iter().filter(is_alive).count() * 2 > voters.len(),
    }
}

#[cfg(test)]
mod tests {
    use stead_consensus::GroupStatus;

    use super::*;

    #[test]
    fn stopping_leader_transfers_its_leaderships_itself() {
        let leader = NodeId(1);
        let group = GroupStatus {
            leader: Some(leader),
            voters: [1, 2, 3].map(NodeId).into(),
            ..GroupStatus::default()
        };
        let report = GroupReport { node: leader, group };
        let change = |is_stopping| {
            let health = NodeHealth { is_stopping, ..NodeHealth::default() };
            partition_view(PartitionId(0), &report, &BTreeMap::new(), &[(leader, health)].into())
                .change
        };
        assert_eq!(change(false), None);
        assert_eq!(change(true), Some(Change::Leader { to: None }));
    }
}
