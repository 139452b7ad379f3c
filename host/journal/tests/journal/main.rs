//! Tests of whole journals, on simulated and on real disks.

#![expect(clippy::indexing_slicing, reason = "a test that panics has failed")]

mod auto_commit;
mod checkpoint_stall;
mod commit_indexes;
mod conformance;
mod crash_points;
mod deletions;
mod drops;
mod failed_partition;
mod golden_journals;
mod log_compaction;
mod log_feed;
mod messages;
mod outcomes;
mod parked_events;
mod producers;
mod store_transfer;
mod timers;

use std::sync::{Arc, Mutex};

use stead_journal::{
    BackgroundTask, Executor, Journal, JournalError, JournalObserver, JournalOptions,
    disk::sim::SimDisk,
};
use stead_model::{EntryId, LogIndex, PartitionId, Random, TimestampMs};

/// The index of a partition's last entry.
fn last_index(journal: &Journal, partition: PartitionId) -> LogIndex {
    journal.log(partition).state().last.index
}

/// An observer for journals whose progress is read from their logs.
struct IgnoreProgress;

impl JournalObserver for IgnoreProgress {
    fn applied(&self, _partition: PartitionId, _through: LogIndex) {}
    fn checkpointed(&self, _partition: PartitionId, _through: EntryId) {}
}

/// Gives a journal without threads its randomness. The test runs all steps itself.
struct StepExecutor(Mutex<Random>);

impl Executor for StepExecutor {
    fn schedule(&self, _task: BackgroundTask) {}

    fn fill_random(&self, bytes: &mut [u8]) {
        self.0.lock().expect("the lock is not poisoned").fill(bytes);
    }

    fn now(&self) -> TimestampMs {
        TimestampMs(0)
    }
}

/// Opens a journal without threads. Equal steps give equal runs.
fn open_without_threads(disk: &SimDisk, options: JournalOptions) -> Result<Journal, JournalError> {
    let executor = Arc::new(StepExecutor(Mutex::new(Random::new(disk.write_points()))));
    let disk = Arc::new(disk.clone());
    Ok(Journal::open_simulated(disk, options, Arc::new(IgnoreProgress), executor)?.0)
}
