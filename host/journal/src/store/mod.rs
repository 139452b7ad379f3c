//! A partition's store: a redb file with the state of all applied entries.
//!
//! Entries are applied in transactions without an fsync. A *checkpoint* makes all of them durable.
//! Entries that a store lacks after a crash are replayed from the log.
//!
//! | table | key | value |
//! |---|---|---|
//! | `state` | none | the last applied entry, and counters |
//! | `membership` | none | the partition's membership |
//! | `entities` | type, 0, id | the entity's ordinal and sequence numbers |
//! | `events` | ordinal, sequence number | an event |
//! | `snapshots` | ordinal, sequence number | one of the two newest snapshots |
//! | `caller-replies` | ordinal, key | a reply |
//! | `generated-replies` | id, ordinal | a reply; ids sort by time, so inserts are at the end |
//! | `expiry` | time, ordinal, key | when a caller's reply expires |
//! | `purges` | number | a range of dropped events that aren't deleted yet |
//! | `effects` | log index, number | an effect that isn't completed |
//! | `dead-letters` | log index, number | a message whose receiver kept failing |
//! | `message-replies` | stream, log index, number | the reply to a message of another partition |
//! | `timers` | ordinal, name | a timer of an entity |
//! | `due-timers` | time, ordinal, name | when a timer is due |
//! | `outcomes` | log index | the causes of an entry's outcomes, and the numbers of their events |
//! | `traces` | trace, log index, number | an outcome that belongs to a trace |
//! | `completed-streams` | stream | the log index before which all its effects are completed |
//! | `subscriptions` | subscription | its position in the feed |
//! | `blocked-queues` | event queue | the numbers of its parked events |
//! | `parked-events` | event queue, number | an event that waits behind a dead letter |
//! | `drops` | type, 0, position in the feed | the log entry that has dropped the event at this position |
//! | `producers` | name | the highest sequence number of a producer |
//!
//! The checksum of a value covers its key, and every block of the file is checked when it is read;
//! see [`file`]. redb panics on some corrupted pages. The panic is caught, and is handled like any
//! other corruption.

mod apply;
mod database;
mod dead_letters;
mod deletions;
mod drops;
mod effects;
mod entities;
mod error;
mod events;
mod export;
mod feed;
mod feed_filter;
mod file;
mod import;
mod membership;
mod message_replies;
mod outcomes;
mod parked_events;
mod producers;
mod reader;
mod replies;
mod slots;
mod subscriptions;
mod tables;
mod timers;
mod traces;
mod transaction;
mod transfer_rows;

use std::{
    collections::HashMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, OnceLock},
};

use parking_lot::{Mutex, RwLock};
use redb::{Durability, ReadableDatabase};
use stead_model::{Address, Entry, EntryId, LogIndex, PartitionId, Term};

pub use dead_letters::StoredDeadLetter;
pub use effects::StoredEffect;
pub(crate) use error::StoreError;
pub use events::StoredEvent;
pub use export::{StoreExport, StoreRow};
pub(crate) use feed::PageBuilder;
pub use feed::{FeedEvent, FeedLimits, FeedPage};
pub use feed_filter::FeedFilter;
pub(crate) use import::remove_interrupted_imports;
pub use import::{ImportedStore, StoreImport};
pub use membership::AppliedMembership;
pub use outcomes::CausingCommand;
pub use producers::StoredProducer;
pub use reader::{EntityRecord, RecordedReply, StoreReader, StoredSnapshot};
#[cfg(feature = "simulation")]
pub use replies::{GENERATED_REPLIES_RETAINED, SKEWED_REPLY_RETENTION_MS};
pub use timers::StoredTimer;
pub use traces::{TracedEffect, TracedOutcome};

use self::{
    database::OpenDatabase,
    error::panic_message,
    file::checksums_path,
    transaction::{ApplyTransaction, CachedEntity},
};
use crate::{
    JournalError,
    disk::Disk,
    disk_space::DiskSpace,
    format::{Kind, store::StateRow, unseal},
    options::Identity,
};

/// The maximum number of entities that are cached between transactions.
const CACHED_ENTITIES_MAX: usize = 16_384;

#[derive(Debug, Clone)]
pub(crate) struct StoreOptions {
    pub(crate) cache_bytes: usize,
    pub(crate) verify_all: bool,
    pub(crate) disk_space: Arc<DiskSpace>,
}

/// A partition's store.
pub(crate) struct Store {
    pub(crate) partition: PartitionId,
    disk: Arc<dyn Disk>,
    path: String,
    described: String,
    identity: Identity,
    options: StoreOptions,
    database: RwLock<Option<Arc<OpenDatabase>>>,
    failure: Mutex<Option<JournalError>>,
    /// The first error of the file. redb reports it with less detail.
    file_error: Arc<OnceLock<JournalError>>,
    /// Held during transactions and checkpoints, which may take long.
    writer: Mutex<WriteState>,
    /// Never held during I/O, because the thread of all Raft groups reads it.
    progress: Mutex<Progress>,
}

/// The state that only transactions need.
#[derive(Default)]
struct WriteState {
    state: Option<StateRow>,
    cached_entities: HashMap<Address, CachedEntity>,
}

impl WriteState {
    /// The state of a database that was just opened.
    fn new(state: StateRow) -> Self {
        Self { state: Some(state), cached_entities: HashMap::new() }
    }
}

/// How far the store is. Only the holder of the writer's lock changes it.
#[derive(Default)]
struct Progress {
    /// The last applied entry.
    applied: EntryId,
    /// The last entry that is durable.
    durable: EntryId,
    membership: Option<AppliedMembership>,
    bytes_since_checkpoint: u64,
}

impl Progress {
    /// The progress of a database that was just opened.
    fn load(open: &OpenDatabase, state: &StateRow) -> Result<Self, StoreError> {
        let applied = last_applied(state);
        Ok(Self {
            applied,
            durable: applied,
            membership: AppliedMembership::read(&open.database().begin_read()?)?,
            bytes_since_checkpoint: 0,
        })
    }
}

/// The directory of the stores.
pub(crate) fn directory() -> &'static str {
    "partitions"
}

fn path_of(partition: PartitionId) -> String {
    format!("partitions/{:04}.redb", partition.get())
}

fn decode_state(sealed: &[u8]) -> Result<StateRow, StoreError> {
    unseal(Kind::StoreState, &[], sealed).map_err(StoreError::decode("state", "()"))
}

fn last_applied(state: &StateRow) -> EntryId {
    EntryId { term: Term(state.term), index: LogIndex(state.index) }
}

impl Store {
    /// Opens a store at its last checkpoint, or creates it.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        partition: PartitionId,
        identity: Identity,
        options: StoreOptions,
    ) -> Result<Self, JournalError> {
        let path = path_of(partition);
        let described = disk.describe(&path);
        let store = Self {
            partition,
            disk,
            path,
            described,
            identity,
            options,
            database: RwLock::new(None),
            failure: Mutex::new(None),
            file_error: Arc::default(),
            writer: Mutex::default(),
            progress: Mutex::default(),
        };
        let (open, state) = store.run(|| store.open_file())?;
        *store.progress.lock() = store.run(|| Progress::load(&open, &state))?;
        *store.writer.lock() = WriteState::new(state);
        *store.database.write() = Some(Arc::new(open));
        Ok(store)
    }

    /// Replaces this store by the imported one, whose last applied entry must be `expected`.
    pub(crate) fn replace(&self, expected: EntryId) -> Result<(), JournalError> {
        let mut writer = self.writer.lock();
        if let Some(failure) = self.failure() {
            return Err(failure);
        }
        let (open, state) = self.run(|| {
            // Readers keep using the old file until the new one is open, or as long as they need
            // it.
            match self.disk.remove(&checksums_path(&self.path)) {
                Ok(()) => {}
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                Err(error) => return Err(error.into()),
            }
            self.disk.rename(&import::complete_path(self.partition), &self.path)?;
            self.disk.sync_dir(directory())?;
            self.open_file()
        })?;
        let applied = last_applied(&state);
        if applied != expected {
            let reason = format!("the store is at entry {applied}, and should be at {expected}");
            return self
                .run(|| Err(StoreError::Corrupted { location: "the table state".into(), reason }));
        }
        let progress = self.run(|| Progress::load(&open, &state))?;
        *writer = WriteState::new(state);
        *self.progress.lock() = progress;
        *self.database.write() = Some(Arc::new(open));
        Ok(())
    }

    /// The path of the file, for messages.
    pub(crate) fn described(&self) -> &str {
        &self.described
    }

    /// The last applied entry.
    pub(crate) fn applied(&self) -> EntryId {
        self.progress.lock().applied
    }

    /// The last entry that is durable in the store.
    pub(crate) fn durable(&self) -> EntryId {
        self.progress.lock().durable
    }

    /// The membership by the last applied entry that changed it.
    pub(crate) fn membership(&self) -> Option<AppliedMembership> {
        self.progress.lock().membership.clone()
    }

    /// The size of the file in bytes; 0 if it can't be read.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.disk.open(&self.path).and_then(|file| file.len()).unwrap_or(0)
    }

    /// The number of bytes written since the last checkpoint.
    pub(crate) fn bytes_since_checkpoint(&self) -> u64 {
        self.progress.lock().bytes_since_checkpoint
    }

    /// The error that ended the store's service, if any.
    pub(crate) fn failure(&self) -> Option<JournalError> {
        self.failure.lock().clone()
    }

    /// Applies entries in one transaction. Entries that were applied before are skipped.
    pub(crate) fn apply(&self, entries: &[Arc<Entry>]) -> Result<(), JournalError> {
        self.apply_locked(&mut self.writer.lock(), entries)
    }

    /// Applies entries like [`Self::apply`]. Returns `None` if a checkpoint is in progress.
    pub(crate) fn try_apply(&self, entries: &[Arc<Entry>]) -> Option<Result<(), JournalError>> {
        let mut writer = self.writer.try_lock()?;
        Some(self.apply_locked(&mut writer, entries))
    }

    fn apply_locked(
        &self,
        writer: &mut WriteState,
        entries: &[Arc<Entry>],
    ) -> Result<(), JournalError> {
        let open = self.open_database()?;
        let Some(state) = writer.state.clone() else { return Err(JournalError::Closed) };
        if writer.cached_entities.len() > CACHED_ENTITIES_MAX {
            writer.cached_entities.clear();
        }
        let mut cached_entities = std::mem::take(&mut writer.cached_entities);
        let applied = self.run(|| {
            let mut write = open.database().begin_write()?;
            write.set_durability(Durability::None)?;
            let mut transaction = ApplyTransaction::open(&write, state, &mut cached_entities)?;
            entries.iter().try_for_each(|entry| transaction.apply(entry))?;
            let applied = transaction.finish()?;
            write.commit()?;
            Ok(applied)
        });
        let (state, bytes, membership) = applied?;
        writer.cached_entities = cached_entities;
        let mut progress = self.progress.lock();
        progress.applied = last_applied(&state);
        progress.membership = membership.or(progress.membership.take());
        progress.bytes_since_checkpoint += bytes;
        drop(progress);
        writer.state = Some(state);
        Ok(())
    }

    /// Makes all applied entries durable.
    pub(crate) fn checkpoint(&self) -> Result<(), JournalError> {
        // No entry can be applied meanwhile, and the database can't be replaced.
        let _writer = self.writer.lock();
        let open = self.open_database()?;
        let applied = self.applied();
        if self.durable() == applied {
            return Ok(());
        }
        self.run(|| {
            // The commit would block until there is space, and new entries couldn't be applied.
            if !open.file.retry_allocation()? {
                return Err(StoreError::DiskFull);
            }
            let mut write = open.database().begin_write()?;
            write.set_durability(Durability::Immediate)?;
            write.set_quick_repair(true);
            write.commit()?;
            Ok(())
        })?;
        open.file.save_checksums();
        let mut progress = self.progress.lock();
        progress.durable = applied;
        progress.bytes_since_checkpoint = 0;
        Ok(())
    }

    /// Retries an allocation that found the disk full. Returns whether there is enough space now.
    pub(crate) fn retry_allocation(&self) -> Result<bool, JournalError> {
        let open = self.open_database()?;
        self.run(|| Ok(open.file.retry_allocation()?))
    }

    /// Closes the file. All later operations fail.
    pub(crate) fn close(&self) {
        *self.database.write() = None;
        let mut failure = self.failure.lock();
        if failure.is_none() {
            *failure = Some(JournalError::Closed);
        }
    }

    fn open_database(&self) -> Result<Arc<OpenDatabase>, JournalError> {
        if let Some(failure) = self.failure() {
            return Err(failure);
        }
        let database = self.database.read();
        database.clone().ok_or(JournalError::Closed)
    }

    /// Runs an operation on the database. An error or a panic ends the store's service for good;
    /// only a full disk is temporary.
    fn run<T>(&self, work: impl FnOnce() -> Result<T, StoreError>) -> Result<T, JournalError> {
        let error = match catch_unwind(AssertUnwindSafe(work)) {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(StoreError::DiskFull)) => {
                let error = self.options.disk_space.full_error();
                return Err(error.unwrap_or_else(|| self.convert_error(StoreError::DiskFull)));
            }
            Ok(Err(error)) => self.convert_error(error),
            Err(panic) => {
                let reason = format!("redb panicked: {}", panic_message(&*panic));
                JournalError::corrupted(&self.described, "a page", reason)
            }
        };
        let mut failure = self.failure.lock();
        if failure.is_none() {
            tracing::error!(%error, "a store has failed");
        }
        // Later errors may be consequences of the first.
        Err(failure.get_or_insert(error).clone())
    }

    fn convert_error(&self, error: StoreError) -> JournalError {
        match (self.file_error.get(), &error) {
            // The file's own error has more detail than redb's.
            (Some(file_error), StoreError::Redb(redb::Error::Io(_) | redb::Error::PreviousIo)) => {
                file_error.clone()
            }
            _ => error.into_journal_error(self.partition, &self.described),
        }
    }
}
