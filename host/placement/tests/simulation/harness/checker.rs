//! The safety rules for plans, implemented independently of the planner.

use std::collections::{BTreeMap, BTreeSet};

use stead_model::{NodeId, PartitionId};
use stead_placement::{ClusterView, NodeState, PartitionView, Settings, Step};

fn is_alive(cluster: &ClusterView, node: NodeId) -> bool {
    let state = cluster.nodes.get(&node).map(|view| view.state);
    matches!(state, Some(NodeState::Alive | NodeState::Draining))
}

fn is_available(cluster: &ClusterView, node: NodeId) -> bool {
    cluster.nodes.get(&node).is_some_and(|view| view.state == NodeState::Alive)
}

fn keeps_replicas(settings: &Settings, cluster: &ClusterView, node: NodeId) -> bool {
    match cluster.nodes.get(&node).map(|view| view.state) {
        Some(NodeState::Alive) => true,
        Some(NodeState::Unreachable { since }) => {
            cluster.now.get().saturating_sub(since.get()) < settings.grace_ms
        }
        Some(NodeState::Draining | NodeState::Removed) | None => false,
    }
}

fn count_alive(cluster: &ClusterView, voters: &BTreeSet<NodeId>) -> usize {
    voters.iter().filter(|&&voter| is_alive(cluster, voter)).count()
}

fn is_quorum_alive(cluster: &ClusterView, voters: &BTreeSet<NodeId>) -> bool {
    count_alive(cluster, voters) * 2 > voters.len()
}

/// Checks a plan's steps against all rules. Returns the first violation.
pub fn check(settings: &Settings, cluster: &ClusterView, steps: &[Step]) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for step in steps {
        let partition = step.partition();
        if !seen.insert(partition) {
            return Err(format!("two steps for one partition: {step}"));
        }
        let Some(view) = cluster.partitions.get(&partition) else {
            return Err(format!("a step for an unknown partition: {step}"));
        };
        check_step(settings, cluster, view, step).map_err(|why| format!("{why}: {step}"))?;
    }
    check_limits(settings, cluster, steps)
}

fn check_step(
    settings: &Settings,
    cluster: &ClusterView,
    view: &PartitionView,
    step: &Step,
) -> Result<(), String> {
    let fail = |why: &str| Err(why.to_owned());
    let before: BTreeSet<_> = view.voters.keys().copied().collect();
    let lag_max = settings.lag_entries_max;
    let keeping = cluster.nodes.keys().filter(|&&node| keeps_replicas(settings, cluster, node));
    let wanted = settings.replicas.get().min(keeping.count());
    if !is_quorum_alive(cluster, &before) || !view.has_quorum {
        return fail("a step without a quorum");
    }
    if view.change.is_some() {
        return fail("a step during a change");
    }
    let Some(leader) = view.leader else { return fail("a step without a leader") };
    match step {
        Step::AddLearner { node, .. } => {
            if !is_available(cluster, *node) {
                return fail("a replica on an unavailable node");
            }
            if before.contains(node) || view.learners.contains_key(node) {
                return fail("a second replica on a node");
            }
        }
        Step::RemoveLearner { node, .. } => {
            if !view.learners.contains_key(node) {
                return fail("no such learner");
            }
        }
        Step::ChangeVoters { voters, .. } => {
            if *voters == before {
                return fail("nothing changes");
            }
            if !is_quorum_alive(cluster, voters) {
                return fail("no alive majority");
            }
            if !voters.contains(&leader) {
                return fail("the leader is removed");
            }
            for node in voters.difference(&before) {
                let progress = view.learners.get(node);
                if !progress.is_some_and(|progress| progress.is_within(lag_max)) {
                    return fail("a voter that hasn't caught up");
                }
                if !is_available(cluster, *node) {
                    return fail("a voter on an unavailable node");
                }
            }
            if count_alive(cluster, voters) < count_alive(cluster, &before).min(wanted) {
                return fail("too few alive voters");
            }
        }
        Step::TransferLeader { from, to, .. } => {
            if *from != leader || from == to {
                return fail("no transfer from the leader to another voter");
            }
            let progress = view.voters.get(to);
            if !progress.is_some_and(|progress| progress.is_within(lag_max)) {
                return fail("a leader that isn't a caught-up voter");
            }
            if !is_available(cluster, *to) {
                return fail("a leader on an unavailable node");
            }
        }
    }
    Ok(())
}

fn check_limits(settings: &Settings, cluster: &ClusterView, steps: &[Step]) -> Result<(), String> {
    let mut moving: BTreeSet<(PartitionId, NodeId)> = BTreeSet::new();
    for (&partition, view) in &cluster.partitions {
        let voters = view.voters.keys().copied().collect();
        if is_quorum_alive(cluster, &voters) && view.has_quorum && view.leader.is_some() {
            let copying = view.learners.iter().filter(|&(&node, progress)| {
                is_alive(cluster, node) && !progress.is_within(settings.lag_entries_max)
            });
            moving.extend(copying.map(|(&node, _)| (partition, node)));
        }
    }
    let mut to: BTreeMap<NodeId, usize> = BTreeMap::new();
    for &(_, node) in &moving {
        *to.entry(node).or_default() += 1;
    }
    for step in steps {
        let Step::AddLearner { partition, node } = step else { continue };
        moving.insert((*partition, *node));
        let here = to.entry(*node).or_default();
        *here += 1;
        if *here > usize::from(settings.moves_per_node_max.get()) {
            return Err(format!("too many moves to one node: {step}"));
        }
        if moving.len() > usize::from(settings.moves_max.get()) {
            return Err(format!("too many moves: {step}"));
        }
    }
    Ok(())
}
