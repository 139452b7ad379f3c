//! The rule for the replicas of the metadata partition.
//!
//! Every node has a replica, because every node follows the metadata. As many of the replicas
//! vote as another partition has replicas; the others are learners.

use std::collections::BTreeSet;

use stead_model::{NodeId, PartitionId};

use crate::{
    cluster::{Availability, Cluster},
    settings::Settings,
    step::Step,
    view::{ClusterView, NodeState, PartitionView},
    voter_change::VoterChange,
};

/// How many entries a replica may lack and still become a voter or leader.
const LAG_ENTRIES_MAX: u64 = 100;

/// Returns the next step for the metadata partition, or nothing if the group has the replicas
/// that it should have or must wait.
///
/// `group` is the metadata partition's view; `view` doesn't contain it.
#[must_use]
pub fn next_metadata_step(
    settings: &Settings,
    view: &ClusterView,
    partition: PartitionId,
    group: &PartitionView,
) -> Option<Step> {
    let leader = group.leader?;
    if group.change.is_some() {
        return None;
    }
    let cluster = Cluster::new(view, settings);
    let has_caught_up = |node: &NodeId| {
        let progress = group.voters.get(node).or_else(|| group.learners.get(node));
        progress.is_some_and(|progress| progress.is_within(LAG_ENTRIES_MAX))
    };
    let transfer_to = |to| Step::TransferLeader { partition, from: leader, to };

    let rank = |node: &NodeId| cluster.domains.leader_rank(*node);
    let candidates = group.voters.keys().copied();
    let candidate = candidates
        .filter(|node| cluster.accepts_new(*node) && has_caught_up(node))
        .min_by_key(rank);

    if let Some(to) = candidate.filter(|_| !cluster.can_lead(leader)) {
        return Some(transfer_to(to));
    }
    let is_ready = |node: &NodeId| cluster.is_available(*node) && has_caught_up(node);
    let mut voters = target_voters(&cluster, leader, group, is_ready);
    // A learner that is still catching up may be better placed than those that are ready.
    let eventual =
        target_voters(&cluster, leader, group, |node| is_ready(node) || cluster.accepts_new(*node));
    let (before, target) = (group.voters.keys().copied().collect(), Vec::from_iter(eventual));
    let change = VoterChange { cluster: &cluster, before: &before, target: &target };
    let is_premature = change.worsens(&voters);
    if !voters.is_empty() && !voters.contains(&leader) {
        let can_follow = |node: &NodeId| {
            group.voters.contains_key(node) && cluster.is_alive(*node) && has_caught_up(node)
        };
        if let Some(to) = voters.iter().copied().filter(can_follow).min_by_key(rank) {
            return Some(transfer_to(to));
        }
        // Only a voter can become the leader, so the leader stays for one more change.
        voters.insert(leader);
        if change.worsens(&voters) {
            let (ready, surplus) =
                (Vec::from_iter(&voters - &before), Vec::from_iter(&before - &voters));
            let is_safe =
                |voters: &BTreeSet<NodeId>| cluster.is_quorum_alive(voters.iter().copied());
            let has_successor = voters
                .iter()
                .any(|&node| node != leader && before.contains(&node) && cluster.is_alive(node));
            let otherwise = if has_successor { before.clone() } else { voters };
            voters = change.find_harmless(&ready, &surplus, is_safe).unwrap_or(otherwise);
        }
    }
    if !is_premature && voters != before && cluster.is_quorum_alive(voters.iter().copied()) {
        return Some(Step::ChangeVoters { partition, voters });
    }
    if let Some(to) = candidate.filter(|to| rank(to) < rank(&leader) && voters.contains(to)) {
        return Some(transfer_to(to));
    }
    let is_member =
        |node: &NodeId| group.voters.contains_key(node) || group.learners.contains_key(node);
    if let Some(node) = cluster.nodes().find(|node| cluster.is_alive(*node) && !is_member(node)) {
        return Some(Step::AddLearner { partition, node });
    }
    let is_lost = |node: &NodeId| {
        matches!(cluster.availability(*node), Availability::Lost | Availability::Needed)
    };
    let node = group.learners.keys().copied().find(is_lost)?;
    Some(Step::RemoveLearner { partition, node })
}

/// The voters that the group should have, given the nodes that are ready to vote.
fn target_voters(
    cluster: &Cluster<'_>,
    leader: NodeId,
    group: &PartitionView,
    is_ready: impl Fn(&NodeId) -> bool,
) -> BTreeSet<NodeId> {
    let mut voters: BTreeSet<NodeId> =
        group.voters.keys().copied().filter(|&node| cluster.keeps_replicas(node)).collect();
    let others = cluster.nodes().filter(|node| !group.voters.contains_key(node));
    let mut ready: BTreeSet<NodeId> = others.filter(is_ready).collect();
    // A draining voter stays while a node that can replace it is still catching up. So does a lost voter
    // with a region: the remaining voters would need each of their regions.
    let is_pending = |node: &NodeId| {
        cluster.accepts_new(*node) && !voters.contains(node) && !ready.contains(node)
    };
    let pending = cluster.nodes().filter(is_pending).count();
    let may_stay = |&node: &NodeId| match cluster.state(node) {
        NodeState::Draining => true,
        NodeState::Unreachable { .. } => {
            !voters.contains(&node) && cluster.domains.region(node).is_some()
        }
        NodeState::Alive | NodeState::Removed => false,
    };
    let mut leaving: Vec<NodeId> = group.voters.keys().copied().filter(may_stay).collect();
    leaving.sort_by_key(|&node| (node != leader, !cluster.is_alive(node)));
    leaving.truncate(pending);
    let possible =
        (voters.len() + ready.len() + leaving.len()).min(cluster.settings().replicas.get());
    // Four voters tolerate no more failures than three do. Two voters are allowed, because two
    // disks then hold every acknowledged write.
    let count = if possible > 2 && possible.is_multiple_of(2) { possible - 1 } else { possible };
    let risk = |voters: &BTreeSet<NodeId>, from: Option<NodeId>, to: Option<NodeId>| {
        cluster.risk(voters.iter().copied().filter(|&node| Some(node) != from).chain(to), count)
    };
    while voters.len() > count {
        // The leader is removed last. At equal risk, unreachable voters are removed first.
        let least_useful = voters.iter().copied().min_by_key(|&node| {
            (node == leader, risk(&voters, Some(node), None), cluster.is_available(node), node)
        });
        let Some(node) = least_useful else { break };
        voters.remove(&node);
    }
    while voters.len() < count
        && let Some(node) =
            ready.iter().copied().min_by_key(|&node| risk(&voters, None, Some(node)))
    {
        ready.remove(&node);
        voters.insert(node);
    }
    // One voter at a time moves to a better place.
    let followers = voters.iter().copied().filter(|&node| node != leader);
    let swaps = followers.flat_map(|from| ready.iter().map(move |&to| (from, to)));
    let best = swaps
        .map(|(from, to)| (risk(&voters, Some(from), Some(to)), cluster.is_alive(from), from, to))
        .min();
    if let Some((_, _, from, to)) = best.filter(|(after, ..)| *after < risk(&voters, None, None)) {
        voters.remove(&from);
        voters.insert(to);
    }
    let missing = count.saturating_sub(voters.len());
    voters.extend(leaving.into_iter().take(missing));
    voters
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use stead_model::TimestampMs;

    use super::*;
    use crate::view::{Change, NodeView, Progress};

    const METADATA: PartitionId = PartitionId(64);
    const NOW: TimestampMs = TimestampMs(1_000_000);
    const AWAITED: NodeState = NodeState::Unreachable { since: NOW };
    const LOST: NodeState = NodeState::Unreachable { since: TimestampMs(0) };

    fn replicas(nodes: &[u128]) -> BTreeMap<NodeId, Progress> {
        nodes.iter().map(|&node| (NodeId(node), Progress::Behind(0))).collect()
    }

    /// A group that node 1 leads.
    fn group(voters: &[u128], learners: &[u128]) -> PartitionView {
        PartitionView {
            voters: replicas(voters),
            learners: replicas(learners),
            leader: Some(NodeId(1)),
            has_quorum: true,
            ..PartitionView::default()
        }
    }

    /// Nodes 1, 2, … with these states.
    fn nodes(states: &[NodeState]) -> ClusterView {
        let nodes = (1..).map(NodeId).zip(states.iter().map(|state| NodeView::new(*state, None)));
        ClusterView { nodes: nodes.collect(), partitions: BTreeMap::new(), now: NOW }
    }

    fn next(group: &PartitionView, nodes: &ClusterView) -> Option<Step> {
        next_metadata_step(&Settings::default(), nodes, METADATA, group)
    }

    fn add(node: u128) -> Option<Step> {
        Some(Step::AddLearner { partition: METADATA, node: NodeId(node) })
    }

    fn change(voters: &[u128]) -> Option<Step> {
        let voters = voters.iter().copied().map(NodeId).collect();
        Some(Step::ChangeVoters { partition: METADATA, voters })
    }

    fn transfer(to: u128) -> Option<Step> {
        Some(Step::TransferLeader { partition: METADATA, from: NodeId(1), to: NodeId(to) })
    }

    #[test]
    fn group_grows_to_all_nodes_and_three_voters() {
        let all = nodes(&[NodeState::Alive; 4]);
        assert_eq!(next(&group(&[1], &[]), &all), add(2));
        assert_eq!(next(&group(&[1], &[2]), &all), change(&[1, 2]));
        assert_eq!(next(&group(&[1, 2], &[]), &all), add(3));
        assert_eq!(next(&group(&[1, 2], &[3]), &all), change(&[1, 2, 3]));
        assert_eq!(next(&group(&[1, 2, 3], &[]), &all), add(4));
        assert_eq!(next(&group(&[1, 2, 3], &[4]), &all), None);
    }

    #[test]
    fn leader_with_full_disk_transfers_to_voter_with_space() {
        let three = group(&[1, 2, 3], &[]);
        let with_full = |full: &[u128]| {
            let mut view = nodes(&[NodeState::Alive; 3]);
            for (node, view) in &mut view.nodes {
                view.can_lead = !full.contains(&node.get());
            }
            view
        };
        assert_eq!(next(&three, &with_full(&[1, 2])), transfer(3));
        assert_eq!(next(&three, &with_full(&[1, 2, 3])), None);
        assert_eq!(next(&three, &with_full(&[2])), None);
    }

    #[test]
    fn learner_that_lags_gets_no_vote() {
        let two = nodes(&[NodeState::Alive; 2]);
        for (progress, step) in [
            (Progress::Unknown, None),
            (Progress::Behind(101), None),
            (Progress::Behind(100), change(&[1, 2])),
        ] {
            let mut behind = group(&[1], &[]);
            behind.learners.insert(NodeId(2), progress);
            assert_eq!(next(&behind, &two), step, "{progress:?}");
        }
    }

    #[test]
    fn lost_replicas_are_replaced_after_the_grace_period() {
        let alive = NodeState::Alive;
        let three = group(&[1, 2, 3], &[4]);
        assert_eq!(next(&three, &nodes(&[alive, alive, AWAITED, alive])), None);
        assert_eq!(next(&three, &nodes(&[alive, alive, LOST, alive])), change(&[1, 2, 4]));
        let step = Step::RemoveLearner { partition: METADATA, node: NodeId(4) };
        assert_eq!(next(&three, &nodes(&[alive, alive, alive, LOST])), Some(step));
    }

    #[test]
    fn draining_leader_transfers_leadership_first() {
        let alive = NodeState::Alive;
        let draining = nodes(&[NodeState::Draining, alive, alive, alive]);
        let mut group = group(&[1, 2, 3], &[4]);
        assert_eq!(next(&group, &draining), transfer(2));
        group.leader = Some(NodeId(2));
        assert_eq!(next(&group, &draining), change(&[2, 3, 4]));
    }

    #[test]
    fn draining_voter_stays_until_its_replacement_has_caught_up() {
        let alive = NodeState::Alive;
        let draining = nodes(&[alive, alive, NodeState::Draining, alive]);
        assert_eq!(next(&group(&[1, 2, 3], &[]), &draining), add(4));
        let mut behind = group(&[1, 2, 3], &[]);
        behind.learners.insert(NodeId(4), Progress::Unknown);
        assert_eq!(next(&behind, &draining), None);
        assert_eq!(next(&group(&[1, 2, 3], &[4]), &draining), change(&[1, 2, 4]));
        let no_replacement = nodes(&[alive, alive, NodeState::Draining]);
        assert_eq!(next(&group(&[1, 2, 3], &[]), &no_replacement), change(&[1, 2]));
    }

    #[test]
    fn all_voters_can_be_drained_at_once() {
        let all = nodes(&[[NodeState::Draining; 3], [NodeState::Alive; 3]].concat());
        assert_eq!(next(&group(&[1, 2, 3], &[4, 5, 6]), &all), change(&[1, 4, 5, 6]));
        let mut four = group(&[1, 4, 5, 6], &[2, 3]);
        assert_eq!(next(&four, &all), transfer(4));
        four.leader = Some(NodeId(4));
        assert_eq!(next(&four, &all), change(&[4, 5, 6]));
    }

    #[test]
    fn voters_are_on_different_machines_if_possible() {
        let on = |machines: [&str; 4]| {
            let mut view = nodes(&[NodeState::Alive; 4]);
            for (node, machine) in view.nodes.values_mut().zip(machines) {
                node.machine = Some(machine.into());
            }
            view
        };
        let (three, two) = (group(&[1, 2, 3], &[4]), group(&[1, 2], &[3, 4]));
        assert_eq!(next(&three, &on(["a", "a", "b", "c"])), change(&[1, 3, 4]));
        assert_eq!(next(&three, &on(["a", "a", "b", "b"])), None);
        assert_eq!(next(&two, &on(["a", "b", "b", "c"])), change(&[1, 2, 4]));
    }

    #[test]
    fn lost_voter_with_a_region_stays_until_it_is_replaced() {
        let alive = NodeState::Alive;
        let mut view = nodes(&[alive, alive, LOST, alive, alive]);
        for (node, region) in view.nodes.values_mut().zip(["a", "b", "c", "a", "c"]) {
            node.region = region.parse().ok();
        }
        assert_eq!(next(&group(&[1, 2, 3], &[]), &view), add(4));
        assert_eq!(next(&group(&[1, 2, 3], &[4]), &view), add(5));
        assert_eq!(next(&group(&[1, 2, 3], &[4, 5]), &view), change(&[1, 2, 5]));
    }

    #[test]
    fn change_in_progress_blocks_other_steps() {
        let mut changing = group(&[1, 2], &[3]);
        changing.change = Some(Change::Membership);
        assert_eq!(next(&changing, &nodes(&[NodeState::Alive; 3])), None);
    }
}
