//! One partition's log, as consensus uses it.

use std::{collections::BTreeMap, sync::Arc};

use stead_model::{Entry, EntryId, LogIndex, PartitionId, Term};

use super::Journal;
use crate::{
    JournalError,
    log::WriteCallback,
    store::{AppliedMembership, ImportedStore, StoreImport, StoreReader},
};

/// One partition's log. Clones share the same log.
///
/// Only a single owner may write. Writes are recorded in the order of the calls.
#[derive(Clone)]
pub struct PartitionLog {
    journal: Journal,
    partition: PartitionId,
}

/// The state of a partition's log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogState {
    /// Entries up to this one can't be read any more.
    pub purged_through: EntryId,
    /// The last entry.
    pub last: EntryId,
    /// The last entry that is known to be committed.
    pub committed: LogIndex,
    /// The last vote, as consensus encoded it.
    pub vote: Option<Arc<[u8]>>,
}

impl PartitionLog {
    pub(super) fn new(journal: Journal, partition: PartitionId) -> Self {
        Self { journal, partition }
    }

    /// The partition.
    #[must_use]
    pub fn partition(&self) -> PartitionId {
        self.partition
    }

    /// The log's state.
    #[must_use]
    pub fn state(&self) -> LogState {
        let state = self.journal.0.log.with_tail(self.partition, |tail| LogState {
            purged_through: tail.purged_through,
            last: tail.last,
            committed: tail.committed,
            vote: tail.vote.clone(),
        });
        state.unwrap_or_default()
    }

    /// Appends consecutive entries. They can be read at once; `callback` is called when all of them
    /// are durable. Never blocks; the caller limits how many appends are in flight. While the disk
    /// is full, accepted entries wait for space.
    ///
    /// # Errors
    /// If the entries don't follow the last one, if the log or the store has failed, or if the
    /// journal is closed. Nothing was appended then.
    pub fn append(
        &self,
        entries: &[Arc<Entry>],
        callback: WriteCallback,
    ) -> Result<(), JournalError> {
        self.journal.0.log.append(self.partition, entries, callback)
    }

    /// Removes the entries after a given one.
    ///
    /// # Errors
    /// If a committed entry would be removed, if the log ends before `after`, or as
    /// [`Self::append`].
    pub fn truncate_after(
        &self,
        after: EntryId,
        callback: WriteCallback,
    ) -> Result<(), JournalError> {
        self.journal.0.log.truncate_after(self.partition, after, callback)
    }

    /// Records a vote, as consensus encoded it.
    ///
    /// # Errors
    /// As [`Self::append`].
    pub fn save_vote(&self, vote: &Arc<[u8]>, callback: WriteCallback) -> Result<(), JournalError> {
        self.journal.0.log.save_vote(self.partition, vote, callback)
    }

    /// Reads entries from an index up to another, which is excluded. Returns at least one entry if
    /// the log has the first, and stops at about `bytes_max`. May read from disk.
    ///
    /// # Errors
    /// If the log can't be read, or is corrupted.
    pub fn read(
        &self,
        from: LogIndex,
        until: LogIndex,
        bytes_max: usize,
    ) -> Result<Vec<Arc<Entry>>, JournalError> {
        self.journal.0.log.read(self.partition, from, until, bytes_max)
    }

    /// Reads like [`Self::read`], but only from memory; `None` if the first entry isn't in memory.
    #[must_use]
    pub fn read_cached(
        &self,
        from: LogIndex,
        until: LogIndex,
        bytes_max: usize,
    ) -> Option<Vec<Arc<Entry>>> {
        self.journal.0.log.read_cached(self.partition, from, until, bytes_max)
    }

    /// The term of an entry; `None` if the log doesn't have the entry.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn term_of(&self, index: LogIndex) -> Result<Option<Term>, JournalError> {
        let log = &self.journal.0.log;
        if let Some(term) = log.with_tail(self.partition, |tail| tail.term_of(index)).flatten() {
            return Ok(Some(term));
        }
        let entries = self.read(index, index.next(), 1)?;
        Ok(entries.first().map(|entry| entry.term))
    }

    /// Marks entries up to an index as committed. They are applied once they are durable.
    pub fn commit(&self, through: LogIndex) {
        self.journal.0.log.commit(self.partition, through);
    }

    /// Allows entries up to a given one to be deleted. They are deleted after the store has
    /// checkpointed them.
    pub fn release(&self, through: EntryId) {
        self.journal.0.log.release(self.partition, through);
    }

    /// Refuses all further appends, because the partition's replica has stopped until the node
    /// restarts. Entries that the store has can then be deleted without a release. The log retains
    /// entries that the store lacks, but compaction can make them unreadable until the restart.
    pub fn stop(&self) {
        let log = &self.journal.0.log;
        log.fail_partition(self.partition, JournalError::ReplicaStopped(self.partition));
    }

    /// The index up to which each partition must release its log, so that the node's log shrinks to
    /// about `bytes_max`.
    #[must_use]
    pub fn deletion_targets(&self, bytes_max: u64) -> BTreeMap<PartitionId, LogIndex> {
        self.journal.deletion_targets(bytes_max)
    }

    /// Replaces the partition's store by an imported one, and discards the log. The log continues
    /// after the last entry of the imported store. Blocks.
    ///
    /// # Errors
    /// If the log has committed more than the imported store holds, or as [`Self::append`]. If it
    /// is unknown which store is in place, the partition has [failed](Self::failure).
    pub fn install_store(&self, store: &ImportedStore) -> Result<(), JournalError> {
        let (partition, last) = (self.partition, store.last_applied());
        assert_eq!(store.partition, partition, "the store belongs to this partition");
        let (sender, receiver) = std::sync::mpsc::channel();
        let callback = WriteCallback::new(move |result| {
            let _ = sender.send(result);
        });
        self.journal.0.log.reset_to(partition, last, callback)?;
        if self.journal.is_simulated() {
            self.journal.0.log.write_all();
        }
        receiver.recv().unwrap_or(Err(JournalError::Closed))?;
        self.store(|store| store.replace(last)).unwrap_or(Err(JournalError::Closed))?;
        self.journal.0.observer.applied(partition, last.index);
        Ok(())
    }

    /// Whether a simulation runs the journal. Then no work may be moved to other threads.
    #[must_use]
    pub fn is_simulated(&self) -> bool {
        self.journal.is_simulated()
    }

    /// A reader of the partition's store.
    #[must_use]
    pub fn reader(&self) -> StoreReader {
        self.journal.reader(self.partition)
    }

    /// Starts an import of the partition's store; see [`Journal::import_store`].
    ///
    /// # Errors
    /// As [`Journal::import_store`].
    pub fn import_store(&self) -> Result<StoreImport, JournalError> {
        self.journal.import_store(self.partition)
    }

    /// The last entry that is durable in the store.
    #[must_use]
    pub fn checkpointed(&self) -> EntryId {
        self.store(|store| store.durable()).unwrap_or_default()
    }

    /// The last entry that is applied to the store.
    #[must_use]
    pub fn applied(&self) -> EntryId {
        self.store(|store| store.applied()).unwrap_or_default()
    }

    /// The membership by the last applied entry that changed it.
    #[must_use]
    pub fn membership(&self) -> Option<AppliedMembership> {
        self.store(|store| store.membership()).flatten()
    }

    /// The error that ended the partition's service, if the log or the store has failed.
    #[must_use]
    pub fn failure(&self) -> Option<JournalError> {
        self.journal.failure(self.partition)
    }

    fn store<T>(&self, look: impl FnOnce(&crate::store::Store) -> T) -> Option<T> {
        self.journal.0.stores.get(usize::from(self.partition.get())).map(|store| look(store))
    }

    /// Reads the committed entries that follow an entry, at most up to an index. Returns no entries if the log is
    /// purged, or has another entry in place of `after`. May read from disk.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn committed_entries(
        &self,
        after: EntryId,
        through: LogIndex,
        bytes_max: usize,
    ) -> Result<Vec<Arc<Entry>>, JournalError> {
        self.entries_after(after, through.min(self.state().committed), bytes_max)
    }

    /// Reads like [`Self::committed_entries`], also entries that aren't committed.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn entries_after(
        &self,
        after: EntryId,
        through: LogIndex,
        bytes_max: usize,
    ) -> Result<Vec<Arc<Entry>>, JournalError> {
        let purged_through = self.state().purged_through;
        let continues = (purged_through.index..through).contains(&after.index)
            && (after == purged_through || self.term_of(after.index)? == Some(after.term));
        match continues {
            true => self.read(after.index.next(), through.next(), bytes_max),
            false => Ok(Vec::new()),
        }
    }

    /// Applies the next entry as soon as it is committed, instead of batching it with others.
    pub fn apply_next(&self) {
        self.journal.apply_without_delay(self.partition, self.applied().index.next());
    }

    /// Applies all committed entries now, instead of batching them with others.
    pub fn apply_committed(&self) {
        self.journal.apply_without_delay(self.partition, self.state().committed);
    }

    /// Applies all committed entries within some milliseconds, for subscriptions that wait for their events.
    pub fn apply_for_subscriptions(&self) {
        self.journal.0.applier.apply_for_subscriptions(self.partition, self.state().committed);
    }
}
