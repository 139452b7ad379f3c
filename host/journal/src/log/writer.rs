//! Writes the log. All queued requests become one group, with one write and one fsync.

use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use stead_model::LogIndex;

use super::{
    ApplyQueue, Extent, FullSegment, GroupLocation, SegmentWriter, Tail,
    carried_state::{CarriedState, commits_record},
    path_of,
    queue::{GROUP_BYTES_MAX, Group, Shared, WriteKind, WriteRequest},
    segment_writer,
};
use crate::{
    JournalError,
    disk::Disk,
    executor::StepResult,
    format::{
        record,
        segment::{SegmentHeader, encode_header, group_bytes, records_bytes},
    },
    options::{Identity, JournalOptions},
};

/// How long the log is idle before a marker is written.
const MARKER_DELAY: Duration = Duration::from_millis(100);
/// The delay before a write to a full disk is retried.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The log's state after recovery.
pub(crate) struct RecoveredLog {
    /// The segment to continue, if there is one.
    pub(crate) segment: Option<SegmentWriter>,
    pub(crate) next_record: u64,
    /// The in-memory state of each partition's log.
    pub(crate) tails: Vec<Tail>,
    /// The full segments, oldest first.
    pub(crate) full_segments: VecDeque<FullSegment>,
}

/// Writes groups and starts new segments.
pub(super) struct LogWriter {
    disk: Arc<dyn Disk>,
    identity: Identity,
    segment_bytes: u64,
    log_bytes_max: u64,
    segment: Option<SegmentWriter>,
    next_record: u64,
    carried: CarriedState,
    buffer: Vec<u8>,
    has_marker: bool,
    /// A group that a simulated step couldn't write, because the disk was full.
    blocked: Option<Group>,
    shared: Arc<Shared>,
    apply_queue: Arc<dyn ApplyQueue>,
}

/// What the writer does next.
enum Next {
    Group(Group),
    Idle,
    Closing,
}

impl LogWriter {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        identity: Identity,
        options: &JournalOptions,
        (segment, next_record): (Option<SegmentWriter>, u64),
        shared: Arc<Shared>,
        apply_queue: Arc<dyn ApplyQueue>,
    ) -> Self {
        let mut carried = CarriedState::default();
        for (partition, tail) in options.partitions.all_and_metadata().zip(shared.tails()) {
            if tail.last.index > LogIndex(0) {
                carried.last_entries.insert(partition, tail.last);
            }
            if let Some(vote) = &tail.vote {
                carried.votes.insert(partition, Arc::clone(vote));
            }
            if tail.committed > LogIndex(0) {
                carried.commits.insert(partition, tail.committed);
            }
        }
        Self {
            disk,
            identity,
            segment_bytes: options.segment_bytes,
            log_bytes_max: options.log_bytes_max,
            segment,
            next_record,
            carried,
            buffer: Vec::new(),
            has_marker: true,
            blocked: None,
            shared,
            apply_queue,
        }
    }

    /// Runs the writer. After a panic, the log fails, so that no caller waits for ever.
    pub(super) fn run_catching_panics(&mut self) {
        if catch_unwind(AssertUnwindSafe(|| self.run())).is_ok() {
            return;
        }
        let cause = std::io::Error::other("the writing thread panicked");
        *self.shared.failure.lock() = Some(JournalError::io_fatal("write", "the log", &cause));
        // The same loop now answers every request with the failure.
        let _ = catch_unwind(AssertUnwindSafe(|| self.run()));
    }

    fn run(&mut self) {
        loop {
            self.apply_queue.wait_for_capacity();
            match self.wait_for_requests() {
                Next::Group(mut group) => {
                    while let Some(left) = self.try_write(group) {
                        std::thread::sleep(RETRY_DELAY);
                        group = left;
                    }
                }
                Next::Idle => self.idle(),
                Next::Closing => break,
            }
        }
        self.write_marker();
    }

    /// Runs one iteration of [`Self::run`], for a simulation.
    pub(super) fn step(&mut self) -> StepResult {
        if !self.apply_queue.has_capacity() {
            return StepResult::Blocked;
        }
        let group = self.blocked.take().or_else(|| {
            let mut queue = self.shared.queue.lock();
            (!queue.requests.is_empty()).then(|| Group::take(&mut queue))
        });
        let Some(group) = group else {
            self.idle();
            return StepResult::Idle;
        };
        self.blocked = self.try_write(group);
        if self.blocked.is_some() { StepResult::Blocked } else { StepResult::Done }
    }

    fn idle(&mut self) {
        self.write_marker();
        self.check_free_space();
    }

    /// Waits for requests.
    fn wait_for_requests(&mut self) -> Next {
        let mut queue = self.shared.queue.lock();
        while queue.requests.is_empty() {
            if queue.closing {
                return Next::Closing;
            }
            if self.has_marker && self.shared.full.lock().is_none() {
                self.shared.wake.wait(&mut queue);
                continue;
            }
            let timeout = self.shared.wake.wait_for(&mut queue, MARKER_DELAY);
            if timeout.timed_out() && queue.requests.is_empty() {
                return Next::Idle;
            }
        }
        Next::Group(Group::take(&mut queue))
    }

    /// Writes a group. Returns the group if the disk is full: accepted requests can't be refused
    /// any more, and are retried.
    fn try_write(&mut self, mut group: Group) -> Option<Group> {
        let location = match self.write(&mut group.records) {
            Ok(location) => location,
            Err(error) => {
                self.record_error(&error);
                if error.is_disk_full() && !self.closing() {
                    return Some(group);
                }
                self.shared.unwritten_bytes.fetch_sub(group.bytes, Ordering::Relaxed);
                group
                    .requests
                    .into_iter()
                    .for_each(|request| request.callback.call(Err(error.clone())));
                return None;
            }
        };
        let Group { requests, bytes, commits, .. } = group;
        self.shared.unwritten_bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.has_marker = false;
        // After the write, because a new segment begins with the state before this group.
        self.carried.commits.extend(commits);
        for request in requests {
            self.carried.last_entries.insert(request.partition, request.last_entry);
            self.complete(request, location);
        }
        match self.prepare_next_segment() {
            Ok(()) => *self.shared.full.lock() = None,
            Err(error) => self.record_error(&error),
        }
        None
    }

    /// Checks a full disk for free space. Appends are refused meanwhile, so no write would notice.
    fn check_free_space(&mut self) {
        if self.shared.full.lock().is_some() && self.prepare_next_segment().is_ok() {
            *self.shared.full.lock() = None;
        }
    }

    /// Starts the next segment while the present one still has space. So a full disk is noticed
    /// before the space is needed.
    fn prepare_next_segment(&mut self) -> Result<(), JournalError> {
        let reserve = usize::try_from(self.segment_bytes / 2).unwrap_or(usize::MAX);
        let reserve = reserve.min(GROUP_BYTES_MAX);
        match &self.segment {
            Some(segment) if !segment.fits(reserve) => self.start_next_segment(0),
            Some(_) | None => Ok(()),
        }
    }

    /// Completes a request that is durable in a group.
    fn complete(&mut self, request: WriteRequest, group: GroupLocation) {
        if let Some(mut tail) = self.shared.tail(request.partition) {
            match request.kind {
                WriteKind::Entries(first, last) => {
                    tail.mark_durable(Extent { first, last, group }, request.truncations);
                    // The tail stays locked, so that entries are queued in order.
                    let entries = tail.take_applicable();
                    if !entries.is_empty() {
                        self.apply_queue.push(entries);
                    }
                }
                WriteKind::Truncation => tail.mark_truncation_durable(request.truncations),
                WriteKind::Vote(vote) => {
                    self.carried.votes.insert(request.partition, vote);
                }
            }
        }
        request.callback.call(Ok(()));
    }

    fn closing(&self) -> bool {
        self.shared.queue.lock().closing
    }

    fn record_error(&self, error: &JournalError) {
        let target = if error.is_disk_full() { &self.shared.full } else { &self.shared.failure };
        let mut recorded = target.lock();
        if recorded.is_none() {
            tracing::error!(%error, "writing the log failed");
        }
        *recorded = Some(error.clone());
    }

    /// Writes a group and syncs it. Returns its location.
    fn write(&mut self, records: &mut [Vec<u8>]) -> Result<GroupLocation, JournalError> {
        if let Some(failure) = &*self.shared.failure.lock() {
            return Err(failure.clone());
        }
        let bytes = records_bytes(records);
        // Requests that were accepted before the disk was full may still fit into the segment.
        if !self.segment.as_ref().is_some_and(|segment| segment.fits(bytes)) {
            if let Some(error) = self.shared.disk_space.full_error() {
                return Err(error);
            }
            self.start_next_segment(bytes)?;
        }
        let Some(segment) = &mut self.segment else { return Err(JournalError::Closed) };
        let location = GroupLocation {
            segment: segment.first_record,
            offset: segment.end,
            record: self.next_record,
        };
        for (record, number) in records.iter_mut().zip(self.next_record..) {
            record::number(record, number);
        }
        segment.write(self.next_record, records, &mut self.buffer)?;
        self.next_record += records.len() as u64;
        self.shared.groups_written.fetch_add(1, Ordering::Relaxed);
        Ok(location)
    }

    /// Starts the next segment, which begins with the carried state. If the disk is full, the
    /// present segment stays in use.
    fn start_next_segment(&mut self, bytes: usize) -> Result<(), JournalError> {
        let log_bytes = self.log_bytes();
        if log_bytes > self.log_bytes_max {
            return Err(JournalError::DiskFull {
                file: self.disk.describe(segment_writer::directory()),
                operation: "add a segment to",
                cause: format!(
                    "the log has {log_bytes} bytes, and its limit is {}; a store can't be \
                     checkpointed",
                    self.log_bytes_max
                ),
            });
        }
        let header = SegmentHeader {
            cluster: self.identity.cluster,
            node: self.identity.node,
            salt: self.shared.generate_salt()?,
            first_record: self.next_record,
            last_entries: self.carried.last_entries.clone(),
            compacted_until: None,
        };
        let mut carried = self.carried.records();
        // A group may be larger than a segment.
        let space = encode_header(&header).len() as u64
            + group_bytes(records_bytes(&carried))
            + group_bytes(bytes);
        // A segment without records has the same name as the new one, which replaces it.
        let previous =
            self.segment.take().filter(|previous| previous.first_record != self.next_record);
        match self.create_segment(&header, self.segment_bytes.max(space), &mut carried) {
            Ok(segment) => {
                if let Some(previous) = previous {
                    self.shared.full_segments.lock().push_back(FullSegment {
                        path: previous.path,
                        first_record: previous.first_record,
                        next_record: self.next_record,
                        bytes: previous.bytes_max,
                        last_entries: header.last_entries,
                        is_compacted: false,
                    });
                }
                self.next_record += carried.len() as u64;
                self.segment = Some(segment);
                Ok(())
            }
            Err(error) => {
                self.segment = previous;
                Err(error)
            }
        }
    }

    /// The size of all segments.
    fn log_bytes(&self) -> u64 {
        let full_segments = self.shared.full_segments.lock();
        let present = self.segment.as_ref().map_or(0, |segment| segment.bytes_max);
        full_segments.iter().map(|segment| segment.bytes).sum::<u64>() + present
    }

    /// Creates a segment whose first group is the carried state. Recovery removes a segment without
    /// groups, because a crash may have interrupted its creation here.
    fn create_segment(
        &mut self,
        header: &SegmentHeader,
        bytes_max: u64,
        carried: &mut [Vec<u8>],
    ) -> Result<SegmentWriter, JournalError> {
        let path = path_of(header.first_record);
        let mut segment = SegmentWriter::create(&*self.disk, path, header, bytes_max)?;
        for (record, number) in carried.iter_mut().zip(header.first_record..) {
            record::number(record, number);
        }
        match segment.write(header.first_record, carried, &mut self.buffer) {
            Ok(()) => Ok(segment),
            Err(error) => {
                if error.is_disk_full() {
                    // The segment holds nothing of value, and is created again.
                    segment.delete(&*self.disk);
                }
                Err(error)
            }
        }
    }

    /// Writes a marker behind the last group: it proves that the groups before it are durable, and
    /// records the commit indexes.
    fn write_marker(&mut self) {
        if self.has_marker || self.shared.failure.lock().is_some() {
            return;
        }
        self.has_marker = true;
        let commits = self.shared.queue.lock().take_commits();
        let mut records: Vec<Vec<u8>> = commits_record(&commits).into_iter().collect();
        self.carried.commits.extend(commits);
        let Some(segment) = &mut self.segment else { return };
        if !segment.fits(records_bytes(&records)) {
            return;
        }
        for (record, number) in records.iter_mut().zip(self.next_record..) {
            record::number(record, number);
        }
        match segment.write(self.next_record, &records, &mut self.buffer) {
            Ok(()) => self.next_record += records.len() as u64,
            Err(error) => self.record_error(&error),
        }
    }
}
