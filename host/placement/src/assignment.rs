//! The assignment of replicas to nodes, while a target is computed.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use stead_model::{NodeId, PartitionId};

use crate::{
    cluster::{Cluster, Risk},
    rendezvous::weight,
};

/// How many of the fullest and of the emptiest nodes are compared to find one balancing move.
/// The bound keeps the search short; a few candidates are enough to find a cheap move.
const CANDIDATES_MAX: usize = 4;

/// The assignment of replicas to nodes. It starts as the current assignment and is changed
/// until it fits the settings.
#[derive(Debug)]
pub(crate) struct Assignment<'a> {
    pub(crate) cluster: &'a Cluster<'a>,
    /// The nodes that accept new replicas.
    pub(crate) available: Vec<NodeId>,
    replica_count: usize,
    /// The assignment at the start, which determines what must be copied.
    current: BTreeMap<PartitionId, BTreeSet<NodeId>>,
    replicas: BTreeMap<PartitionId, BTreeSet<NodeId>>,
    by_node: BTreeMap<NodeId, BTreeSet<PartitionId>>,
    /// How many replicas were relocated.
    pub(crate) relocations: u64,
}

impl<'a> Assignment<'a> {
    /// Starts from the current assignment, which must only name nodes that keep replicas.
    pub(crate) fn new(
        cluster: &'a Cluster<'a>,
        current: BTreeMap<PartitionId, Vec<NodeId>>,
    ) -> Self {
        let available: Vec<_> =
            cluster.nodes().filter(|&node| cluster.is_available(node)).collect();
        let current: BTreeMap<PartitionId, BTreeSet<NodeId>> = current
            .into_iter()
            .map(|(partition, nodes)| (partition, nodes.into_iter().collect()))
            .collect();
        let mut by_node: BTreeMap<NodeId, BTreeSet<PartitionId>> =
            available.iter().map(|&node| (node, BTreeSet::new())).collect();
        for (&partition, nodes) in &current {
            for &node in nodes {
                assert!(cluster.keeps_replicas(node), "node {node} keeps no replicas");
                by_node.entry(node).or_default().insert(partition);
            }
        }
        let replicas = current.clone();
        let replica_count = cluster.replica_count();
        Self { cluster, available, replica_count, current, replicas, by_node, relocations: 0 }
    }

    pub(crate) fn into_replicas(self) -> BTreeMap<PartitionId, BTreeSet<NodeId>> {
        self.replicas
    }

    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.replicas.keys().copied().collect()
    }

    /// The nodes that a partition is assigned to.
    pub(crate) fn replicas(&self, partition: PartitionId) -> impl Iterator<Item = NodeId> + '_ {
        self.replicas.get(&partition).into_iter().flatten().copied()
    }

    pub(crate) fn has_replica(&self, partition: PartitionId, node: NodeId) -> bool {
        self.replicas.get(&partition).is_some_and(|nodes| nodes.contains(&node))
    }

    /// The partitions that are assigned to a node.
    pub(crate) fn partitions_on(&self, node: NodeId) -> impl Iterator<Item = PartitionId> + '_ {
        self.by_node.get(&node).into_iter().flatten().copied()
    }

    /// The number of replicas on a node.
    pub(crate) fn load(&self, node: NodeId) -> usize {
        self.by_node.get(&node).map_or(0, BTreeSet::len)
    }

    fn add(&mut self, partition: PartitionId, node: NodeId) {
        self.replicas.entry(partition).or_default().insert(node);
        self.by_node.entry(node).or_default().insert(partition);
    }

    fn remove(&mut self, partition: PartitionId, node: NodeId) {
        if let Some(nodes) = self.replicas.get_mut(&partition) {
            nodes.remove(&node);
        }
        if let Some(partitions) = self.by_node.get_mut(&node) {
            partitions.remove(&partition);
        }
    }

    /// Moves a replica.
    pub(crate) fn relocate(&mut self, partition: PartitionId, from: NodeId, to: NodeId) {
        self.remove(partition, from);
        self.add(partition, to);
        self.relocations += 1;
    }

    /// How many more replicas must be copied if a replica moves: -1 to 1.
    pub(crate) fn copies_added(&self, partition: PartitionId, from: NodeId, to: NodeId) -> i32 {
        let is_current = |node| self.current.get(&partition).is_some_and(|at| at.contains(&node));
        i32::from(!is_current(to)) - i32::from(!is_current(from))
    }

    /// How many replicas of a partition are in the same region as `node`, plus those in the same zone. The
    /// replicas on `node` itself and on `except` don't count.
    pub(crate) fn neighbours(
        &self,
        partition: PartitionId,
        node: NodeId,
        except: Option<NodeId>,
    ) -> usize {
        self.replicas(partition)
            .filter(|&other| other != node && Some(other) != except)
            .map(|other| self.cluster.domains.closeness(node, other))
            .sum()
    }

    /// How many more pairs of a partition's replicas are neighbours if a replica moves.
    pub(crate) fn pairs_added(&self, partition: PartitionId, from: NodeId, to: NodeId) -> i64 {
        let after = self.neighbours(partition, to, Some(from));
        let before = self.neighbours(partition, from, None);
        // At most five replicas have at most eight neighbours.
        i64::try_from(after).unwrap_or(i64::MAX) - i64::try_from(before).unwrap_or(i64::MAX)
    }

    /// The risk of a partition without its replica on `from`, and with one on `to`.
    pub(crate) fn risk(
        &self,
        partition: PartitionId,
        from: Option<NodeId>,
        to: Option<NodeId>,
    ) -> Risk {
        let staying = self.replicas(partition).filter(|&node| Some(node) != from);
        self.cluster.risk(staying.chain(to), self.replica_count)
    }

    /// Whether a replica can move for balance or zones. That must not raise the partition's risk.
    pub(crate) fn may_move(&self, partition: PartitionId, from: NodeId, to: NodeId) -> bool {
        !self.has_replica(partition, to)
            && self.risk(partition, Some(from), Some(to)) <= self.risk(partition, None, None)
    }

    /// Whether a node leads a partition that isn't moving. While a partition moves, a former
    /// leader may have transferred its leadership only because its replica is to be removed.
    /// The new leader must not win against it for that reason.
    fn is_settled_leader(&self, partition: PartitionId, node: NodeId) -> bool {
        let view = self.cluster.partitions().get(&partition);
        view.is_some_and(|view| view.leader == Some(node) && view.learners.is_empty())
    }

    /// Removes replicas from partitions that have too many. Among replicas of equal risk, learners
    /// are removed last: each belongs to a move in progress.
    pub(crate) fn remove_surplus(&mut self) {
        for partition in self.partitions() {
            while self.replicas(partition).count() > self.replica_count {
                let learners = self.cluster.partitions().get(&partition).map(|view| &view.learners);
                let worst = self.replicas(partition).max_by_key(|&node| {
                    let is_learner = learners.is_some_and(|learners| learners.contains_key(&node));
                    (
                        Reverse(self.risk(partition, Some(node), None)),
                        !is_learner,
                        !self.cluster.is_available(node),
                        self.neighbours(partition, node, None),
                        self.load(node),
                        !self.is_settled_leader(partition, node),
                        Reverse(weight(partition, node)),
                    )
                });
                let Some(node) = worst else { break };
                self.remove(partition, node);
            }
        }
    }

    /// Adds missing replicas: with the lowest risk, then on nodes that hold less than
    /// their share, then in zones without a replica of the partition, then by rendezvous hashing.
    pub(crate) fn add_missing(&mut self) {
        let missing: usize = self
            .partitions()
            .into_iter()
            .map(|partition| self.replica_count.saturating_sub(self.replicas(partition).count()))
            .sum();
        let assigned: usize = self.available.iter().map(|&node| self.load(node)).sum();
        let share = (assigned + missing).div_ceil(self.available.len().max(1));
        for partition in self.partitions() {
            while self.replicas(partition).count() < self.replica_count {
                let candidates = self.available.iter().copied();
                let best = candidates
                    .filter(|&node| !self.has_replica(partition, node))
                    .min_by_key(|&node| {
                        (
                            self.risk(partition, None, Some(node)),
                            self.load(node).saturating_sub(share - 1),
                            self.neighbours(partition, node, None),
                            Reverse(weight(partition, node)),
                        )
                    });
                let Some(node) = best else { break };
                self.add(partition, node);
            }
        }
    }

    /// Moves replicas from the fullest to the emptiest available nodes until the loads differ
    /// by at most one, or until the domains allow no further move.
    ///
    /// The loop ends, because each move reduces the sum of the squares of the loads.
    pub(crate) fn balance(&mut self) {
        let mut blocked = BTreeSet::new();
        while let Some((partition, from, to)) = self.balancing_move(&mut blocked) {
            self.relocate(partition, from, to);
        }
    }

    /// Returns nothing if the loads are as balanced as they can be. `blocked` has the pairs of nodes
    /// without a move. Uneven regions have many, and searching them again for each move would take long.
    fn balancing_move(
        &self,
        blocked: &mut BTreeSet<(NodeId, NodeId)>,
    ) -> Option<(PartitionId, NodeId, NodeId)> {
        let loads = || self.available.iter().map(|&node| self.load(node));
        let (least, most) = (loads().min()?, loads().max()?);
        if most - least <= 1 {
            return None;
        }
        let nodes_with = |load: usize| {
            let nodes = self.available.iter().copied().filter(move |&node| self.load(node) == load);
            nodes.take(CANDIDATES_MAX).collect::<Vec<_>>()
        };
        self.cheapest_move(&nodes_with(most), &nodes_with(least)).or_else(|| {
            // Only nodes that share a domain lead here. Otherwise the fuller of two nodes has a
            // partition that the other can take.
            let mut nodes = self.available.clone();
            nodes.sort_by_key(|&node| self.load(node));
            nodes.iter().rev().find_map(|&from| {
                let mut emptier =
                    nodes.iter().take_while(|&&to| self.load(to) + 1 < self.load(from));
                emptier.find_map(|&to| {
                    if blocked.contains(&(from, to)) {
                        return None;
                    }
                    let found = self.cheapest_move(&[from], &[to]);
                    blocked.extend(found.is_none().then_some((from, to)));
                    found
                })
            })
        })
    }

    fn cheapest_move(
        &self,
        sources: &[NodeId],
        targets: &[NodeId],
    ) -> Option<(PartitionId, NodeId, NodeId)> {
        let sources = sources
            .iter()
            .flat_map(|&from| self.partitions_on(from).map(move |partition| (partition, from)));
        let moves = sources.flat_map(|(partition, from)| {
            let targets = targets.iter().filter(move |&&to| self.may_move(partition, from, to));
            targets.map(move |&to| (partition, from, to))
        });
        moves.min_by_key(|&(partition, from, to)| {
            (
                self.copies_added(partition, from, to),
                self.pairs_added(partition, from, to),
                self.is_settled_leader(partition, from),
                Reverse(weight(partition, to)),
            )
        })
    }
}
