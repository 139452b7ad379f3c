//! The observed cluster under the operator's settings: which nodes keep their replicas, and
//! which accept new ones.

use std::{collections::BTreeMap, fmt};

use stead_model::{NodeId, PartitionId};

use crate::{
    domains::{Distance, Domains, Excess},
    settings::Settings,
    view::{ClusterView, NodeState, NodeView, PartitionView},
};

/// What placement may do with a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Availability {
    /// Alive and staying: the node keeps its replicas and accepts new ones.
    Available,
    /// Unreachable, within the grace period of the node or of its whole region: the node keeps its
    /// replicas, but gets no new ones.
    Awaited,
    /// Unreachable for longer, in a cluster that needs the node's region: only those replicas are
    /// replaced whose replacement gives no region a majority.
    Needed,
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
            Self::Needed => "unreachable, and its region is needed",
            Self::Draining => "draining",
            Self::Lost => "lost",
        })
    }
}

/// What is wrong with the nodes of a group's voters, the worst first. Less is better.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Risk {
    region_excess: usize,
    /// The voters on nodes that are [`Availability::Needed`].
    overdue: usize,
    excess: Excess,
    distance: Distance,
}

/// The observed cluster and the operator's settings.
#[derive(Debug)]
pub(crate) struct Cluster<'a> {
    view: &'a ClusterView,
    settings: &'a Settings,
    pub(crate) domains: Domains,
    availabilities: BTreeMap<NodeId, Availability>,
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(view: &'a ClusterView, settings: &'a Settings) -> Self {
        let domains = Domains::new(view, &settings.preferred_regions);
        let mut cluster = Self { view, settings, domains, availabilities: BTreeMap::new() };
        let overdue = if cluster.needs_unreachable_nodes() {
            Availability::Needed
        } else {
            Availability::Lost
        };
        let availability = |node| match cluster.state(node) {
            NodeState::Alive => Availability::Available,
            NodeState::Draining => Availability::Draining,
            NodeState::Removed => Availability::Lost,
            NodeState::Unreachable { .. }
                if !cluster.is_overdue(node) || cluster.awaits_region_of(node) =>
            {
                Availability::Awaited
            }
            // The node was lost before its region was recorded, and may never return.
            NodeState::Unreachable { .. } if cluster.domains.region(node).is_none() => {
                Availability::Lost
            }
            NodeState::Unreachable { .. } => overdue,
        };
        cluster.availabilities = cluster.nodes().map(|node| (node, availability(node))).collect();
        cluster
    }

    /// Whether each region can be kept to a minority with the unreachable nodes, but not without them.
    fn needs_unreachable_nodes(&self) -> bool {
        let replicas = self.settings.replicas.get();
        let suffice = |counts: fn(NodeState) -> bool| {
            // An unreachable node without a known region doesn't stand for a region of its own.
            let is_located = |node| self.is_alive(node) || self.domains.region(node).is_some();
            let nodes = self.nodes().filter(|&node| counts(self.state(node)) && is_located(node));
            self.domains.region_capacity(nodes, replicas) >= replicas
        };
        self.nodes().any(|node| self.domains.region(node).is_some())
            && !suffice(|state| state == NodeState::Alive)
            && suffice(|state| matches!(state, NodeState::Alive | NodeState::Unreachable { .. }))
    }

    /// Whether all nodes of a node's region are away, and the last one has left within the region's grace period.
    fn awaits_region_of(&self, node: NodeId) -> bool {
        let Some(region) = self.domains.region(node) else { return false };
        let nodes = || self.nodes().filter(|&other| self.domains.region(other) == Some(region));
        let is_recent = |away_ms| away_ms < self.settings.region_grace_ms;
        !nodes().any(|node| self.is_alive(node))
            && nodes().filter_map(|node| self.unreachable_ms(node)).any(is_recent)
    }

    /// Whether a node has been unreachable for longer than its own grace period.
    pub(crate) fn is_overdue(&self, node: NodeId) -> bool {
        self.unreachable_ms(node).is_some_and(|ms| ms >= self.settings.grace_ms)
    }

    fn unreachable_ms(&self, node: NodeId) -> Option<u64> {
        match self.state(node) {
            // The difference is 0 if the clock was set back.
            NodeState::Unreachable { since } => {
                Some(self.view.now.get().saturating_sub(since.get()))
            }
            NodeState::Alive | NodeState::Draining | NodeState::Removed => None,
        }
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

    pub(crate) fn node(&self, node: NodeId) -> Option<&'a NodeView> {
        self.view.nodes.get(&node)
    }

    /// The risk of `voters`, which are all or some of a group of `size`.
    pub(crate) fn risk(&self, voters: impl IntoIterator<Item = NodeId>, size: usize) -> Risk {
        let voters = Vec::from_iter(voters);
        let (excess, distance) = self.domains.rate(&voters, size);
        let overdue =
            voters.iter().filter(|&&node| self.availability(node) == Availability::Needed).count();
        Risk { region_excess: excess.regions, overdue, excess, distance }
    }

    /// The excess of a group with these voters.
    pub(crate) fn excess<'n>(&self, voters: impl IntoIterator<Item = &'n NodeId>) -> Excess {
        let voters: Vec<_> = voters.into_iter().copied().collect();
        self.domains.rate(&voters, voters.len()).0
    }

    pub(crate) fn availability(&self, node: NodeId) -> Availability {
        self.availabilities.get(&node).copied().unwrap_or(Availability::Lost)
    }

    pub(crate) fn is_alive(&self, node: NodeId) -> bool {
        self.state(node).is_alive()
    }

    pub(crate) fn is_available(&self, node: NodeId) -> bool {
        self.availability(node) == Availability::Available
    }

    pub(crate) fn keeps_replicas(&self, node: NodeId) -> bool {
        match self.availability(node) {
            Availability::Available | Availability::Awaited | Availability::Needed => true,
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
