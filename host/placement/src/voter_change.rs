//! Keeps the voters of a moving partition from being spread worse than before and after the move.
//!
//! The simplest change can break the rule on the way. A new voter may replace one of another region, or join
//! while the leader that it replaces stays: then a region has two of four voters.

use std::collections::BTreeSet;

use stead_model::NodeId;

use crate::cluster::Cluster;

/// The most learners, and the most voters, whose combinations are tried.
const CHOICES_MAX: usize = 5;

/// A move from the present voters to the target.
pub(crate) struct VoterChange<'a> {
    pub(crate) cluster: &'a Cluster<'a>,
    pub(crate) before: &'a BTreeSet<NodeId>,
    pub(crate) target: &'a [NodeId],
}

impl VoterChange<'_> {
    /// Whether `voters` have more excess than both ends of the move. Nothing is worse than a single voter.
    pub(crate) fn worsens(&self, voters: &BTreeSet<NodeId>) -> bool {
        let limit = self.cluster.excess(self.before).max(self.cluster.excess(self.target));
        self.before.len() > 1 && self.cluster.excess(voters) > limit
    }

    /// The largest change that adds some of `ready`, removes some of `surplus`, is safe, and worsens nothing.
    pub(crate) fn find_harmless(
        &self,
        ready: &[NodeId],
        surplus: &[NodeId],
        is_safe: impl Fn(&BTreeSet<NodeId>) -> bool,
    ) -> Option<BTreeSet<NodeId>> {
        let (from, to) = (self.before.len(), self.target.len());
        let changes = subsets(ready).filter(|added| !added.is_empty()).flat_map(|added| {
            subsets(surplus).map(move |removed| &(self.before | &added) - &removed)
        });
        changes
            .filter(|voters| (from.min(to)..=from.max(to)).contains(&voters.len()))
            .filter(|voters| is_safe(voters) && !self.worsens(voters))
            .max_by_key(|voters| {
                let alive = voters.iter().filter(|&&voter| self.cluster.is_alive(voter));
                (alive.count(), voters.symmetric_difference(self.before).count())
            })
    }
}

fn subsets(nodes: &[NodeId]) -> impl Iterator<Item = BTreeSet<NodeId>> + '_ {
    (0..1_u32 << nodes.len().min(CHOICES_MAX)).map(|bits| {
        let chosen = nodes.iter().zip(0..CHOICES_MAX).filter(|(_, bit)| bits >> bit & 1 == 1);
        chosen.map(|(&node, _)| node).collect()
    })
}
