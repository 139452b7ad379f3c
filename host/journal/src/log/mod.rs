//! The node's log. It consists of segment files; a segment consists of *groups*, and each group
//! is made durable by one fsync.
//!
//! **Why a file format of its own, not redb.** The budget for one waiting client is 1.25 fsyncs.
//! A redb commit writes the changed leaf, its branch, the allocator's state and the header, in as
//! many places of the file. A group is one contiguous write into space that was allocated with
//! the segment, so the fsync has no metadata to write. The example `log_latency` measures both.
//!
//! **Torn writes and corruption.** A group is written only after the fsync of the group before it
//! has returned. So a crash can only cut off the last group of the last segment. An invalid group
//! that is followed by a valid group is corruption: it is reported, never truncated. When the log
//! becomes idle, a *marker* is written behind the last group. The marker proves that the group was
//! durable, so that later corruption of the group isn't taken for a torn write.
//!
//! **Durable and committed.** An entry is durable on this node when its group is synced. It is
//! committed when consensus says so. Only entries that are both are applied; until then an entry
//! can be truncated.
//!
//! **Deletion.** A segment is deleted when no partition needs it any more. If only failed partitions
//! need it, it is compacted; see [`compaction`].

mod carried_state;
mod compaction;
mod extents;
mod queue;
mod segment_reader;
mod segment_writer;
mod tail;
mod writer;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use parking_lot::{Mutex, RwLock};

pub(crate) use compaction::remove_interrupted_compaction;
pub(crate) use extents::{Extent, Extents, GroupLocation};
pub(crate) use queue::FullSegment;
pub use queue::WriteCallback;
pub(crate) use segment_reader::{SegmentReader, SegmentScan};
pub(crate) use segment_writer::{SegmentWriter, directory, first_record_of, path_of};
use stead_model::{EffectId, Entry, EntryId, Item, LogIndex, PartitionId};
pub(crate) use tail::Tail;
pub(crate) use writer::RecoveredLog;

use self::{
    queue::{Shared, WriteKind, WriteRequest},
    tail::ReadSource,
    writer::LogWriter,
};
use crate::{
    JournalError,
    disk::Disk,
    disk_space::DiskSpace,
    executor::{Runtime, StepResult, Worker},
    format::{record, segment::records_bytes},
    options::{Identity, JournalOptions, PlantedBug},
};

/// The maximum size of an encoded entry.
const RECORD_BYTES_MAX: usize = 256 << 20;

/// The queue of entries that are ready to be applied to the stores.
pub(crate) trait ApplyQueue: Send + Sync + 'static {
    /// Adds durable and committed entries, in order for each partition. Never blocks.
    fn push(&self, entries: Vec<Arc<Entry>>);

    /// Blocks while the queue is full.
    fn wait_for_capacity(&self);

    /// Whether the queue isn't full.
    fn has_capacity(&self) -> bool;
}

#[derive(Debug, Clone, Default)]
pub(crate) struct LogStatus {
    pub(crate) groups_written: u64,
    pub(crate) segments: usize,
    pub(crate) failure: Option<JournalError>,
    pub(crate) full: Option<JournalError>,
}

/// The node's log, open for appending.
pub(crate) struct Log {
    shared: Arc<Shared>,
    apply_queue: Arc<dyn ApplyQueue>,
    disk: Arc<dyn Disk>,
    /// How many bytes of applied entries each partition keeps in memory.
    cache_bytes: usize,
    acknowledges_before_sync: bool,
    /// Segments that a compacted one has replaced, and whose files aren't deleted yet.
    replaced_segments: Mutex<Vec<FullSegment>>,
    /// Locked for reading while entries are read from a segment. Deletion tests the lock to detect readers.
    segment_reads: RwLock<()>,
    writer: Worker<LogWriter>,
}

/// The approximate memory that an entry takes, in bytes.
pub(crate) fn memory_bytes(entry: &Entry) -> usize {
    let items = entry.items.iter().map(|item| match item {
        Item::Outcome(outcome) => {
            let events: usize = outcome.events.iter().map(|event| event.size() + 48).sum();
            let effects: usize = outcome.effects.iter().map(|effect| effect.body.len() + 64).sum();
            256 + events + effects + outcome.reply.len()
        }
        Item::Snapshot(snapshot) => 128 + snapshot.state.len(),
        Item::Membership(members) => 32 + members.len(),
        Item::CompletedEffects(effects) => 32 + effects.len() * size_of::<EffectId>(),
        Item::CompletedStream(..) | Item::DeletionMark | Item::DropMark => 32,
        Item::CancelledTimer(_, name) | Item::TimerDue { name, .. } => 64 + name.len(),
        Item::Rejection(item) => 256 + item.rejection.size(),
        Item::Producer(name, _) => 64 + name.as_str().len(),
        Item::DeferredResult { result, .. } => 192 + result.len(),
        Item::DeadLetter { reason, response, .. } => {
            128 + reason.len() + response.as_ref().map_or(0, |effect| effect.body.len())
        }
        Item::ResolvedDeadLetter { .. } => 32,
        Item::SubscribedEvents { messages, .. } => {
            64 + messages.iter().map(|message| 256 + message.effect.body.len()).sum::<usize>()
        }
    });
    64 + items.sum::<usize>()
}

impl Log {
    pub(crate) fn start(
        disk: Arc<dyn Disk>,
        identity: Identity,
        options: &JournalOptions,
        disk_space: Arc<DiskSpace>,
        recovered: RecoveredLog,
        apply_queue: Arc<dyn ApplyQueue>,
        runtime: Runtime,
    ) -> std::io::Result<Self> {
        let RecoveredLog { segment, next_record, tails, full_segments } = recovered;
        let shared = Arc::new(Shared::new(tails, full_segments, disk_space, runtime.clone()));
        let writer = LogWriter::new(
            Arc::clone(&disk),
            identity,
            options,
            (segment, next_record),
            Arc::clone(&shared),
            Arc::clone(&apply_queue),
        );
        let writer = Worker::start(&runtime, "stead-log", writer, LogWriter::run_catching_panics)?;
        let cache_bytes = options.log_cache_bytes / usize::from(options.partitions.get());
        let acknowledges_before_sync = options.has_bug(PlantedBug::DurableBeforeSync);
        Ok(Self {
            shared,
            apply_queue,
            disk,
            cache_bytes,
            acknowledges_before_sync,
            replaced_segments: Mutex::default(),
            segment_reads: RwLock::default(),
            writer,
        })
    }

    /// Appends consecutive entries to a partition's log. They can be read at once. `callback` is
    /// called when they are durable, or when it is known that they won't be. Never blocks; callers
    /// limit how many appends they have in flight. If an error is returned, nothing was appended.
    pub(crate) fn append(
        &self,
        partition: PartitionId,
        entries: &[Arc<Entry>],
        callback: WriteCallback,
    ) -> Result<(), JournalError> {
        let Some((first, last)) = entries.first().zip(entries.last()) else {
            callback.call(Ok(()));
            return Ok(());
        };
        // Encoded on the caller's thread, because the writer's thread is the bottleneck.
        let records: Vec<Vec<u8>> = entries.iter().map(|entry| record::entry(entry)).collect();
        for (record, entry) in records.iter().zip(entries) {
            if record.len() > RECORD_BYTES_MAX {
                let reason = format!(
                    "the entry has {} bytes, and {RECORD_BYTES_MAX} are allowed",
                    record.len()
                );
                return Err(JournalError::InconsistentEntry {
                    partition,
                    index: entry.index,
                    reason,
                });
            }
        }
        let kind = WriteKind::Entries(first.index, last.index);
        let (early, callback) = match self.acknowledges_before_sync {
            true => (callback, WriteCallback::none()),
            false => (WriteCallback::none(), callback),
        };
        self.enqueue(partition, first.index, kind, records, callback, |tail| tail.append(entries))?;
        early.call(Ok(()));
        Ok(())
    }

    /// Removes the entries after a given one from a partition's log.
    pub(crate) fn truncate_after(
        &self,
        partition: PartitionId,
        after: EntryId,
        callback: WriteCallback,
    ) -> Result<(), JournalError> {
        let records = vec![record::truncation(partition, after)];
        self.enqueue(partition, after.index, WriteKind::Truncation, records, callback, |tail| {
            tail.truncate_after(partition, after)
        })
    }

    /// Discards a partition's log and continues after the last entry of an imported store.
    pub(crate) fn reset_to(
        &self,
        partition: PartitionId,
        after: EntryId,
        callback: WriteCallback,
    ) -> Result<(), JournalError> {
        let records = vec![record::reset(partition, after)];
        self.enqueue(partition, after.index, WriteKind::Truncation, records, callback, |tail| {
            if after.index <= tail.committed {
                let reason = format!("entries up to {} are committed", tail.committed);
                return Err(JournalError::InconsistentEntry {
                    partition,
                    index: after.index,
                    reason,
                });
            }
            tail.reset_to(after);
            Ok(())
        })
    }

    /// Records a partition's vote.
    pub(crate) fn save_vote(
        &self,
        partition: PartitionId,
        vote: &Arc<[u8]>,
        callback: WriteCallback,
    ) -> Result<(), JournalError> {
        let records = vec![record::vote(partition, vote)];
        let kind = WriteKind::Vote(Arc::clone(vote));
        self.enqueue(partition, LogIndex(0), kind, records, callback, |tail| {
            tail.vote = Some(Arc::clone(vote));
            Ok(())
        })
    }

    fn enqueue(
        &self,
        partition: PartitionId,
        index: LogIndex,
        kind: WriteKind,
        records: Vec<Vec<u8>>,
        callback: WriteCallback,
        update_tail: impl FnOnce(&mut Tail) -> Result<(), JournalError>,
    ) -> Result<(), JournalError> {
        let shared = &self.shared;
        if let Some(failure) = &*shared.failure.lock() {
            return Err(failure.clone());
        }
        if let Some(failure) = shared.failed_partitions.lock().get(&partition) {
            return Err(failure.clone());
        }
        let Some(mut tail) = shared.tail(partition) else {
            // A record of an unknown partition would prevent the journal from being reopened.
            let reason = "the partition doesn't exist".into();
            return Err(JournalError::InconsistentEntry { partition, index, reason });
        };
        let mut queue = shared.queue.lock();
        if queue.closing {
            return Err(JournalError::Closed);
        }
        update_tail(&mut tail)?;
        shared.unwritten_bytes.fetch_add(records_bytes(&records), Ordering::Relaxed);
        queue.requests.push_back(WriteRequest {
            partition,
            records,
            kind,
            last_entry: tail.last,
            truncations: tail.truncations,
            callback,
        });
        drop(queue);
        drop(tail);
        shared.wake_writer();
        Ok(())
    }

    /// Marks a partition's entries up to an index as committed. Those that are durable are queued
    /// to be applied, the others as soon as they are durable.
    pub(crate) fn commit(&self, partition: PartitionId, through: LogIndex) {
        let Some(mut tail) = self.shared.tail(partition) else { return };
        if through <= tail.committed {
            return;
        }
        tail.committed = through;
        // The tail stays locked, so that entries are queued in order.
        let entries = tail.take_applicable();
        if !entries.is_empty() {
            self.apply_queue.push(entries);
        }
        self.shared.queue.lock().commits.insert(partition, through);
    }

    /// The size of all records that were accepted and aren't durable yet.
    pub(crate) fn unwritten_bytes(&self) -> usize {
        self.shared.unwritten_bytes.load(Ordering::Relaxed)
    }

    /// The number of the group that is written next or now. `None` if there is nothing to write, or
    /// the disk is full.
    pub(crate) fn pending_group(&self) -> Option<u64> {
        let is_pending = self.unwritten_bytes() > 0 && self.disk_full_error().is_none();
        is_pending.then(|| self.shared.groups_written.load(Ordering::Relaxed) + 1)
    }

    /// The error for new appends, if the log or a store found the disk full.
    pub(crate) fn disk_full_error(&self) -> Option<JournalError> {
        self.shared.full.lock().clone().or_else(|| self.shared.disk_space.full_error())
    }

    /// Reads a partition's in-memory state; `None` if the partition doesn't exist.
    pub(crate) fn with_tail<T>(
        &self,
        partition: PartitionId,
        at: impl FnOnce(&Tail) -> T,
    ) -> Option<T> {
        self.shared.tail(partition).map(|tail| at(&tail))
    }

    /// Reports that a partition's store has applied entries up to an index.
    pub(crate) fn applied(&self, partition: PartitionId, through: LogIndex) {
        if let Some(mut tail) = self.shared.tail(partition) {
            tail.applied(through, self.cache_bytes);
        }
    }

    /// Allows a partition's entries up to a given one to be deleted.
    pub(crate) fn release(&self, partition: PartitionId, through: EntryId) {
        if let Some(mut tail) = self.shared.tail(partition) {
            tail.release(through);
        }
    }

    /// Reads a partition's entries from an index up to another, which is excluded. Returns at least
    /// one entry if the log has the first, and stops at about `bytes_max`.
    pub(crate) fn read(
        &self,
        partition: PartitionId,
        from: LogIndex,
        until: LogIndex,
        bytes_max: usize,
    ) -> Result<Vec<Arc<Entry>>, JournalError> {
        let source = self.with_tail(partition, |tail| tail.locate(from, until, bytes_max));
        let extent = match source {
            Some(ReadSource::Memory(entries)) => return Ok(entries),
            Some(ReadSource::Segment(extent)) => extent,
            Some(ReadSource::Missing) | None => return Ok(Vec::new()),
        };
        let path = path_of(extent.group.segment);
        let _reading = self.segment_reads.read();
        let entries = self.open_segment(&path)?.extent(&extent, partition)?;
        let wanted = entries.into_iter().filter(|e| e.index >= from && e.index < until);
        Ok(wanted.map(Arc::new).collect())
    }

    /// Reads like [`Self::read`], but only from memory; `None` if the first entry isn't in memory.
    pub(crate) fn read_cached(
        &self,
        partition: PartitionId,
        from: LogIndex,
        until: LogIndex,
        bytes_max: usize,
    ) -> Option<Vec<Arc<Entry>>> {
        match self.with_tail(partition, |tail| tail.locate(from, until, bytes_max)) {
            Some(ReadSource::Memory(entries)) => Some(entries),
            Some(ReadSource::Segment(_) | ReadSource::Missing) | None => None,
        }
    }

    /// Refuses all further appends to a partition, because its store has failed.
    pub(crate) fn fail_partition(&self, partition: PartitionId, error: JournalError) {
        self.shared.failed_partitions.lock().entry(partition).or_insert(error);
    }

    /// The last index of each partition in the segments that exceed `segments_max`. Empty if there
    /// are none.
    pub(crate) fn last_indexes_beyond(
        &self,
        segments_max: usize,
    ) -> BTreeMap<PartitionId, LogIndex> {
        let full_segments = self.shared.full_segments.lock();
        let surplus = full_segments.len().checked_sub(segments_max + 1);
        let segment = surplus.and_then(|last| full_segments.get(last));
        let last_entries = segment.map(|segment| &segment.last_entries).into_iter().flatten();
        last_entries.map(|(partition, last)| (*partition, last.index)).collect()
    }

    /// Whether a partition accepts no more appends until the journal is reopened.
    fn has_failed(&self, partition: PartitionId) -> bool {
        self.shared.failed_partitions.lock().contains_key(&partition)
    }

    /// Deletes segments that no partition needs: the oldest, and those behind compacted ones.
    /// `durable` has the last durable entry of each store.
    /// The deleted files are truncated in steps until `truncation_timeout`, unless a segment is being read.
    /// Segments that a compaction has replaced are freed at once.
    pub(crate) fn delete_segments(
        &self,
        durable: &BTreeMap<PartitionId, LogIndex>,
        truncation_timeout: Duration,
    ) -> Result<(), JournalError> {
        let deadline = Instant::now() + truncation_timeout;
        // First, because they are only superfluous while the compacted segment exists.
        self.delete_replaced_segments()?;
        while let Some(segment) = self.unneeded_segment(durable) {
            for mut tail in self.shared.tails() {
                tail.remove_segments(segment.first_record..segment.next_record);
            }
            // The open file keeps its space after its removal.
            let file = self.disk.open(&segment.path);
            // Each deletion is synced before the next, so that segments disappear in order.
            self.remove_file(&segment)?;
            self.shared
                .full_segments
                .lock()
                .retain(|other| other.first_record != segment.first_record);
            // The lock need not be held: the file is removed, so no new reader can open it.
            let has_no_reader = self.segment_reads.try_write().is_some();
            if has_no_reader
                && let Err(error) = file.and_then(|file| file.truncate_gradually(deadline))
            {
                tracing::debug!(%error, "the space of a deleted log segment is freed at once");
            }
        }
        Ok(())
    }

    /// Deletes the segments that compacted ones have replaced.
    fn delete_replaced_segments(&self) -> Result<(), JournalError> {
        loop {
            let Some(segment) = self.replaced_segments.lock().last().cloned() else {
                return Ok(());
            };
            self.remove_file(&segment)?;
            self.replaced_segments.lock().pop();
        }
    }

    /// The first segment that can be deleted. Only compacted segments may have a gap behind them.
    fn unneeded_segment(&self, durable: &BTreeMap<PartitionId, LogIndex>) -> Option<FullSegment> {
        let (compacted, next) = {
            let full_segments = self.shared.full_segments.lock();
            let compacted = full_segments.iter().take_while(|segment| segment.is_compacted);
            let compacted: Vec<FullSegment> = compacted.cloned().collect();
            let next = full_segments.get(compacted.len()).cloned();
            (compacted, next)
        };
        let mut before = None;
        for segment in compacted.iter().chain(&next) {
            if self.needed_by(segment, before, durable).next().is_none() {
                return Some(segment.clone());
            }
            before = Some(segment);
        }
        None
    }

    /// The partitions that need a segment or an older one. A partition without new entries since
    /// the previous compacted segment doesn't.
    fn needed_by<'a>(
        &'a self,
        segment: &'a FullSegment,
        previous_compacted: Option<&'a FullSegment>,
        durable: &'a BTreeMap<PartitionId, LogIndex>,
    ) -> impl Iterator<Item = PartitionId> + 'a {
        let needing = segment.last_entries.iter().filter(move |(partition, last)| {
            let is_unchanged = previous_compacted
                .is_some_and(|previous| previous.last_entries.get(partition) == Some(last));
            let is_durable = durable.get(partition).is_some_and(|through| *through >= last.index);
            // Nothing reads the log of a failed partition.
            let is_released = || {
                let released = self.with_tail(**partition, |tail| tail.released);
                self.has_failed(**partition) || released.unwrap_or_default() >= last.index
            };
            !(is_unchanged || is_durable && is_released())
        });
        needing.map(|(partition, _)| *partition)
    }

    fn open_segment(&self, path: &str) -> Result<SegmentReader, JournalError> {
        let reader = SegmentReader::open(&*self.disk, path)?;
        reader.ok_or_else(|| {
            JournalError::corrupted(&self.disk.describe(path), "byte 0", "the header is missing")
        })
    }

    /// Removes a segment's file durably.
    fn remove_file(&self, segment: &FullSegment) -> Result<(), JournalError> {
        let removed = match self.disk.remove(&segment.path) {
            // An earlier attempt was interrupted before its sync.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
        removed
            .and_then(|()| self.disk.sync_dir(segment_writer::directory()))
            .map_err(|error| JournalError::io("remove", &self.disk.describe(&segment.path), &error))
    }

    /// The error that stopped the whole log, if any.
    pub(crate) fn failure(&self) -> Option<JournalError> {
        self.shared.failure.lock().clone()
    }

    pub(crate) fn status(&self) -> LogStatus {
        LogStatus {
            groups_written: self.shared.groups_written.load(Ordering::Relaxed),
            segments: self.shared.full_segments.lock().len() + 1,
            failure: self.failure(),
            full: self.disk_full_error(),
        }
    }

    /// Writes one group, if a simulation runs the log.
    pub(crate) fn step(&self) -> StepResult {
        self.writer.step(LogWriter::step).unwrap_or(StepResult::Idle)
    }

    /// Writes all queued groups, if a simulation runs the log. Stops when the disk is full.
    pub(crate) fn write_all(&self) {
        while self.step() == StepResult::Done {}
    }

    /// Writes all queued groups and ends the thread. A simulated log has been written by its
    /// steps; requests that are left are answered with [`JournalError::Closed`].
    pub(crate) fn close(&self) {
        self.shared.queue.lock().closing = true;
        self.shared.wake.notify_one();
        self.writer.join();
        if self.shared.runtime.is_simulated() {
            let left = std::mem::take(&mut self.shared.queue.lock().requests);
            drop(left);
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.close();
    }
}
