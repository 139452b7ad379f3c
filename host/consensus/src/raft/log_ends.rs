//! Shortens a new leader's search for the entries that each follower has.
//!
//! openraft bisects the whole log, and sends up to 300 old entries with each probe. Between regions that
//! would add several round trips to each failover and leadership transfer. But the response to a vote
//! request says where the voter's log ends. So the leader answers probes up to there by itself.
//!
//! A wrong end, after a voter has lost data, can't make an entry committed. The end is of an earlier
//! term, and a leader commits only by counting the replicas of entries of its own term.

use std::{collections::BTreeMap, sync::Arc};

use openraft::{entry::RaftEntry, raft::AppendEntriesRequest};
use parking_lot::Mutex;
use stead_journal::PartitionLog;
use stead_model::NodeId;

use super::{
    ids::{LogId, entry_id},
    type_config::TypeConfig,
};

/// Where the logs of a group's voters ended, with the term of the election. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct LogEnds(Arc<Mutex<BTreeMap<NodeId, (u64, LogId)>>>);

impl LogEnds {
    /// Records a voter's last entry, if the candidate's log has that entry too.
    pub(crate) fn record(&self, log: &PartitionLog, voter: NodeId, term: u64, last: LogId) {
        let entry = entry_id(&last);
        let is_shared = log.term_of(entry.index).is_ok_and(|own| own == Some(entry.term));
        if is_shared && entry.term.get() < term {
            let mut ends = self.0.lock();
            ends.retain(|_, (election, _)| *election >= term);
            ends.insert(voter, (term, last));
        }
    }

    /// Forgets a replica's end if it is wrong: the replica has refused an append after this entry.
    pub(crate) fn record_conflict(&self, node: NodeId, previous: Option<LogId>) {
        self.0.lock().retain(|voter, (_, end)| *voter != node || Some(*end) < previous);
    }

    /// Removes the entries from an append that its receiver has. Returns whether those were all
    /// of its entries.
    pub(crate) fn trim(&self, to: NodeId, append: &mut AppendEntriesRequest<TypeConfig>) -> bool {
        let end = self.0.lock().get(&to).copied();
        let Some((_, end)) = end.filter(|(term, _)| *term == append.vote.leader_id.term) else {
            return false;
        };
        let known = append.entries.partition_point(|entry| entry.index() <= end.index);
        let Some(last_known) = append.entries.drain(..known).next_back() else { return false };
        append.prev_log_id = Some(last_known.log_id());
        append.entries.is_empty()
    }
}
