//! Reads of a node's journal.

use std::{collections::BTreeMap, sync::Arc};

use stead_journal::{
    FeedFilter, FeedLimits, FeedPage, JournalError, JournalStatus, LogState, StoreReader,
};
use stead_model::{Entry, EntryId, FeedPosition, LogIndex, PartitionId};
use tokio::sync::watch;

use super::Consensus;
use crate::log_retention::BackupPositions;

impl Consensus {
    /// The error to return for new commands while the disk is full.
    #[must_use]
    pub fn disk_full_error(&self) -> Option<JournalError> {
        self.0.context.journal.disk_full_error()
    }

    /// The number of writes to this node's log, each with one fsync.
    #[must_use]
    pub fn log_commits(&self) -> u64 {
        self.0.context.journal.log_commits()
    }

    /// The size of the accepted appends that aren't durable yet, in bytes.
    #[cfg(feature = "simulation")]
    #[must_use]
    pub fn unwritten_log_bytes(&self) -> usize {
        self.0.context.journal.unwritten_bytes()
    }

    /// The error with which a partition's storage has failed.
    #[must_use]
    pub fn failure(&self, partition: PartitionId) -> Option<JournalError> {
        self.0.context.journal.failure(partition)
    }

    /// A partition's commit index, as far as this node knows.
    #[must_use]
    pub fn committed(&self, partition: PartitionId) -> LogIndex {
        self.log_state(partition).committed
    }

    /// The state of this node's log of a partition.
    #[must_use]
    pub fn log_state(&self, partition: PartitionId) -> LogState {
        self.0.context.journal.log(partition).state()
    }

    /// Reads entries from this node's log of a partition, committed or not, up to this size. May
    /// read from disk.
    ///
    /// # Errors
    /// If the entries can't be read or are corrupted.
    pub fn entries(
        &self,
        partition: PartitionId,
        from: LogIndex,
        bytes_max: usize,
    ) -> Result<Vec<Arc<Entry>>, JournalError> {
        let log = self.0.context.journal.log(partition);
        log.read(from, log.state().last.index.next(), bytes_max)
    }

    /// Reads the committed entries that follow an entry, at most up to an index. Returns no entries if the log is
    /// purged, or has another entry in place of `after`. May read from disk.
    ///
    /// # Errors
    /// As [`Self::entries`].
    pub fn committed_entries(
        &self,
        partition: PartitionId,
        after: EntryId,
        through: LogIndex,
        bytes_max: usize,
    ) -> Result<Vec<Arc<Entry>>, JournalError> {
        let log = self.0.context.journal.log(partition);
        let LogState { purged_through, committed, .. } = log.state();
        let through = through.min(committed);
        let continues = (purged_through.index..through).contains(&after.index)
            && (after == purged_through || log.term_of(after.index)? == Some(after.term));
        if continues {
            log.read(after.index.next(), through.next(), bytes_max)
        } else {
            Ok(Vec::new())
        }
    }

    /// Reads the end of a partition's feed from memory; see [`stead_journal::PartitionLog::cached_feed`].
    #[must_use]
    pub fn cached_feed(
        &self,
        partition: PartitionId,
        after: FeedPosition,
        filter: &FeedFilter,
        limits: FeedLimits,
    ) -> Option<FeedPage> {
        self.0.context.journal.log(partition).cached_feed(after, filter, limits)
    }

    /// Retains each partition's log after an index, as for a lagging replica.
    pub fn retain_log_for_backup(&self, copied: BTreeMap<PartitionId, LogIndex>) {
        self.0.context.backup.send_replace(Some(BackupPositions {
            copied,
            reported_at: tokio::time::Instant::now(),
        }));
    }

    /// Returns a channel that changes when a partition's commit index grows.
    ///
    /// # Panics
    /// If there is no such partition.
    #[must_use]
    pub fn commit_changes(&self, partition: PartitionId) -> watch::Receiver<()> {
        self.0
            .context
            .events
            .commit_changes(partition)
            .expect("a partition of this journal")
            .subscribe()
    }

    /// Watches the last index that is applied to a partition's store.
    ///
    /// # Panics
    /// If there is no such partition.
    #[must_use]
    pub fn applied(&self, partition: PartitionId) -> watch::Receiver<LogIndex> {
        let applied = self.0.context.events.applied_index(partition);
        applied.expect("a partition of this journal").subscribe()
    }

    /// Applies the next entry as soon as it is committed, instead of batching it with others.
    pub fn apply_next(&self, partition: PartitionId) {
        let journal = &self.0.context.journal;
        journal.apply_without_delay(partition, journal.log(partition).applied().index.next());
    }

    /// Applies all committed entries now, instead of batching them with others.
    pub fn apply_committed(&self, partition: PartitionId) {
        self.0.context.journal.apply_without_delay(partition, self.committed(partition));
    }

    /// Applies all committed entries within some milliseconds, for subscriptions that wait for their events.
    pub fn apply_for_subscriptions(&self, partition: PartitionId) {
        self.0.context.journal.apply_for_subscriptions(partition, self.committed(partition));
    }

    /// A reader of a partition's store.
    ///
    /// # Panics
    /// If there is no such partition.
    #[must_use]
    pub fn reader(&self, partition: PartitionId) -> StoreReader {
        self.0.context.journal.reader(partition)
    }

    /// The journal's problems, as messages for operators.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let mut problems = self.0.context.journal.problems();
        if self.is_disk_stalled() {
            problems.push(
                "the disk of the log doesn't respond; this node leads no partition until it does: \
                 check the disk and the system's log"
                    .into(),
            );
        }
        problems
    }

    /// The journal's status. Reads the sizes of its files.
    #[must_use]
    pub fn journal_status(&self) -> JournalStatus {
        self.0.context.journal.status()
    }
}
