//! Fills a new journal from a backup, while no Raft group runs.

use std::{
    sync::{Arc, OnceLock, Weak, mpsc},
    time::Duration,
};

use stead_journal::{
    Disk, Journal, JournalError, JournalObserver, JournalOptions, StoreImport, WriteCallback,
};
use stead_model::{Entry, EntryId, Item, LogIndex, PartitionCount, PartitionId, Term, TimestampMs};

use crate::raft::{
    ids::{Membership, Vote},
    stored_format::{encode_membership, encode_vote},
};

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A journal that is being restored. All methods block, and fail if the data is damaged or can't be written.
pub struct RestoredJournal {
    journal: Journal,
    count: PartitionCount,
    /// Set if the journal was closed because the disk is full.
    disk_full: Arc<OnceLock<JournalError>>,
}

impl RestoredJournal {
    /// Creates the journal on an empty disk.
    pub fn create(disk: Arc<dyn Disk>, options: JournalOptions) -> Result<Self, JournalError> {
        let count = options.partitions;
        let (journal, disk_full) =
            (Journal::open(disk, options, Arc::new(NoObserver))?.0, Arc::default());
        let (watched, error) = (journal.clone(), Arc::downgrade(&disk_full));
        std::thread::spawn(move || close_when_disk_is_full(&watched, &error));
        Ok(Self { journal, count, disk_full })
    }

    /// Starts to import a partition's store.
    pub fn import_store(&self, partition: PartitionId) -> Result<StoreImport, JournalError> {
        self.journal.import_store(partition)
    }

    /// Completes the import.
    pub fn install_store(
        &self,
        partition: PartitionId,
        import: StoreImport,
    ) -> Result<(), JournalError> {
        self.journal
            .log(partition)
            .install_store(&import.finish()?)
            .map_err(|error| self.cause(error))
    }

    /// Appends entries, commits them, and waits until the store has them.
    pub fn apply(
        &self,
        partition: PartitionId,
        entries: &[Arc<Entry>],
    ) -> Result<(), JournalError> {
        let log = self.journal.log(partition);
        self.write(|callback| log.append(entries, callback))?;
        let last = log.state().last;
        log.commit(last.index);
        self.journal.apply_without_delay(partition, last.index);
        while log.applied() < last {
            log.failure().map_or(Ok(()), |error| Err(self.cause(error)))?;
            std::thread::sleep(POLL_INTERVAL);
        }
        log.release(last);
        Ok(())
    }

    /// Makes this node the only voter of all groups, and closes the journal.
    ///
    /// The old cluster continued after the backup, and the ids of its messages and feed positions contain terms. So
    /// the terms increase by the seconds since 1970, which serve as the id of the new incarnation.
    /// [`Term::follows_restore`] relies on that.
    pub fn finish(self, now: TimestampMs) -> Result<(), JournalError> {
        let node = self.journal.node_id();
        let members = encode_membership(&Membership::new_with_defaults(vec![[node].into()], []));
        for partition in self.count.all_and_metadata() {
            let log = self.journal.log(partition);
            let last = log.state().last;
            let term = Term(last.term.get().saturating_add(now.get() / 1_000 + 1));
            self.write(|callback| {
                log.save_vote(&encode_vote(&Vote::new(term.get(), node)).into(), callback)
            })?;
            let items = vec![Item::Membership(members.clone())];
            self.apply(
                partition,
                &[Arc::new(Entry {
                    partition,
                    term,
                    index: last.index.next(),
                    appended_at: now,
                    items,
                })],
            )?;
        }
        self.journal.close()?;
        self.disk_full.get().cloned().map_or(Ok(()), Err)
    }

    /// Waits until a write is durable.
    fn write(
        &self,
        start: impl FnOnce(WriteCallback) -> Result<(), JournalError>,
    ) -> Result<(), JournalError> {
        let (sender, written) = mpsc::channel();
        let started = start(WriteCallback::new(move |result| _ = sender.send(result)));
        started
            .and_then(|()| written.recv().unwrap_or(Err(JournalError::Closed)))
            .map_err(|error| self.cause(error))
    }

    fn cause(&self, error: JournalError) -> JournalError {
        self.disk_full.get().cloned().unwrap_or(error)
    }
}

/// An open journal would wait for disk space without limit.
fn close_when_disk_is_full(journal: &Journal, disk_full: &Weak<OnceLock<JournalError>>) {
    while let Some(disk_full) = disk_full.upgrade() {
        if let Some(error) = journal.disk_full_error() {
            disk_full.get_or_init(|| error);
            return drop(journal.close());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

struct NoObserver;

impl JournalObserver for NoObserver {
    fn applied(&self, _: PartitionId, _: LogIndex) {}

    fn checkpointed(&self, _: PartitionId, _: EntryId) {}
}
