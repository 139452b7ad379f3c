//! The observed cluster under the operator's settings: which nodes keep their replicas, and
//! which accept new ones.

use std::{collections::BTreeMap, fmt};

use stead_model::{NodeId, PartitionId};

use crate::{
    settings::Settings,
    view::{ClusterView, NodeState, PartitionView},
};

/// What placement may do with a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Availability {
    /// Alive and staying: the node keeps its replicas and accepts new ones.
    Available,
    /// Unreachable, within the grace period: the node keeps its replicas, but gets no new ones.
    Awaited,
    /// Draining: the node's replicas are copied elsewhere, and it gets no new ones.
    Draining,
    /// Removed, unknown, or unreachable for longer than the grace period: the node's replicas
    /// are replaced.
    Lost,
}

impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Available => "alive",
            Self::Awaited => "unreachable, may return",
            Self::Draining => "draining",
            Self::Lost => "lost",
        })
    }
}

/// The observed cluster and the operator's settings.
#[derive(Debug)]
pub(crate) struct Cluster<'a> {
    view: &'a ClusterView,
    settings: &'a Settings,
}

impl<'a> Cluster<'a> {
    pub(crate) const fn new(view: &'a ClusterView, settings: &'a Settings) -> Self {
        Self { view, settings }
    }

    pub(crate) const fn settings(&self) -> &'a Settings {
        self.settings
    }

    pub(crate) const fn partitions(&self) -> &'a BTreeMap<PartitionId, PartitionView> {
        &self.view.partitions
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> + 'a {
        self.view.nodes.keys().copied()
    }

    pub(crate) fn state(&self, node: NodeId) -> NodeState {
        self.view.nodes.get(&node).map_or(NodeState::Removed, |view| view.state)
    }

    pub(crate) fn zone(&self, node: NodeId) -> Option<&'a str> {
        self.view.nodes.get(&node).and_then(|view| view.zone.as_deref())
    }

    pub(crate) fn machine(&self, node: NodeId) -> Option<&'a str> {
        self.view.nodes.get(&node).and_then(|view| view.machine.as_deref())
    }

    /// Whether `node` and the `others` on its machine are more than a minority of a group with `size`
    /// voters. The loss of that machine would stop the group.
    pub(crate) fn overloads_machine(
        &self,
        node: NodeId,
        others: impl Iterator<Item = NodeId>,
        size: usize,
    ) -> bool {
        let Some(machine) = self.machine(node) else { return false };
        let neighbours =
            others.filter(|&other| other != node && self.machine(other) == Some(machine)).count();
        neighbours >= size.saturating_sub(quorum(size)).max(1)
    }

    pub(crate) fn availability(&self, node: NodeId) -> Availability {
        match self.state(node) {
            NodeState::Alive => Availability::Available,
            NodeState::Draining => Availability::Draining,
            NodeState::Removed => Availability::Lost,
            NodeState::Unreachable { since } => {
                // The difference is 0 if the clock was set back.
                let unreachable_ms = self.view.now.get().saturating_sub(since.get());
                if unreachable_ms < self.settings.grace_ms {
                    Availability::Awaited
                } else {
                    Availability::Lost
                }
            }
        }
    }

    pub(crate) fn is_alive(&self, node: NodeId) -> bool {
        self.state(node).is_alive()
    }

    pub(crate) fn is_available(&self, node: NodeId) -> bool {
        self.availability(node) == Availability::Available
    }

    pub(crate) fn keeps_replicas(&self, node: NodeId) -> bool {
        match self.availability(node) {
            Availability::Available | Availability::Awaited => true,
            Availability::Draining | Availability::Lost => false,
        }
    }

    /// Whether a node may get new replicas and leaderships.
    pub(crate) fn accepts_new(&self, node: NodeId) -> bool {
        self.is_available(node) && self.can_lead(node)
    }

    pub(crate) fn can_lead(&self, node: NodeId) -> bool {
        self.view.nodes.get(&node).is_none_or(|view| view.can_lead)
    }

    /// Whether a node has the memory to run a partition's entities, as far as known.
    pub(crate) fn can_serve(&self, node: NodeId, partition: PartitionId) -> bool {
        let view = self.view.nodes.get(&node);
        view.is_none_or(|view| !view.partitions_without_memory.contains(&partition))
    }

    /// Whether a node has the memory to run the entities of further partitions.
    pub(crate) fn has_memory(&self, node: NodeId) -> bool {
        self.view.nodes.get(&node).is_none_or(|view| view.partitions_without_memory.is_empty())
    }

    /// The number of replicas that each partition should have: the configured number, or the
    /// number of nodes that keep replicas, if that is smaller.
    pub(crate) fn replica_count(&self) -> usize {
        let nodes = self.nodes().filter(|&node| self.keeps_replicas(node)).count();
        self.settings.replicas.get().min(nodes)
    }

    /// Whether a partition can commit a change: it has an alive leader and an alive quorum.
    pub(crate) fn can_commit(&self, view: &PartitionView) -> bool {
        let has_leader = view
            .leader
            .is_some_and(|leader| self.is_alive(leader) && view.voters.contains_key(&leader));
        has_leader && view.has_quorum && self.is_quorum_alive(view.voters.keys().copied())
    }

    pub(crate) fn is_quorum_alive(&self, voters: impl Iterator<Item = NodeId>) -> bool {
        let (mut count, mut alive) = (0, 0);
        for voter in voters {
            count += 1;
            alive += usize::from(self.is_alive(voter));
        }
        alive >= quorum(count)
    }
}

/// The size of a quorum of `voters` voters.
pub(crate) const fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}
