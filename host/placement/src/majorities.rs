//! Keeps the majority of each partition's replicas out of any single region, zone or machine, and a replica
//! in each preferred region.

use std::cmp::Reverse;

use stead_model::{NodeId, PartitionId};

use crate::{
    assignment::Assignment,
    cluster::{Availability, Risk},
    rendezvous::weight,
};

/// Moves replicas as long as that lowers the [`Risk`] of their partition. This goes before balance.
///
/// Domains are nested, so single moves arrive at the lowest risk that the nodes allow.
pub(crate) fn spread(assignment: &mut Assignment<'_>) {
    for partition in assignment.partitions() {
        while let Some((from, to)) = find_move(assignment, partition) {
            assignment.relocate(partition, from, to);
        }
    }
}

fn find_move(assignment: &Assignment<'_>, partition: PartitionId) -> Option<(NodeId, NodeId)> {
    let before = assignment.risk(partition, None, None);
    if before == Risk::default() {
        return None;
    }
    let sources = assignment.replicas(partition);
    let sources =
        sources.filter(|&node| assignment.cluster.availability(node) != Availability::Awaited);
    let moves = sources.flat_map(|from| {
        let targets =
            assignment.available.iter().filter(|&&to| !assignment.has_replica(partition, to));
        targets.map(move |&to| (assignment.risk(partition, Some(from), Some(to)), from, to))
    });
    let (_, from, to) =
        moves.filter(|(after, ..)| *after < before).min_by_key(|&(after, from, to)| {
            (
                after,
                assignment.copies_added(partition, from, to),
                Reverse(assignment.load(from)),
                assignment.load(to),
                Reverse(weight(partition, to)),
            )
        })?;
    Some((from, to))
}
