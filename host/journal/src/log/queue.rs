//! The queue of write requests, and the other state that the log shares with its writer.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize},
    },
};

use parking_lot::{Condvar, Mutex, MutexGuard};
use stead_model::{EntryId, LogIndex, PartitionId};

use super::{
    Tail,
    carried_state::{CommitIndexes, commits_record},
};
use crate::{
    JournalError,
    disk_space::DiskSpace,
    executor::{BackgroundTask, Runtime},
    format::segment::{LastEntries, records_bytes},
};

/// The maximum size of a group's records. The last request of a group may exceed it.
pub(super) const GROUP_BYTES_MAX: usize = 8 << 20;
/// The maximum number of requests in one group.
const GROUP_REQUESTS_MAX: usize = 4_096;

/// A callback for the end of a write. The log's thread calls it once, when the write is durable or
/// has failed. It must return quickly.
pub struct WriteCallback(Option<Call>);

type Call = Box<dyn FnOnce(Result<(), JournalError>) + Send>;

impl WriteCallback {
    /// Wraps a function.
    pub fn new(call: impl FnOnce(Result<(), JournalError>) + Send + 'static) -> Self {
        Self(Some(Box::new(call)))
    }

    /// A callback that does nothing.
    #[must_use]
    pub fn none() -> Self {
        Self(None)
    }

    pub(super) fn call(mut self, result: Result<(), JournalError>) {
        if let Some(call) = self.0.take() {
            call(result);
        }
    }
}

/// A dropped callback reports [`JournalError::Closed`], so that no caller waits for ever.
impl Drop for WriteCallback {
    fn drop(&mut self) {
        if let Some(call) = self.0.take() {
            call(Err(JournalError::Closed));
        }
    }
}

/// Records that are written together, in one group.
pub(crate) struct WriteRequest {
    pub(crate) partition: PartitionId,
    /// Encoded records. The writer adds their numbers.
    pub(crate) records: Vec<Vec<u8>>,
    pub(crate) kind: WriteKind,
    /// The partition's last entry after this write.
    pub(crate) last_entry: EntryId,
    /// The number of the partition's truncations so far, including this one.
    pub(crate) truncations: u64,
    pub(crate) callback: WriteCallback,
}

/// What a write request records.
#[derive(Debug, Clone)]
pub(crate) enum WriteKind {
    /// The first and the last index of appended entries.
    Entries(LogIndex, LogIndex),
    /// A truncation, or a reset to an imported store.
    Truncation,
    Vote(Arc<[u8]>),
}

/// A segment that is full.
#[derive(Debug, Clone)]
pub(crate) struct FullSegment {
    pub(crate) path: String,
    pub(crate) first_record: u64,
    /// The number of the next record after the segment's last.
    pub(crate) next_record: u64,
    /// The size of the file.
    pub(crate) bytes: u64,
    /// The last entry of each partition in this segment or before it.
    pub(crate) last_entries: LastEntries,
    /// Whether the segment has only what failed partitions need.
    pub(crate) is_compacted: bool,
}

#[derive(Default)]
pub(super) struct Queue {
    pub(super) requests: VecDeque<WriteRequest>,
    /// Commit indexes that aren't recorded in the log yet.
    pub(super) commits: CommitIndexes,
    pub(super) closing: bool,
}

impl Queue {
    /// Takes the commit indexes that can be recorded now: none while a write request is queued.
    /// They may refer to queued entries. If the log recorded them first, they would refer to older
    /// entries of the same index, which are about to be truncated.
    pub(super) fn take_commits(&mut self) -> CommitIndexes {
        if self.requests.is_empty() {
            std::mem::take(&mut self.commits)
        } else {
            CommitIndexes::new()
        }
    }
}

/// Requests that are written together.
pub(super) struct Group {
    pub(super) requests: Vec<WriteRequest>,
    /// The size of the requests' records.
    pub(super) bytes: usize,
    pub(super) records: Vec<Vec<u8>>,
    pub(super) commits: CommitIndexes,
}

impl Group {
    /// Takes the first queued requests, up to the maximum size of a group.
    pub(super) fn take(queue: &mut Queue) -> Self {
        let mut bytes = 0;
        let mut count = 0;
        for request in &queue.requests {
            if count >= GROUP_REQUESTS_MAX || bytes >= GROUP_BYTES_MAX {
                break;
            }
            bytes += records_bytes(&request.records);
            count += 1;
        }
        let mut requests: Vec<WriteRequest> = queue.requests.drain(..count).collect();
        let commits = queue.take_commits();
        let mut records: Vec<Vec<u8>> =
            requests.iter_mut().flat_map(|request| std::mem::take(&mut request.records)).collect();
        records.extend(commits_record(&commits));
        Self { requests, bytes, records, commits }
    }
}

/// The state that the log shares with its writer.
pub(super) struct Shared {
    pub(super) queue: Mutex<Queue>,
    pub(super) wake: Condvar,
    /// The size of all records that were accepted and aren't durable yet.
    pub(super) unwritten_bytes: AtomicUsize,
    pub(super) groups_written: AtomicU64,
    pub(super) full_segments: Mutex<VecDeque<FullSegment>>,
    pub(super) failure: Mutex<Option<JournalError>>,
    pub(super) full: Mutex<Option<JournalError>>,
    /// Partitions whose stores have failed, and that accept no appends.
    pub(super) failed_partitions: Mutex<BTreeMap<PartitionId, JournalError>>,
    pub(super) disk_space: Arc<DiskSpace>,
    pub(super) runtime: Runtime,
    tails: Vec<Mutex<Tail>>,
}

impl Shared {
    pub(super) fn new(
        tails: Vec<Tail>,
        full_segments: VecDeque<FullSegment>,
        disk_space: Arc<DiskSpace>,
        runtime: Runtime,
    ) -> Self {
        Self {
            queue: Mutex::default(),
            wake: Condvar::new(),
            unwritten_bytes: AtomicUsize::new(0),
            groups_written: AtomicU64::new(0),
            full_segments: Mutex::new(full_segments),
            failure: Mutex::new(None),
            full: Mutex::new(None),
            failed_partitions: Mutex::default(),
            disk_space,
            runtime,
            tails: tails.into_iter().map(Mutex::new).collect(),
        }
    }

    /// Generates the salt of a segment.
    pub(super) fn generate_salt(&self) -> Result<u64, JournalError> {
        let mut salt = [0; 8];
        let filled = self.runtime.fill_random(&mut salt);
        filled.map_err(|error| JournalError::io("generate a salt for", "a log segment", &error))?;
        Ok(u64::from_le_bytes(salt))
    }

    /// Wakes the writer for a queued request.
    pub(super) fn wake_writer(&self) {
        self.wake.notify_one();
        self.runtime.schedule(BackgroundTask::WriteLog);
    }

    /// Locks a partition's tail. The lock order is tail first, then queue.
    pub(super) fn tail(&self, partition: PartitionId) -> Option<MutexGuard<'_, Tail>> {
        self.tails.get(usize::from(partition.get())).map(Mutex::lock)
    }

    pub(super) fn tails(&self) -> impl Iterator<Item = MutexGuard<'_, Tail>> {
        self.tails.iter().map(Mutex::lock)
    }
}
