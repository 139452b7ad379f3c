//! What a node has learned from the leaders of one partition: how fresh its store is, and which nodes have replicas.
//!
//! A read index covers every command that was acknowledged before this node *asked* for it. So both ends of the
//! staleness are times of this node's monotonic clock, and a delayed reply can only make the staleness larger.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stead_model::{EntryId, NodeId};
use tokio::time::Instant;

/// The most read indexes that wait until the store has reached them.
const PENDING_MAX: usize = 64;

/// The reply of a leader whom a quorum has confirmed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmedCommit {
    /// The last committed entry when the request arrived.
    pub entry: EntryId,
    /// The partition's voters and learners.
    pub members: BTreeSet<NodeId>,
}

/// The read indexes of one partition.
#[derive(Debug, Default)]
pub(crate) struct ReadIndexes {
    /// The store has all commands that were acknowledged before this time.
    complete_before: Option<Instant>,
    /// Entries that the store lacked at the last look, each with the time of its request.
    pending: Vec<(Instant, EntryId)>,
    /// The reply to the latest request that has one.
    latest: Option<(Instant, ConfirmedCommit)>,
}

impl ReadIndexes {
    /// Takes a reply. Replies may arrive in any order.
    pub fn add(&mut self, asked_at: Instant, commit: ConfirmedCommit) {
        // The oldest entries stay, or a replica that lags would never reach one.
        self.pending.truncate(PENDING_MAX - 1);
        self.pending.push((asked_at, commit.entry));
        if self.latest.as_ref().is_none_or(|(latest, _)| *latest <= asked_at) {
            self.latest = Some((asked_at, commit));
        }
    }

    /// The time before which the store has all acknowledged commands. `applied` is the store's last entry.
    pub fn complete_before(&mut self, applied: EntryId) -> Option<Instant> {
        self.pending.retain(|(asked_at, entry)| {
            // After a quorum recovery, a replica that missed it has other entries at the same indexes.
            let is_reached = applied.index >= entry.index && applied.term >= entry.term;
            if is_reached {
                self.complete_before = self.complete_before.max(Some(*asked_at));
            }
            !is_reached
        });
        self.complete_before
    }

    /// The members that the leader has last named, and when this node asked.
    pub fn members(&self) -> Option<(Instant, &BTreeSet<NodeId>)> {
        self.latest.as_ref().map(|(asked_at, commit)| (*asked_at, &commit.members))
    }

    /// Whether a node has left the group, although its store still lists it. It gets no further entries.
    pub fn is_removed(&self, node: NodeId, applied: EntryId) -> bool {
        self.latest.as_ref().is_some_and(|(_, commit)| {
            // A store with later entries has joined again.
            !commit.members.contains(&node) && applied <= commit.entry
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use stead_model::{LogIndex, Term};

    use super::*;

    fn entry(term: u64, index: u64) -> EntryId {
        EntryId { term: Term(term), index: LogIndex(index) }
    }

    fn commit(term: u64, index: u64) -> ConfirmedCommit {
        ConfirmedCommit { entry: entry(term, index), members: [NodeId(1)].into() }
    }

    #[test]
    fn read_index_counts_once_the_store_has_its_entry() {
        let (mut indexes, start) = (ReadIndexes::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        assert_eq!(indexes.complete_before(entry(1, 5)), None);
        indexes.add(at(20), commit(1, 9));
        indexes.add(at(10), commit(1, 7));
        assert_eq!(indexes.complete_before(entry(1, 6)), None);
        assert_eq!(indexes.complete_before(entry(1, 8)), Some(at(10)));
        assert_eq!(indexes.complete_before(entry(1, 9)), Some(at(20)));
        indexes.add(at(0), commit(1, 3));
        assert_eq!(indexes.complete_before(entry(1, 9)), Some(at(20)), "a late reply");
        indexes.add(at(30), commit(4, 8));
        assert_eq!(indexes.complete_before(entry(1, 9)), Some(at(20)), "another history");
    }

    #[test]
    fn lagging_store_advances_with_bounded_memory() {
        let (mut indexes, start) = (ReadIndexes::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        (1..=1_000).for_each(|index| indexes.add(at(index), commit(1, index)));
        assert_eq!(indexes.pending.len(), PENDING_MAX);
        assert_eq!(indexes.complete_before(entry(1, 10)), Some(at(10)));
        assert_eq!(indexes.complete_before(entry(1, 1_000)), Some(at(1_000)));
    }

    #[test]
    fn replica_is_removed_until_it_gets_later_entries() {
        let mut indexes = ReadIndexes::default();
        assert!(!indexes.is_removed(NodeId(2), entry(1, 5)));
        indexes.add(Instant::now(), commit(1, 9));
        assert!(!indexes.is_removed(NodeId(1), entry(1, 5)));
        assert!(indexes.is_removed(NodeId(2), entry(1, 5)));
        assert!(!indexes.is_removed(NodeId(2), entry(1, 10)));
    }
}
