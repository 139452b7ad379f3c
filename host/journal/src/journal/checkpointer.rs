//! Checkpoints the stores, one at a time. Then deletes log segments that no partition needs, and
//! compacts those that only failed partitions need.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use stead_model::{LogIndex, PartitionId};

use crate::{
    JournalError,
    disk_space::DiskSpace,
    executor::{Runtime, Worker},
    log::Log,
    options::{JournalObserver, JournalOptions},
    store::Store,
};

/// How often the checkpointer looks for due checkpoints.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The poll interval while all applied entries are durable.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The number of full segments that the log should have at most. Stores that prevent this are
/// checkpointed at once. This limits how much log is read after a crash.
const SEGMENTS_TARGET: usize = 4;
/// How long the truncation of deleted segments may delay the next checkpoint.
const TRUNCATION_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs checkpoints until it is dropped.
pub(super) struct Checkpointer {
    stop: Arc<AtomicBool>,
    worker: Worker<CheckpointWorker>,
}

impl Checkpointer {
    pub(super) fn start(
        stores: Arc<[Arc<Store>]>,
        log: Arc<Log>,
        observer: Arc<dyn JournalObserver>,
        disk_space: Arc<DiskSpace>,
        options: &JournalOptions,
        runtime: &Runtime,
    ) -> std::io::Result<Self> {
        let interval = Duration::from_millis(options.checkpoint_interval_ms);
        // Spread evenly, so that the stores aren't all checkpointed at once.
        let share = |nth: u32| f64::from(nth) / stores.len().max(1) as f64;
        let due = (1..).zip(stores.iter()).map(|(nth, _)| interval.mul_f64(share(nth))).collect();
        let durable = stores.iter().map(|store| (store.partition, store.durable().index)).collect();
        let stop = Arc::new(AtomicBool::new(false));
        let worker = CheckpointWorker {
            interval,
            bytes_max: options.checkpoint_bytes,
            stop: Arc::clone(&stop),
            stores,
            log,
            observer,
            disk_space,
            due,
            durable,
            log_cleanup_due: Duration::ZERO,
        };
        let worker = Worker::start(runtime, "stead-checkpoint", worker, CheckpointWorker::run)?;
        Ok(Self { stop, worker })
    }

    /// Runs due checkpoints, if a simulation runs the checkpointer. `now` is the time since the
    /// journal was opened.
    #[cfg(feature = "simulation")]
    pub(super) fn step(&self, now: Duration) {
        self.worker.step(|worker| worker.run_due(|| now));
    }
}

impl Drop for Checkpointer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        self.worker.join();
    }
}

/// All times are durations since the journal was opened.
struct CheckpointWorker {
    interval: Duration,
    bytes_max: u64,
    stop: Arc<AtomicBool>,
    stores: Arc<[Arc<Store>]>,
    log: Arc<Log>,
    observer: Arc<dyn JournalObserver>,
    disk_space: Arc<DiskSpace>,
    /// When the next checkpoint of each store is due.
    due: Vec<Duration>,
    /// The last durable entry of each store.
    durable: BTreeMap<PartitionId, LogIndex>,
    /// When segments may be deleted or compacted again after an error.
    log_cleanup_due: Duration,
}

impl CheckpointWorker {
    fn run(&mut self) {
        let opened = Instant::now();
        while !self.is_stopped() {
            let is_idle = self.stores.iter().all(|store| store.durable() == store.applied());
            std::thread::park_timeout(if is_idle { IDLE_POLL_INTERVAL } else { POLL_INTERVAL });
            self.run_due(|| opened.elapsed());
        }
    }

    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }

    fn run_due(&mut self, now: impl Fn() -> Duration) {
        if self.disk_space.full_error().is_some() {
            retry_allocations(&self.stores);
        }
        let surplus = self.log.last_indexes_beyond(SEGMENTS_TARGET);
        for (nth, store) in Arc::clone(&self.stores).iter().enumerate() {
            if self.is_stopped() {
                return;
            }
            let Some(due) = self.due.get_mut(nth) else { continue };
            let durable = self.durable.get(&store.partition).copied().unwrap_or_default();
            let retains_log = surplus.get(&store.partition).is_some_and(|last| durable < *last);
            let is_due =
                now() >= *due || retains_log || store.bytes_since_checkpoint() >= self.bytes_max;
            if is_due && store.failure().is_none() {
                *due = now() + self.interval;
                self.checkpoint(store);
            }
        }
        if now() >= self.log_cleanup_due
            && let Err(error) = self.clean_up_log()
        {
            tracing::error!(%error, "deleting or compacting log segments failed");
            self.log_cleanup_due = now() + self.interval;
        }
    }

    fn clean_up_log(&self) -> Result<(), JournalError> {
        self.log.delete_segments(&self.durable, TRUNCATION_TIMEOUT)?;
        match self.log.compact(&self.durable, SEGMENTS_TARGET, &|| self.is_stopped()) {
            Err(JournalError::Closed) => Ok(()),
            compacted => compacted,
        }
    }

    fn checkpoint(&mut self, store: &Store) {
        let before = store.durable();
        match store.checkpoint() {
            Ok(()) if store.durable() == before => {}
            Ok(()) => self.observer.checkpointed(store.partition, store.durable()),
            Err(error) if error.is_disk_full() => {
                tracing::warn!(%error, "a checkpoint is delayed until the disk has space");
            }
            Err(error) => {
                tracing::error!(%error, "a checkpoint failed");
                self.log.fail_partition(store.partition, error);
            }
        }
        self.durable.insert(store.partition, store.durable().index);
    }
}

/// Retries the allocations of stores that lack disk space.
fn retry_allocations(stores: &[Arc<Store>]) {
    for store in stores {
        if store.failure().is_none()
            && let Err(error) = store.retry_allocation()
        {
            tracing::error!(%error, "a store can't allocate disk space");
        }
    }
}
