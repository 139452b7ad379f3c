//! Applies committed entries to the stores, in batches.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, OnceLock, Weak},
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex};
use stead_model::{Entry, LogIndex, PartitionId};

use crate::{
    executor::{BackgroundTask, Runtime, StepResult, Worker},
    log::{ApplyQueue, Log, memory_bytes},
    options::{JournalObserver, JournalOptions},
    store::Store,
};

/// The maximum number of queued entries. The log stops writing while more are queued.
const BACKLOG_MAX: usize = 32_768;
/// The maximum size of queued entries, in bytes.
const BACKLOG_BYTES_MAX: usize = 64 << 20;
/// The delay before entries are retried, if a checkpoint of their store is in progress.
const RETRY_DELAY: Duration = Duration::from_millis(5);
/// The maximum delay before entries are applied that subscriptions wait for. It lets them share a transaction.
const SUBSCRIBED_DELAY: Duration = Duration::from_millis(20);
/// The maximum number of entries in one transaction.
const TRANSACTION_ENTRIES_MAX: usize = 4_096;

#[derive(Default)]
struct Queue {
    entries: VecDeque<Arc<Entry>>,
    bytes: usize,
    /// When the first entry was queued.
    since: Option<Instant>,
    /// Partitions that a caller waits for, and the index up to which their entries are applied
    /// without delay.
    urgent: BTreeMap<PartitionId, LogIndex>,
    /// Partitions whose entries become urgent at `subscription_deadline`.
    subscribed: BTreeMap<PartitionId, LogIndex>,
    subscription_deadline: Option<Instant>,
    closing: bool,
}

impl Queue {
    /// Whether the batch is applied before its delay is over.
    fn is_batch_full(&self) -> bool {
        self.closing
            || self.entries.len() >= TRANSACTION_ENTRIES_MAX
            || self.bytes >= BACKLOG_BYTES_MAX / 4
    }

    fn push(&mut self, entries: Vec<Arc<Entry>>) {
        self.since.get_or_insert_with(Instant::now);
        self.bytes += entries.iter().map(|entry| memory_bytes(entry)).sum::<usize>();
        self.entries.extend(entries);
    }

    fn take_all(&mut self) -> Vec<Arc<Entry>> {
        self.bytes = 0;
        self.since = None;
        let taken: Vec<_> = std::mem::take(&mut self.entries).into();
        self.remove_satisfied(&taken);
        taken
    }

    /// Takes only the entries of urgent partitions.
    fn take_urgent(&mut self) -> Vec<Arc<Entry>> {
        if self.urgent.is_empty() {
            return Vec::new();
        }
        let (taken, left): (Vec<_>, Vec<_>) = std::mem::take(&mut self.entries)
            .into_iter()
            .partition(|entry| self.urgent.contains_key(&entry.partition));
        self.entries = left.into();
        self.bytes -= taken.iter().map(|entry| memory_bytes(entry)).sum::<usize>();
        if self.entries.is_empty() {
            self.since = None;
        }
        self.remove_satisfied(&taken);
        taken
    }

    /// Makes the entries urgent that subscriptions wait for.
    fn make_subscribed_urgent(&mut self) {
        self.subscription_deadline = None;
        for (partition, through) in std::mem::take(&mut self.subscribed) {
            self.add_urgent(partition, through);
        }
    }

    fn add_urgent(&mut self, partition: PartitionId, through: LogIndex) {
        let urgent = self.urgent.entry(partition).or_default();
        *urgent = through.max(*urgent);
    }

    /// Puts entries back that were taken last. They are urgent now, because they have waited already.
    fn put_back(&mut self, entries: Vec<Arc<Entry>>) {
        self.since.get_or_insert_with(Instant::now);
        self.bytes += entries.iter().map(|entry| memory_bytes(entry)).sum::<usize>();
        for entry in entries.into_iter().rev() {
            self.add_urgent(entry.partition, entry.index);
            self.entries.push_front(entry);
        }
    }

    /// Ends the urgency of partitions whose last urgent entry was taken.
    fn remove_satisfied(&mut self, taken: &[Arc<Entry>]) {
        for entry in taken {
            if self.urgent.get(&entry.partition).is_some_and(|through| entry.index >= *through) {
                self.urgent.remove(&entry.partition);
            }
        }
    }

    fn is_full(&self) -> bool {
        self.entries.len() > BACKLOG_MAX || self.bytes > BACKLOG_BYTES_MAX
    }
}

/// The queue of committed entries, and the worker that applies them.
pub(super) struct Applier {
    queue: Mutex<Queue>,
    metadata: PartitionId,
    wake: Condvar,
    has_capacity: Condvar,
    /// Weak, because the log holds the applier.
    log: OnceLock<Weak<Log>>,
    runtime: Runtime,
    /// Set once, right after the applier is created.
    worker: OnceLock<Worker<ApplyWorker>>,
}

impl Applier {
    pub(super) fn start(
        stores: Arc<[Arc<Store>]>,
        observer: Arc<dyn JournalObserver>,
        options: &JournalOptions,
        runtime: &Runtime,
    ) -> std::io::Result<Arc<Self>> {
        let applier = Arc::new(Self {
            queue: Mutex::default(),
            metadata: options.partitions.metadata(),
            wake: Condvar::new(),
            has_capacity: Condvar::new(),
            log: OnceLock::new(),
            runtime: runtime.clone(),
            worker: OnceLock::new(),
        });
        let delay = Duration::from_millis(options.apply_delay_ms);
        let worker = ApplyWorker { stores, observer, delay };
        let worker = Worker::start(runtime, "stead-apply", worker, {
            let applier = Arc::clone(&applier);
            move |worker| worker.run(&applier)
        })?;
        let _ = applier.worker.set(worker);
        Ok(applier)
    }

    /// Connects the log, which is notified of applied entries and failed stores.
    pub(super) fn connect(&self, log: &Arc<Log>) {
        // Set once, right after the start.
        let _ = self.log.set(Arc::downgrade(log));
    }

    fn log(&self) -> Option<Arc<Log>> {
        self.log.get().and_then(Weak::upgrade)
    }

    /// Applies a partition's entries up to an index as soon as they are durable and committed.
    pub(super) fn apply_without_delay(&self, partition: PartitionId, through: LogIndex) {
        self.queue.lock().add_urgent(partition, through);
        self.wake.notify_one();
        self.runtime.schedule(BackgroundTask::Apply);
    }

    /// Applies a partition's entries up to an index within some milliseconds, for subscriptions that wait for them.
    pub(super) fn apply_for_subscriptions(&self, partition: PartitionId, through: LogIndex) {
        let is_first = {
            let mut queue = self.queue.lock();
            let subscribed = queue.subscribed.entry(partition).or_default();
            *subscribed = through.max(*subscribed);
            let is_first = queue.subscription_deadline.is_none();
            queue.subscription_deadline.get_or_insert_with(|| Instant::now() + SUBSCRIBED_DELAY);
            is_first
        };
        if is_first {
            self.wake.notify_one();
            self.runtime.schedule(BackgroundTask::Apply);
        }
    }

    /// Applies one batch, if a simulation runs the applier.
    pub(super) fn step(&self) -> StepResult {
        let step = |worker: &mut ApplyWorker| {
            let (entries, has_more) = {
                let mut queue = self.queue.lock();
                queue.make_subscribed_urgent();
                let urgent = queue.take_urgent();
                let entries = if urgent.is_empty() { queue.take_all() } else { urgent };
                (entries, !queue.entries.is_empty())
            };
            if has_more {
                self.runtime.schedule(BackgroundTask::Apply);
            }
            if entries.is_empty() {
                return StepResult::Idle;
            }
            worker.apply_all(self, entries);
            StepResult::Done
        };
        self.worker.get().and_then(|worker| worker.step(step)).unwrap_or(StepResult::Idle)
    }

    pub(super) fn backlog(&self) -> usize {
        self.queue.lock().entries.len()
    }

    /// Applies all queued entries and ends the thread.
    pub(super) fn close(&self) {
        self.queue.lock().closing = true;
        self.wake.notify_one();
        self.has_capacity.notify_all();
        if let Some(worker) = self.worker.get() {
            worker.join();
        }
    }

    /// Waits for the next batch: urgent entries at once, those that subscriptions wait for after
    /// [`SUBSCRIBED_DELAY`], and the others after `delay`. Returns `None` when the applier is closed.
    fn wait_for_batch(&self, delay: Duration) -> Option<Vec<Arc<Entry>>> {
        let mut queue = self.queue.lock();
        let entries = loop {
            let Some(since) = queue.since else {
                if queue.closing {
                    return None;
                }
                self.wake.wait(&mut queue);
                continue;
            };
            let now = Instant::now();
            if queue.subscription_deadline.is_some_and(|at| at <= now) {
                queue.make_subscribed_urgent();
            }
            let waited = now.saturating_duration_since(since);
            // Urgent entries come first, but can't delay the others for ever.
            if queue.is_batch_full() || waited >= delay * 2 {
                break queue.take_all();
            }
            let urgent = queue.take_urgent();
            if !urgent.is_empty() {
                break urgent;
            }
            if waited >= delay {
                break queue.take_all();
            }
            let subscribed =
                queue.subscription_deadline.map(|at| at.saturating_duration_since(now));
            let left = (delay - waited).min(subscribed.unwrap_or(delay));
            self.wake.wait_for(&mut queue, left);
        };
        Some(entries)
    }
}

impl ApplyQueue for Applier {
    fn push(&self, entries: Vec<Arc<Entry>>) {
        let mut queue = self.queue.lock();
        // Metadata takes effect without delay, and there is little of it.
        if let Some(last) = entries.iter().rfind(|entry| entry.partition == self.metadata) {
            queue.urgent.insert(self.metadata, last.index);
        }
        // The thread sleeps until the first entry's delay is over. Waking it for every entry
        // would slow down the log.
        let is_first = queue.entries.is_empty();
        let is_urgent = entries.iter().any(|entry| queue.urgent.contains_key(&entry.partition));
        queue.push(entries);
        let wakes = is_first || is_urgent || queue.is_batch_full();
        drop(queue);
        if wakes {
            self.wake.notify_one();
            self.runtime.schedule(BackgroundTask::Apply);
        }
    }

    fn has_capacity(&self) -> bool {
        !self.queue.lock().is_full()
    }

    fn wait_for_capacity(&self) {
        let mut queue = self.queue.lock();
        while queue.is_full() && !queue.closing {
            self.wake.notify_one();
            self.has_capacity.wait(&mut queue);
        }
    }
}

struct ApplyWorker {
    stores: Arc<[Arc<Store>]>,
    observer: Arc<dyn JournalObserver>,
    delay: Duration,
}

impl ApplyWorker {
    fn run(&self, applier: &Applier) {
        while let Some(entries) = applier.wait_for_batch(self.delay) {
            let has_applied = self.apply_all(applier, entries);
            // Not earlier, because blocked entries return to the queue.
            applier.has_capacity.notify_all();
            if !has_applied {
                std::thread::sleep(RETRY_DELAY);
            }
        }
    }

    /// Applies a batch. Entries whose store has a checkpoint in progress are put back, so that they
    /// don't delay the others. Returns false if these were all.
    fn apply_all(&self, applier: &Applier, entries: Vec<Arc<Entry>>) -> bool {
        let mut by_partition: BTreeMap<PartitionId, Vec<Arc<Entry>>> = BTreeMap::new();
        for entry in entries {
            by_partition.entry(entry.partition).or_default().push(entry);
        }
        let mut has_applied = false;
        let mut blocked = Vec::new();
        for (partition, entries) in by_partition {
            let count = self.apply(applier, partition, &entries);
            has_applied |= count > 0;
            blocked.extend(entries.into_iter().skip(count));
        }
        if !blocked.is_empty() {
            applier.queue.lock().put_back(blocked);
        }
        has_applied
    }

    /// Applies entries of one partition, until a checkpoint of the store is in progress. Returns how
    /// many entries were handled.
    fn apply(&self, applier: &Applier, partition: PartitionId, entries: &[Arc<Entry>]) -> usize {
        let Some(store) = self.stores.get(usize::from(partition.get())) else {
            return entries.len();
        };
        let mut count = 0;
        for batch in entries.chunks(TRANSACTION_ENTRIES_MAX) {
            let Some(applied) = store.try_apply(batch) else { return count };
            count += batch.len();
            match applied {
                Ok(()) => {
                    let through = store.applied().index;
                    if let Some(log) = applier.log() {
                        log.applied(partition, through);
                    }
                    self.observer.applied(partition, through);
                }
                Err(error) => {
                    // The entries stay in the log, and are applied when the store is reopened.
                    if let Some(log) = applier.log() {
                        log.fail_partition(partition, error);
                    }
                    return entries.len();
                }
            }
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use stead_model::{Term, TimestampMs};

    use super::*;

    fn entry(partition: u16, index: u64) -> Arc<Entry> {
        Arc::new(Entry {
            partition: PartitionId(partition),
            term: Term(1),
            index: LogIndex(index),
            appended_at: TimestampMs(0),
            items: vec![],
        })
    }

    fn indexes(entries: &[Arc<Entry>]) -> Vec<(u16, u64)> {
        entries.iter().map(|entry| (entry.partition.get(), entry.index.get())).collect()
    }

    #[test]
    fn urgent_partition_is_taken_alone_until_satisfied() {
        let mut queue = Queue::default();
        queue.push(vec![entry(1, 1), entry(2, 7), entry(1, 2), entry(3, 4)]);
        assert!(queue.take_urgent().is_empty(), "no partition is urgent");
        queue.urgent.insert(PartitionId(1), LogIndex(3));
        queue.urgent.insert(PartitionId(9), LogIndex(1));
        assert_eq!(indexes(&queue.take_urgent()), [(1, 1), (1, 2)]);
        assert!(queue.take_urgent().is_empty(), "entry 3 is not queued yet");
        queue.push(vec![entry(2, 8), entry(1, 3), entry(1, 4)]);
        assert_eq!(indexes(&queue.take_urgent()), [(1, 3), (1, 4)]);
        queue.push(vec![entry(1, 5)]);
        assert!(queue.take_urgent().is_empty(), "the partition is not urgent any more");
        assert!(queue.since.is_some());
        assert_eq!(indexes(&queue.take_all()), [(2, 7), (3, 4), (2, 8), (1, 5)]);
        assert_eq!((queue.bytes, queue.since), (0, None));
        // A normal batch with earlier entries doesn't end the urgency.
        queue.urgent.insert(PartitionId(1), LogIndex(8));
        queue.push(vec![entry(1, 6), entry(1, 7)]);
        assert_eq!(indexes(&queue.take_all()), [(1, 6), (1, 7)]);
        queue.push(vec![entry(2, 9), entry(1, 8)]);
        assert_eq!(indexes(&queue.take_urgent()), [(1, 8)]);
    }

    #[test]
    fn blocked_entries_stay_in_front_and_are_urgent() {
        let mut queue = Queue::default();
        queue.push(vec![entry(1, 1), entry(1, 2), entry(2, 7)]);
        let taken = queue.take_all();
        queue.push(vec![entry(1, 3), entry(2, 8)]);
        queue.put_back(taken.into_iter().take(2).collect());
        assert_eq!(indexes(&queue.take_urgent()), [(1, 1), (1, 2), (1, 3)]);
        assert_eq!(indexes(&queue.take_all()), [(2, 8)]);
        assert_eq!(queue.bytes, 0);
    }
}
