//! Keeps the majority of each partition's replicas off any single machine.

use std::cmp::Reverse;

use stead_model::{NodeId, PartitionId};

use crate::{assignment::Assignment, rendezvous::weight};

/// Moves replicas away from machines that have more than a minority of a partition's replicas, as far
/// as other machines have nodes. This goes before balance and zones.
///
/// The loop ends, because each move takes a replica from an overloaded machine and overloads none.
pub(crate) fn spread(assignment: &mut Assignment<'_>) {
    for partition in assignment.partitions() {
        while let Some((from, to)) = find_move(assignment, partition) {
            assignment.relocate(partition, from, to);
        }
    }
}

fn find_move(assignment: &Assignment<'_>, partition: PartitionId) -> Option<(NodeId, NodeId)> {
    let from = assignment
        .replicas(partition)
        .filter(|&node| assignment.cluster.is_available(node))
        .filter(|&node| assignment.overloads_machine(partition, node, None))
        .max_by_key(|&node| assignment.load(node))?;
    let candidates = assignment.available.iter().copied();
    let to = candidates
        .filter(|&node| !assignment.has_replica(partition, node))
        .filter(|&node| !assignment.overloads_machine(partition, node, Some(from)))
        .min_by_key(|&node| (assignment.load(node), Reverse(weight(partition, node))))?;
    Some((from, to))
}
