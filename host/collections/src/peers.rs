//! What this node knows about the copies of the other nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use stead_crdt::{Dot, Report, Roster, VersionVector};
use stead_model::{Consistency, NodeId, RoundTrip};
use tokio::time::Instant;

/// A node that has been silent for so long doesn't respond. That is several heartbeats.
const SILENCE_MAX: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct Peers {
    pub known: BTreeMap<NodeId, Peer>,
    /// The nodes of which a majority is counted.
    pub nodes: BTreeSet<NodeId>,
    /// Raising it makes this node ask all others for their reports.
    pub round: u64,
    /// The absent members that an operator has given up.
    pub forgotten: BTreeSet<NodeId>,
}

/// The latest reply of a node.
pub(crate) struct Peer {
    pub report: Arc<Report>,
    /// The round in which the request was sent.
    pub round: u64,
    pub heard_at: Instant,
    silence_max: Duration,
}

impl Peer {
    pub fn new(report: Arc<Report>, round: u64, round_trip: RoundTrip) -> Self {
        let silence_max = round_trip.extend(SILENCE_MAX, 3);
        Self { report, round, heard_at: Instant::now(), silence_max }
    }

    pub fn responds(&self) -> bool {
        self.heard_at.elapsed() < self.silence_max
    }
}

impl Peers {
    /// The other members that have a copy.
    pub fn members<'a>(&'a self, roster: &'a Roster) -> impl Iterator<Item = (NodeId, &'a Peer)> {
        let known = self.known.iter().map(|(node, peer)| (*node, peer));
        known.filter(|(node, peer)| roster.members.contains_key(node) && peer.report.has_copy())
    }

    /// Whether some nodes, each named once, are enough for a consistency.
    pub fn are_enough(
        &self,
        consistency: Consistency,
        nodes: impl Iterator<Item = NodeId>,
    ) -> bool {
        match consistency {
            Consistency::Local => true,
            Consistency::Two => self.nodes.len() == 1 || nodes.count() >= 2,
            Consistency::Majority => {
                nodes.filter(|node| self.nodes.contains(node)).count() > self.nodes.len() / 2
            }
        }
    }

    /// Adds the dots of this node's version that a majority has.
    pub fn confirm(
        &self,
        confirmed: &mut VersionVector,
        (own_id, own): (NodeId, &VersionVector),
        roster: &Roster,
    ) {
        let others = self.members(roster).map(|(node, peer)| (node, &peer.report.version));
        let copies = others.chain([(own_id, own)]).filter(|(node, _)| self.nodes.contains(node));
        let versions: Vec<_> = copies.map(|(_, version)| version).collect();
        for Dot { writer, number } in own.dots() {
            let mut numbers: Vec<_> = versions.iter().map(|version| version.last(writer)).collect();
            numbers.sort_unstable();
            if let Some(held) = numbers.iter().rev().nth(self.nodes.len() / 2) {
                confirmed.add(Dot { writer, number: number.min(*held) });
            }
        }
    }
}
