//! What tests derive from a node's report on the cluster.

use std::collections::BTreeMap;

use stead_api::{ClusterNode, ClusterPartition, ClusterStatus, NodeLiveness};

/// The node that sent the report.
///
/// # Panics
/// If the report lacks it.
#[must_use]
pub fn own_node(status: &ClusterStatus) -> &ClusterNode {
    status.nodes.iter().find(|node| node.is_self).expect("the reporting node")
}

/// The nodes that are alive.
pub fn alive(status: &ClusterStatus) -> impl Iterator<Item = &ClusterNode> + Clone {
    status.nodes.iter().filter(|node| node.liveness == NodeLiveness::Alive)
}

/// The region of the node with an id.
#[must_use]
pub fn region_of<'a>(status: &'a ClusterStatus, id: &str) -> Option<&'a str> {
    status.nodes.iter().find(|node| node.node == id)?.region.as_deref()
}

/// The metadata partition, and the partitions of entities.
///
/// # Panics
/// If there are no partitions.
#[must_use]
pub fn split_partitions(status: &ClusterStatus) -> (&ClusterPartition, &[ClusterPartition]) {
    status.partitions.split_last().expect("the metadata partition is last")
}

/// The number of entity partitions that each live node leads, by node id.
#[must_use]
pub fn leaders(status: &ClusterStatus) -> BTreeMap<&str, u64> {
    let mut leaders: BTreeMap<&str, u64> =
        alive(status).map(|node| (node.node.as_str(), 0)).collect();
    for partition in split_partitions(status).1 {
        if let Some(count) = partition.leader.as_deref().and_then(|node| leaders.get_mut(node)) {
            *count += 1;
        }
    }
    leaders
}

/// Whether all nodes lead equally many partitions, give or take `difference`.
#[must_use]
pub fn is_even(counts: impl Iterator<Item = u64> + Clone, difference: u64) -> bool {
    counts.clone().max().zip(counts.min()).is_some_and(|(max, min)| max - min <= difference)
}

/// Whether `nodes` nodes are alive, every partition has its leader and all its replicas,
/// no membership is changing, and leadership is evenly distributed.
#[must_use]
pub fn is_stable(status: &ClusterStatus, nodes: usize) -> bool {
    let Some((_, entity_partitions)) = status.partitions.split_last() else { return false };
    let has_all_voters =
        |partition: &ClusterPartition| partition.voters.len() as u64 == status.replicas_target;
    alive(status).count() == nodes
        && status.under_replicated == 0
        && status.leaderless == 0
        && status.reconfiguring == 0
        // An extra voter is a replica that has not been removed yet.
        && status.partitions.iter().all(has_all_voters)
        // Every node has a learner of the metadata partition.
        && entity_partitions.iter().all(|partition| partition.learners.is_empty())
        // These counts include the metadata partition, which has one leader more.
        && is_even(alive(status).map(|node| node.leader_count), 2)
}
