//! Progress of the initial replication of a cluster.

use stead_api::{ClusterPartition, ClusterStatus, NodeLiveness};
use stead_terminal::Progress;

/// The cluster counts as balanced up to this difference in the number of leaders per node.
/// One node also leads the metadata partition.
const LEADERS_DIFFERENCE_MAX: u64 = 2;

/// Shows how many of all replicas exist.
pub fn show_progress(progress: &Progress, status: &ClusterStatus) {
    let replicas = status.replicas_target;
    let existing =
        status.partitions.iter().map(|known| (known.voters.len() as u64).min(replicas)).sum();
    progress.set_position(existing, status.partitions.len() as u64 * replicas);
}

/// Whether all partitions have all replicas, and their leaders are where they stay.
pub fn is_fully_replicated(status: &ClusterStatus, nodes: usize, has_regions: bool) -> bool {
    let leaders: Vec<u64> = status
        .nodes
        .iter()
        .filter(|node| node.liveness == NodeLiveness::Alive && !node.draining)
        .map(|node| node.leader_count)
        .collect();
    let draining = status.nodes.iter().filter(|node| node.draining).count();
    let is_balanced = match has_regions {
        // Nodes outside a preferred region lead nothing.
        true => status.partitions.iter().rev().skip(1).all(has_reached_target),
        false => (leaders.iter().max().zip(leaders.iter().min()))
            .is_some_and(|(max, min)| max - min <= LEADERS_DIFFERENCE_MAX),
    };
    let all_voters = status.partitions.iter().all(|partition| {
        partition.voters.len() as u64 == status.replicas_target && !partition.is_reconfiguring
    });
    // The metadata partition, which is the last, always has learners on the other nodes.
    let has_learners =
        status.partitions.iter().rev().skip(1).any(|partition| !partition.learners.is_empty());
    leaders.len() + draining == nodes
        && is_balanced
        && all_voters
        && !has_learners
        && status.under_replicated + status.leaderless + status.reconfiguring == 0
}

fn has_reached_target(partition: &ClusterPartition) -> bool {
    let placement = partition.placement.as_ref();
    placement.is_some_and(|target| target.progress.is_none() && target.leader == partition.leader)
}
