//! Compaction: replaces old segments by one that has only what failed partitions need.
//!
//! The store of a failed partition gets no more checkpoints. So the log must retain the entries that
//! the store lacks until the node restarts. All partitions share the segments. Without compaction, a
//! few entries of one partition would retain all later entries of all others, until the log reaches
//! its maximum size and accepts nothing.
//!
//! **Only full segments are compacted.** They never change. So the result doesn't depend on writes
//! in progress, and compaction works even when the log is full and the writer waits for space.
//!
//! **The result is a normal segment**, whose records are numbered anew. Behind it, the log may have a
//! gap. Each partition either has no entries in the gap, or its store has them. The recovery checks
//! that.
//!
//! **Crashes.** The new segment is written under a temporary name. When it is durable, one rename
//! puts it in the place of the oldest segment that it replaces. Its header says which others it
//! replaces. They are deleted afterwards, or when the journal is next opened.

use std::collections::{BTreeMap, BTreeSet};

use stead_model::{LogIndex, PartitionId};

use super::{FullSegment, Log, SegmentWriter, queue::GROUP_BYTES_MAX, segment_writer};
use crate::{
    JournalError,
    disk::Disk,
    error::is_full,
    format::{
        record::{self, Record},
        segment::{RECORD_PREFIX_BYTES, SegmentHeader},
    },
};

/// The path of a compacted segment that isn't complete.
const TEMPORARY: &str = "log/compacted.new";
/// The number of segments that are compacted at once. Meanwhile, no store gets a checkpoint.
const SEGMENTS_MAX: usize = 16;

/// What one compaction does.
#[derive(Default)]
struct Plan {
    /// The segments that are replaced, oldest first.
    replaced: Vec<FullSegment>,
    /// The failed partitions whose records are retained.
    retained: BTreeSet<PartitionId>,
}

impl Log {
    /// Compacts the oldest segments that only failed partitions need, if the log has more than
    /// `segments_max` full ones. `durable` has the last durable entry of each store. Gives up with
    /// [`JournalError::Closed`] when `is_stopped` returns true.
    pub(crate) fn compact(
        &self,
        durable: &BTreeMap<PartitionId, LogIndex>,
        segments_max: usize,
        is_stopped: &dyn Fn() -> bool,
    ) -> Result<(), JournalError> {
        let plan = self.plan_compaction(durable, segments_max);
        let (Some(oldest), Some(newest)) = (plan.replaced.first(), plan.replaced.last()) else {
            return Ok(());
        };
        let written = self.write_compacted(&plan, oldest, newest, is_stopped);
        let installed = written.and_then(|compacted| self.install_compacted(compacted));
        installed.inspect_err(|_| {
            // The next compaction or the next opening overwrites or removes a file that stays.
            let _ = self.disk.remove(TEMPORARY);
        })?;
        self.delete_replaced_segments()
    }

    /// Puts a compacted segment in the place of those that it replaces.
    fn install_compacted(&self, compacted: FullSegment) -> Result<(), JournalError> {
        let replaced = compacted.first_record..compacted.next_record;
        for mut tail in self.shared.tails() {
            tail.remove_segments(replaced.clone());
        }
        let file = self.disk.describe(&compacted.path);
        let renamed = match self.disk.rename(TEMPORARY, &compacted.path) {
            // The files are unchanged.
            Err(error) if is_full(&error) => {
                return Err(JournalError::io("replace", &file, &error));
            }
            renamed => renamed,
        };
        if let Err(error) = renamed.and_then(|()| self.disk.sync_dir(segment_writer::directory())) {
            // It is unknown which segment is in place, now or after a power loss.
            let error = JournalError::io_fatal("replace", &file, &error);
            self.shared.failure.lock().get_or_insert(error.clone());
            return Err(error);
        }
        let mut full_segments = self.shared.full_segments.lock();
        let (replaced, left): (Vec<_>, Vec<_>) =
            full_segments.drain(..).partition(|segment| replaced.contains(&segment.first_record));
        // The file of the oldest has been replaced already.
        self.replaced_segments.lock().extend(replaced.into_iter().skip(1));
        let older = left.iter().take_while(|segment| segment.is_compacted).count();
        full_segments.extend(left);
        full_segments.insert(older, compacted);
        Ok(())
    }

    fn plan_compaction(
        &self,
        durable: &BTreeMap<PartitionId, LogIndex>,
        segments_max: usize,
    ) -> Plan {
        let mut plan = Plan::default();
        if self.shared.failed_partitions.lock().is_empty() {
            return plan;
        }
        let segments = self.shared.full_segments.lock().clone();
        let (compacted, full): (Vec<_>, Vec<_>) =
            segments.into_iter().partition(|segment| segment.is_compacted);
        if full.len() <= segments_max {
            return plan;
        }
        for segment in full.into_iter().take(SEGMENTS_MAX) {
            let needed_by: Vec<PartitionId> =
                self.needed_by(&segment, compacted.last(), durable).collect();
            if !needed_by.iter().all(|partition| self.has_failed(*partition)) {
                break;
            }
            plan.retained.extend(needed_by);
            plan.replaced.push(segment);
        }
        plan
    }

    /// Writes the compacted segment under its temporary name.
    fn write_compacted(
        &self,
        plan: &Plan,
        oldest: &FullSegment,
        newest: &FullSegment,
        is_stopped: &dyn Fn() -> bool,
    ) -> Result<FullSegment, JournalError> {
        let before = self.open_segment(&oldest.path)?.header().clone();
        // The stores of the other partitions have all entries of these segments.
        let mut last_entries = newest.last_entries.clone();
        for partition in &plan.retained {
            let last = before.last_entries.get(partition).copied().unwrap_or_default();
            last_entries.insert(*partition, last);
        }
        let header = SegmentHeader {
            salt: self.shared.generate_salt()?,
            last_entries,
            compacted_until: Some(newest.next_record),
            ..before
        };
        let mut writer = CompactedWriter::create(&*self.disk, &header)?;
        for segment in &plan.replaced {
            let scan = self.open_segment(&segment.path)?.records(false, |_, record| {
                if is_stopped() {
                    return Err(JournalError::Closed);
                }
                retained_part(record, &plan.retained).map_or(Ok(()), |record| writer.push(record))
            })?;
            if scan.next_record != segment.next_record {
                let reason = format!("the segment should end before {}", segment.next_record);
                let location = format!("record {}", scan.next_record);
                let file = self.disk.describe(&segment.path);
                return Err(JournalError::corrupted(&file, location, reason));
            }
        }
        writer.write_group()?;
        Ok(FullSegment {
            path: oldest.path.clone(),
            first_record: oldest.first_record,
            next_record: newest.next_record,
            bytes: writer.segment.end,
            last_entries: newest.last_entries.clone(),
            is_compacted: true,
        })
    }
}

/// Encodes what a record says about some partitions; `None` if it says nothing.
fn retained_part(record: Record, partitions: &BTreeSet<PartitionId>) -> Option<Vec<u8>> {
    let is_retained = |partition: &PartitionId| partitions.contains(partition);
    match record {
        Record::Entry(entry) => is_retained(&entry.partition).then(|| record::entry(&entry)),
        Record::Truncation(partition, after) => {
            is_retained(&partition).then(|| record::truncation(partition, after))
        }
        Record::Reset(partition, after) => {
            is_retained(&partition).then(|| record::reset(partition, after))
        }
        Record::Commits(mut commits) => {
            commits.retain(|(partition, _)| is_retained(partition));
            (!commits.is_empty()).then(|| record::commits(commits.into_iter()))
        }
        // Each segment begins with the votes of all partitions, and a segment follows.
        Record::Vote(..) => None,
    }
}

/// Collects records into groups.
struct CompactedWriter {
    segment: SegmentWriter,
    next_record: u64,
    records: Vec<Vec<u8>>,
    bytes: usize,
}

impl CompactedWriter {
    fn create(disk: &dyn Disk, header: &SegmentHeader) -> Result<Self, JournalError> {
        // The size isn't known yet. The file grows with each group.
        let segment = SegmentWriter::create(disk, TEMPORARY.into(), header, 0)?;
        Ok(Self { segment, next_record: header.first_record, records: Vec::new(), bytes: 0 })
    }

    fn push(&mut self, record: Vec<u8>) -> Result<(), JournalError> {
        self.bytes += record.len() + RECORD_PREFIX_BYTES;
        self.records.push(record);
        if self.bytes >= GROUP_BYTES_MAX { self.write_group() } else { Ok(()) }
    }

    fn write_group(&mut self) -> Result<(), JournalError> {
        for (record, number) in self.records.iter_mut().zip(self.next_record..) {
            record::number(record, number);
        }
        self.segment.write(self.next_record, &self.records, &mut Vec::new())?;
        self.next_record += self.records.len() as u64;
        self.records.clear();
        self.bytes = 0;
        Ok(())
    }
}

/// Removes the incomplete segment that an interrupted compaction has left.
pub(crate) fn remove_interrupted_compaction(disk: &dyn Disk) -> std::io::Result<()> {
    match disk.remove(TEMPORARY) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
