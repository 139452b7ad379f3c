//! The journal as a whole: opening, status, closing, and access to its logs and stores.

mod applier;
mod checkpointer;
mod identity;
mod log_feed;
mod partition_log;
mod recovery;
mod replay;
#[cfg(feature = "simulation")]
mod simulation;

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use stead_model::{LogIndex, NodeId, PartitionId};

pub use self::partition_log::{LogState, PartitionLog};
use self::{
    applier::Applier,
    checkpointer::Checkpointer,
    recovery::{Recovery, recover},
};
use crate::{
    JournalError,
    disk::{Disk, DiskLock},
    disk_space::DiskSpace,
    executor::{Runtime, StepResult},
    log::{ApplyQueue, Log},
    options::{Identity, JournalObserver, JournalOptions, PlantedBug},
    store::{Store, StoreImport, StoreReader},
};

/// The node's journal. Clones share the same journal.
#[derive(Clone)]
pub struct Journal(Arc<Inner>);

struct Inner {
    log: Arc<Log>,
    applier: Arc<Applier>,
    checkpointer: Mutex<Option<Checkpointer>>,
    stores: Arc<[Arc<Store>]>,
    observer: Arc<dyn JournalObserver>,
    identity: Identity,
    segment_bytes: u64,
    unwritten_bytes_max: usize,
    imports_message_replies: bool,
    disk: Arc<dyn Disk>,
    disk_space: Arc<DiskSpace>,
    runtime: Runtime,
    lock: Mutex<Option<Box<dyn DiskLock>>>,
}

/// What opening the journal took.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Log segments read.
    pub segments: u64,
    /// Entries read from the log.
    pub entries_read: u64,
    /// Entries applied, because the stores lacked them.
    pub entries_applied: u64,
    /// The duration, in milliseconds.
    pub duration_ms: u64,
    /// Whether the journal is new.
    pub created: bool,
}

/// The journal's status.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JournalStatus {
    /// The size of all files, in bytes.
    pub bytes: u64,
    /// Groups of entries written since the journal was opened, with one fsync each.
    pub log_commits: u64,
    /// The number of log segments.
    pub log_segments: usize,
    /// Committed entries that aren't applied yet.
    pub unapplied: usize,
    /// Whether the log or a store has failed. A full disk doesn't count.
    pub has_failed: bool,
    /// Error messages for operators; empty if the journal is healthy.
    pub problems: Vec<String>,
}

impl Journal {
    /// Opens a journal, or creates it, and replays committed entries that its stores lack. Blocks
    /// until that is done. Then `observer` is notified of progress.
    ///
    /// # Errors
    /// If another process has the journal open, if it belongs to another node or has another
    /// partition count, or if its data is corrupted. Contradicting entries of one partition are no
    /// error: that partition has [failed](Self::failure), and the others work.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: JournalOptions,
        observer: Arc<dyn JournalObserver>,
    ) -> Result<(Self, RecoveryReport), JournalError> {
        Self::open_in(disk, options, observer, Runtime::default())
    }

    fn open_in(
        disk: Arc<dyn Disk>,
        options: JournalOptions,
        observer: Arc<dyn JournalObserver>,
        runtime: Runtime,
    ) -> Result<(Self, RecoveryReport), JournalError> {
        let disk_space = Arc::new(DiskSpace::default());
        let Recovery { identity, lock, stores, recovered, failed, report } =
            recover(&disk, &options, &disk_space, &runtime)?;
        let applier =
            Applier::start(Arc::clone(&stores), Arc::clone(&observer), &options, &runtime)
                .map_err(|error| thread_failed(&error))?;
        let apply_queue: Arc<dyn ApplyQueue> = Arc::clone(&applier) as _;
        let log = Log::start(
            Arc::clone(&disk),
            identity.clone(),
            &options,
            Arc::clone(&disk_space),
            recovered,
            apply_queue,
            runtime.clone(),
        )
        .map_err(|error| thread_failed(&error))?;
        let log = Arc::new(log);
        for (partition, error) in failed {
            log.fail_partition(partition, error);
        }
        applier.connect(&log);
        let checkpointer = Checkpointer::start(
            Arc::clone(&stores),
            Arc::clone(&log),
            Arc::clone(&observer),
            Arc::clone(&disk_space),
            &options,
            &runtime,
        )
        .map_err(|error| thread_failed(&error))?;
        let inner = Inner {
            log,
            applier,
            checkpointer: Mutex::new(Some(checkpointer)),
            stores,
            observer,
            identity,
            segment_bytes: options.segment_bytes,
            unwritten_bytes_max: options.unwritten_bytes_max,
            imports_message_replies: !options.has_bug(PlantedBug::MessageRepliesNotImported),
            disk,
            disk_space,
            runtime,
            lock: Mutex::new(Some(lock)),
        };
        Ok((Self(Arc::new(inner)), report))
    }

    /// The log of a partition.
    #[must_use]
    pub fn log(&self, partition: PartitionId) -> PartitionLog {
        PartitionLog::new(self.clone(), partition)
    }

    /// The error for new appends while the disk is full. Appends that were accepted before wait
    /// until there is space.
    #[must_use]
    pub fn disk_full_error(&self) -> Option<JournalError> {
        self.0.log.disk_full_error()
    }

    /// Whether a leader may propose more entries. If not, too many appends wait for the disk. Appends
    /// are accepted nevertheless, because a vote or a truncation can't wait.
    #[must_use]
    pub fn has_write_capacity(&self) -> bool {
        // After a failure, proposals must fail and not wait.
        self.0.log.unwritten_bytes() < self.0.unwritten_bytes_max || self.0.log.failure().is_some()
    }

    /// The size of the accepted appends that aren't durable yet, in bytes.
    #[cfg(feature = "simulation")]
    #[must_use]
    pub fn unwritten_bytes(&self) -> usize {
        self.0.log.unwritten_bytes()
    }

    /// Identifies the log's present write, by which callers can notice a disk that doesn't respond.
    /// `None` if there is nothing to write, or the disk is [full](Self::disk_full_error).
    #[must_use]
    pub fn pending_write(&self) -> Option<u64> {
        self.0.log.pending_group()
    }

    /// The error that ended a partition's service, if the log or the partition's store has failed.
    #[must_use]
    pub fn failure(&self, partition: PartitionId) -> Option<JournalError> {
        let store = self.0.stores.get(usize::from(partition.get()));
        self.0.log.failure().or_else(|| store.and_then(|store| store.failure()))
    }

    /// Applies a partition's entries up to an index as soon as they are committed and durable,
    /// without the usual delay for batching.
    pub fn apply_without_delay(&self, partition: PartitionId, through: LogIndex) {
        self.0.applier.apply_without_delay(partition, through);
    }

    /// A reader of a partition's store.
    #[must_use]
    pub fn reader(&self, partition: PartitionId) -> StoreReader {
        let store = self.0.stores.get(usize::from(partition.get()));
        StoreReader(Arc::clone(store.expect("the partition exists")))
    }

    /// Whether a simulation runs the journal, which then has no threads.
    #[must_use]
    pub fn is_simulated(&self) -> bool {
        self.0.runtime.is_simulated()
    }

    /// A random number. It is deterministic under simulation.
    ///
    /// # Errors
    /// If the system's random source fails.
    pub fn random_u64(&self) -> Result<u64, JournalError> {
        let mut bytes = [0; 8];
        let filled = self.0.runtime.fill_random(&mut bytes);
        filled.map_err(|error| {
            JournalError::io("generate a random number for", "the journal", &error)
        })?;
        Ok(u64::from_le_bytes(bytes))
    }

    /// Writes and applies everything that is queued, if a simulation runs the journal.
    fn run_pending(&self) {
        if self.is_simulated() {
            self.0.log.write_all();
            while self.0.applier.step() == StepResult::Done {}
        }
    }

    /// The id of the node that owns the journal.
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        NodeId(self.0.identity.node)
    }

    /// Starts an import of a partition's store from another node. There can be one import for a
    /// partition at a time.
    ///
    /// # Errors
    /// If the disk is full or fails.
    pub fn import_store(&self, partition: PartitionId) -> Result<StoreImport, JournalError> {
        let inner = &self.0;
        let (disk, disk_space) = (Arc::clone(&inner.disk), Arc::clone(&inner.disk_space));
        let identity = inner.identity.clone();
        StoreImport::start(disk, partition, identity, disk_space, inner.imports_message_replies)
    }

    /// See [`PartitionLog::deletion_targets`].
    fn deletion_targets(&self, bytes_max: u64) -> BTreeMap<PartitionId, LogIndex> {
        let segments = bytes_max / self.0.segment_bytes.max(1);
        self.0.log.last_indexes_beyond(usize::try_from(segments).unwrap_or(usize::MAX))
    }

    /// The journal's status.
    #[must_use]
    pub fn status(&self) -> JournalStatus {
        let log = self.0.log.status();
        JournalStatus {
            bytes: self.bytes(),
            log_commits: log.groups_written,
            log_segments: log.segments,
            unapplied: self.0.applier.backlog(),
            has_failed: log.failure.is_some()
                || self.0.stores.iter().any(|store| store.failure().is_some()),
            problems: self.problems(),
        }
    }

    /// The number of writes to the log, each with one fsync.
    #[must_use]
    pub fn log_commits(&self) -> u64 {
        self.0.log.status().groups_written
    }

    /// Error messages for operators, like [`JournalStatus::problems`], without reading the disk.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let log = self.0.log.status();
        let stores = self.0.stores.iter().filter_map(|store| store.failure());
        let problems = log.failure.into_iter().chain(log.full).chain(stores);
        let mut problems: Vec<String> = problems.map(|problem| problem.to_string()).collect();
        problems.dedup();
        problems
    }

    fn bytes(&self) -> u64 {
        let disk = &self.0.disk;
        let directories = [crate::log::directory(), crate::store::directory()];
        let lengths = directories.iter().flat_map(|directory| {
            let names = disk.list(directory).unwrap_or_default();
            names.into_iter().filter_map(move |name| {
                disk.open(&format!("{directory}/{name}")).and_then(|file| file.len()).ok()
            })
        });
        lengths.sum()
    }

    /// Writes all accepted appends, checkpoints all stores and closes the files, so that the next
    /// opening has nothing to replay. Dropping the last clone without closing only ends the
    /// threads; the next opening then replays the log.
    ///
    /// # Errors
    /// The first failed checkpoint's. Entries that the store lacks are in the log.
    pub fn close(&self) -> Result<(), JournalError> {
        self.run_pending();
        self.0.stop();
        let mut result = Ok(());
        let mut durable = BTreeMap::new();
        for store in &*self.0.stores {
            result = match store.failure() {
                // Closed already.
                Some(JournalError::Closed) => continue,
                Some(failure) => result.and(Err(failure)),
                None => result.and(store.checkpoint()),
            };
            durable.insert(store.partition, store.durable().index);
        }
        if result.is_ok() && !durable.is_empty() {
            result = self.0.log.delete_segments(&durable, std::time::Duration::ZERO);
        }
        self.0.close_files();
        result
    }
}

impl Inner {
    /// Ends the threads: the log's writer before the applier, which needs its last entries.
    fn stop(&self) {
        self.disk_space.close();
        self.log.close();
        self.applier.close();
        let mut checkpointer = self.checkpointer.lock();
        drop(checkpointer.take());
    }

    fn close_files(&self) {
        for store in &*self.stores {
            store.close();
        }
        self.lock.lock().take();
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.stop();
        self.close_files();
    }
}

fn thread_failed(error: &std::io::Error) -> JournalError {
    JournalError::io_fatal("start a thread for", "the journal", error)
}
