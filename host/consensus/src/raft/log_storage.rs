//! openraft's log storage: a partition's log in the journal.

use std::{
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    sync::Arc,
};

use openraft::{
    OptionalSend, RaftLogReader,
    storage::{IOFlushed, LogState, RaftLogStorage},
};
use stead_journal::{PartitionLog, WriteCallback};
use stead_model::{EntryId, LogIndex, PartitionId};
use tokio::sync::{oneshot, watch};

use super::{
    entry::LogEntry,
    ids::{LogId, Vote, entry_id, log_id, log_index},
    stored_format,
    type_config::TypeConfig,
};
use crate::{blocking::run_blocking, planted_bug::PlantedBug};

/// How many bytes of entries are read and sent at once. The last entry may exceed this limit.
pub const ENTRIES_BYTES_MAX: u64 = 4 << 20;

/// A partition's log. Clones share the log.
#[derive(Clone)]
pub(crate) struct LogStorage {
    pub(crate) log: PartitionLog,
    /// Notifies readers of new committed entries.
    pub(crate) commit_changes: watch::Sender<()>,
    pub(crate) planted_bug: Option<PlantedBug>,
}

impl LogStorage {
    fn vote(&self) -> io::Result<Option<Vote>> {
        let Some(bytes) = self.log.state().vote else { return Ok(None) };
        let vote = stored_format::decode_vote(&bytes).ok_or_else(|| {
            let partition = self.log.partition();
            let reason = format!("the stored vote of partition {partition} is invalid");
            io::Error::new(io::ErrorKind::InvalidData, reason)
        })?;
        Ok(Some(vote))
    }

    /// Reads entries from `from` up to but excluding `until`, within the size limit.
    async fn read(&self, from: LogIndex, until: LogIndex) -> io::Result<Vec<LogEntry>> {
        let entries = match self.log.read_cached(from, until, ENTRIES_BYTES_MAX as usize) {
            Some(entries) => entries,
            None => {
                // Reads from the disk must not block the thread that all groups share.
                let log = self.log.clone();
                let read = move || log.read(from, until, ENTRIES_BYTES_MAX as usize);
                run_blocking(&self.log, read).await?.map_err(io::Error::other)?
            }
        };
        Ok(entries.into_iter().map(LogEntry::from).collect())
    }
}

/// Converts a range of openraft's indexes to the first log index and the one after the last.
fn bounds(range: &impl RangeBounds<u64>, last: EntryId) -> (LogIndex, LogIndex) {
    let from = match range.start_bound() {
        Bound::Included(&index) => index,
        Bound::Excluded(&index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let until = match range.end_bound() {
        Bound::Included(&index) => index.saturating_add(1),
        Bound::Excluded(&index) => index,
        Bound::Unbounded => last.index.get(),
    };
    (LogIndex(from.saturating_add(1)), LogIndex(until.saturating_add(1)))
}

fn missing_entry(partition: PartitionId, index: LogIndex) -> io::Error {
    let reason = format!("entry {index} of partition {partition} is not in the log");
    io::Error::new(io::ErrorKind::NotFound, reason)
}

impl RaftLogReader<TypeConfig> for LogStorage {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Result<Vec<LogEntry>, io::Error>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let state = self.log.state();
        let (from, until) = bounds(&range, state.last);
        // Entries that were purged or not yet appended are left out.
        let mut from = from.max(state.purged_through.index.next());
        let until = until.min(state.last.index.next());
        let mut entries = Vec::new();
        while from < until {
            let read = self.read(from, until).await?;
            let Some(last) = read.last() else {
                return Err(missing_entry(self.log.partition(), from));
            };
            from = last.entry.index.next();
            entries.extend(read);
        }
        Ok(entries)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, io::Error> {
        let (from, until) = (log_index(start), log_index(end));
        let entries = self.read(from, until).await?;
        if entries.is_empty() && from < until {
            return Err(missing_entry(self.log.partition(), from));
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        self.vote()
    }
}

impl RaftLogStorage<TypeConfig> for LogStorage {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let state = self.log.state();
        Ok(LogState {
            last_purged_log_id: log_id(state.purged_through),
            last_log_id: log_id(state.last),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    /// openraft saves a vote again, as committed, when the candidate has won. That doesn't wait for the
    /// disk, because it would delay the leader's first entry. Raft needs only the term and the candidate
    /// to be durable. They are: openraft waits for one vote before it saves the next.
    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let is_durable = self.vote()?.is_some_and(|saved| saved.leader_id() == vote.leader_id());
        let bytes: Arc<[u8]> = stored_format::encode_vote(vote).into();
        if is_durable {
            return self.log.save_vote(&bytes, WriteCallback::none()).map_err(io::Error::other);
        }
        let (sender, receiver) = oneshot::channel();
        let callback = WriteCallback::new(move |result| drop(sender.send(result)));
        self.log.save_vote(&bytes, callback).map_err(io::Error::other)?;
        if PlantedBug::VoteNotDurable.is_in(self.planted_bug) {
            return Ok(());
        }
        receiver.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        if let Some(committed) = committed {
            self.log.commit(entry_id(&committed).index);
            // Unlike `send_replace`, this costs almost nothing without readers.
            let _ = self.commit_changes.send(());
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        let state = self.log.state();
        let index = state.committed.min(state.last.index);
        if index == state.purged_through.index {
            return Ok(log_id(state.purged_through));
        }
        let term = match self.log.term_of(index).map_err(io::Error::other)? {
            Some(term) => term,
            // The entry was purged from the log after it was applied to the store.
            None => return Ok(None),
        };
        Ok(log_id(EntryId { term, index }))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        flushed: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let partition = self.log.partition();
        let entries: Vec<_> = entries.into_iter().map(|e| e.into_entry(partition)).collect();
        let callback = WriteCallback::new(move |result| {
            flushed.io_completed(result.map_err(io::Error::other))
        });
        self.log.append(&entries, callback).map_err(io::Error::other)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let after = last.map(|last| entry_id(&last)).unwrap_or_default();
        self.log.truncate_after(after, WriteCallback::none()).map_err(io::Error::other)
    }

    async fn purge(&mut self, through: LogId) -> Result<(), io::Error> {
        self.log.release(entry_id(&through));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::{
        task::{Context, Waker},
        time::Duration,
    };

    use stead_journal::{
        BackgroundTask, Executor, Journal, JournalObserver, JournalOptions,
        disk::sim::{SimDisk, UnsyncedWrites},
    };
    use stead_model::{NodeId, TimestampMs};

    use super::*;

    /// Leaves all work to the test, and ignores progress.
    struct Manual;

    impl Executor for Manual {
        fn schedule(&self, _task: BackgroundTask) {}

        fn fill_random(&self, bytes: &mut [u8]) {
            bytes.fill(7);
        }

        fn now(&self) -> TimestampMs {
            TimestampMs(0)
        }
    }

    impl JournalObserver for Manual {
        fn applied(&self, _partition: PartitionId, _through: LogIndex) {}
        fn checkpointed(&self, _partition: PartitionId, _through: EntryId) {}
    }

    fn open(disk: &SimDisk) -> (Journal, LogStorage) {
        let (disk, options) = (Arc::new(disk.clone()), JournalOptions::default());
        let opened = Journal::open_simulated(disk, options, Arc::new(Manual), Arc::new(Manual));
        let (journal, _) = opened.expect("a journal");
        let log = journal.log(PartitionId(0));
        (journal, LogStorage { log, commit_changes: watch::Sender::default(), planted_bug: None })
    }

    /// Otherwise a node could vote twice in a term, before and after a power loss.
    #[test]
    fn vote_is_durable_before_it_is_confirmed() {
        let disk = SimDisk::new();
        let (journal, mut storage) = open(&disk);
        let vote = Vote::new(5, NodeId(2));
        let mut saved = Box::pin(storage.save_vote(&vote));
        let mut context = Context::from_waker(Waker::noop());
        assert!(saved.as_mut().poll(&mut context).is_pending(), "nothing is written yet");

        journal.step(BackgroundTask::WriteLog, Duration::ZERO);
        assert!(saved.as_mut().poll(&mut context).is_ready());
        let (_journal, storage) = open(&disk.restart_after_power_loss(UnsyncedWrites::Lost));
        assert_eq!(storage.vote().expect("readable"), Some(vote));
    }

    #[test]
    fn committed_vote_is_saved_without_delay() {
        let disk = SimDisk::new();
        let (journal, mut storage) = open(&disk);
        let (vote, won) = (Vote::new(5, NodeId(2)), Vote::new_committed(5, NodeId(2)));
        let mut save = |vote: &Vote| {
            let mut saved = Box::pin(storage.save_vote(vote));
            saved.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready()
        };
        assert!(!save(&vote));
        journal.step(BackgroundTask::WriteLog, Duration::ZERO);
        assert!(save(&won));
        assert!(!save(&Vote::new_committed(6, NodeId(2))), "the term is new");
        let after_power_loss = disk.restart_after_power_loss(UnsyncedWrites::Lost);
        assert_eq!(open(&after_power_loss).1.vote().expect("readable"), Some(vote));
        journal.step(BackgroundTask::WriteLog, Duration::ZERO);
    }
}
