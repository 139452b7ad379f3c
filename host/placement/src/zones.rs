//! Spreads the replicas of each partition over regions and zones, as far as the balance allows.

use stead_model::{NodeId, PartitionId};

use crate::assignment::Assignment;

/// The most moves that are compared for one target. Only very large clusters with very uneven
/// zones reach the limit; then some partitions are spread less well than possible.
const COMPARISONS_MAX: u32 = 300_000;

/// Moves replicas so that fewer pairs of a partition's replicas share a region or zone. The loads of the
/// nodes stay balanced: a replica moves to a node that holds one less, or changes places with
/// another partition's replica.
///
/// The loop ends, because each move reduces the number of such pairs.
pub(crate) fn spread(assignment: &mut Assignment<'_>) {
    let mut budget = COMPARISONS_MAX;
    loop {
        let mut changed = false;
        for partition in assignment.partitions() {
            while budget > 0
                && let Some(better) = find_better(assignment, partition, &mut budget)
            {
                better.apply(assignment, partition);
                changed = true;
            }
        }
        if !changed || budget == 0 {
            return;
        }
    }
}

/// A move of one replica, or an exchange of two.
struct Move {
    from: NodeId,
    to: NodeId,
    /// The partition whose replica moves the other way.
    exchange: Option<PartitionId>,
}

impl Move {
    fn apply(self, assignment: &mut Assignment<'_>, partition: PartitionId) {
        assignment.relocate(partition, self.from, self.to);
        if let Some(exchange) = self.exchange {
            assignment.relocate(exchange, self.to, self.from);
        }
    }
}

/// Finds a move after which fewer pairs are neighbours. Each comparison costs one of `budget`.
fn find_better(
    assignment: &Assignment<'_>,
    partition: PartitionId,
    budget: &mut u32,
) -> Option<Move> {
    let crowded: Vec<_> = assignment
        .replicas(partition)
        .filter(|&node| assignment.cluster.is_available(node))
        .filter(|&node| assignment.neighbours(partition, node, None) > 0)
        .collect();
    for from in crowded {
        let others = assignment.available.iter().copied();
        for to in others.filter(|&to| !assignment.has_replica(partition, to)) {
            *budget = budget.checked_sub(1)?;
            let gain = -assignment.pairs_added(partition, from, to);
            if gain <= 0 || !assignment.may_move(partition, from, to) {
                continue;
            }
            if assignment.load(from) > assignment.load(to) {
                return Some(Move { from, to, exchange: None });
            }
            for other in assignment.partitions_on(to) {
                if assignment.has_replica(other, from) {
                    continue;
                }
                *budget = budget.checked_sub(1)?;
                if assignment.pairs_added(other, to, from) < gain
                    && assignment.may_move(other, to, from)
                {
                    return Some(Move { from, to, exchange: Some(other) });
                }
            }
        }
    }
    None
}
