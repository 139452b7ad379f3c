//! State that is repeated at the beginning of every segment, because the segments before it may
//! have been deleted.

use std::{collections::BTreeMap, sync::Arc};

use stead_model::{LogIndex, PartitionId};

use crate::format::{record, segment::LastEntries};

/// The commit index of each partition.
pub(super) type CommitIndexes = BTreeMap<PartitionId, LogIndex>;

#[derive(Default)]
pub(super) struct CarriedState {
    /// Recorded in the segment's header.
    pub(super) last_entries: LastEntries,
    pub(super) votes: BTreeMap<PartitionId, Arc<[u8]>>,
    pub(super) commits: CommitIndexes,
}

impl CarriedState {
    /// The segment's first records.
    pub(super) fn records(&self) -> Vec<Vec<u8>> {
        let votes = self.votes.iter().map(|(&partition, vote)| record::vote(partition, vote));
        votes.chain(commits_record(&self.commits)).collect()
    }
}

/// A record of commit indexes; `None` if there are none.
pub(super) fn commits_record(commits: &CommitIndexes) -> Option<Vec<u8>> {
    let indexes = commits.iter().map(|(&partition, &index)| (partition, index));
    (!commits.is_empty()).then(|| record::commits(indexes))
}
