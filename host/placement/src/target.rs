//! The target: which nodes should hold each partition's replicas.

use std::{cmp::Reverse, collections::BTreeMap};

use stead_model::{NodeId, PartitionId, Region};

use crate::{
    assignment::Assignment,
    cluster::{Availability, Cluster},
    majorities,
    rendezvous::weight,
    settings::Replicas,
    zones,
};

/// Which nodes should hold each partition's replicas.
///
/// Pass the target to the next plan, so that moves in progress are finished. If a target is
/// lost, some replicas may be copied twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    inputs: Inputs,
    replicas: BTreeMap<PartitionId, Vec<NodeId>>,
}

/// What a target depends on. The target is kept while its inputs stay the same.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Inputs {
    replicas: Replicas,
    preferred_regions: Vec<Region>,
    /// Lost nodes are left out, so that the target stays the same when they are forgotten.
    nodes: BTreeMap<NodeId, NodeInputs>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct NodeInputs {
    availability: Availability,
    region: Option<Region>,
    zone: Option<String>,
    machine: Option<String>,
}

impl Inputs {
    fn new(cluster: &Cluster<'_>) -> Self {
        let inputs = |node| NodeInputs {
            availability: cluster.availability(node),
            region: cluster.node(node).and_then(|view| view.region.clone()),
            zone: cluster.node(node).and_then(|view| view.zone.clone()),
            machine: cluster.node(node).and_then(|view| view.machine.clone()),
        };
        let nodes = cluster
            .nodes()
            .filter(|&node| cluster.availability(node) != Availability::Lost)
            .map(|node| (node, inputs(node)))
            .collect();
        let settings = cluster.settings();
        Self {
            replicas: settings.replicas,
            preferred_regions: settings.preferred_regions.clone(),
            nodes,
        }
    }

    fn availability(&self, node: NodeId) -> Availability {
        self.nodes.get(&node).map_or(Availability::Lost, |node| node.availability)
    }
}

impl Target {
    /// Computes the target from the current replicas, or keeps the previous target if its
    /// inputs are unchanged.
    pub(crate) fn compute(cluster: &Cluster<'_>, previous: Option<&Self>) -> Self {
        let inputs = Inputs::new(cluster);
        if let Some(previous) = previous
            && previous.inputs == inputs
            && cluster.partitions().keys().all(|known| previous.replicas.contains_key(known))
        {
            return previous.clone();
        }
        let mut current: BTreeMap<_, _> =
            previous.map(|previous| previous.replicas.clone()).unwrap_or_default();
        for nodes in current.values_mut() {
            nodes.retain(|&node| cluster.keeps_replicas(node));
        }
        for (&partition, view) in cluster.partitions() {
            let mut nodes: Vec<_> = view
                .voters
                .keys()
                .chain(view.learners.keys())
                .copied()
                .filter(|&node| cluster.keeps_replicas(node))
                .collect();
            nodes.sort_unstable();
            nodes.dedup();
            if let Some(previous) = previous {
                previous.resolve_move(partition, cluster, &mut nodes);
            }
            current.insert(partition, nodes);
        }

        let mut assignment = Assignment::new(cluster, current);
        assignment.remove_surplus();
        assignment.add_missing();
        improve(&mut assignment);
        let replicas = assignment.into_replicas().into_iter().map(|(partition, nodes)| {
            let mut nodes: Vec<_> = nodes.into_iter().collect();
            nodes.sort_by_key(|&node| Reverse(weight(partition, node)));
            (partition, nodes)
        });
        Self { inputs, replicas: replicas.collect() }
    }

    /// Removes one side of a move in progress from a partition's nodes. During a move, the
    /// partition has more replicas than it should: the new one and the one that it replaces.
    fn resolve_move(&self, partition: PartitionId, cluster: &Cluster<'_>, nodes: &mut Vec<NodeId>) {
        let Some(target) = self.replicas.get(&partition) else { return };
        let Some(view) = cluster.partitions().get(&partition) else { return };
        let mut removed: Vec<_> =
            nodes.iter().copied().filter(|node| !target.contains(node)).collect();
        let has_returned = |node: &NodeId| {
            let before = self.inputs.availability(*node);
            matches!(before, Availability::Lost | Availability::Needed | Availability::Draining)
                && view.voters.contains_key(node)
        };
        if removed.iter().any(has_returned) {
            // The replaced node is back and stays. Its replacement is dropped, unless the
            // replacement has caught up already.
            let lag_max = cluster.settings().lag_entries_max;
            let learners = view.learners.iter();
            removed = learners
                .filter(|(_, progress)| !progress.is_within(lag_max))
                .map(|(&node, _)| node)
                .collect();
        }
        let count = cluster.replica_count();
        for node in removed {
            // The inputs have changed, so the move may have become a bad one.
            let risk_without =
                |node| cluster.risk(nodes.iter().copied().filter(|&other| other != node), count);
            let is_best = nodes.iter().all(|&other| risk_without(node) <= risk_without(other));
            if nodes.len() > count && is_best {
                nodes.retain(|&other| other != node);
            }
        }
    }

    /// The nodes that should hold a partition's replicas. Empty if the partition is unknown.
    pub(crate) fn replicas(&self, partition: PartitionId) -> &[NodeId] {
        self.replicas.get(&partition).map(Vec::as_slice).unwrap_or_default()
    }
}

/// Moves replicas until no rule finds a better place. Otherwise the next metadata leader would move them again.
///
/// The loop ends, because no rule undoes what an earlier rule has achieved.
fn improve(assignment: &mut Assignment<'_>) {
    majorities::spread(assignment);
    assignment.balance();
    loop {
        zones::spread(assignment);
        let before = assignment.relocations;
        majorities::spread(assignment);
        assignment.balance();
        if assignment.relocations == before {
            return;
        }
    }
}
