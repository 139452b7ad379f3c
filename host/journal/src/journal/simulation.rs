//! Journals without threads: a simulation decides when their background work happens.

use std::{sync::Arc, time::Duration};

use super::{Journal, RecoveryReport};
use crate::{
    JournalError,
    disk::Disk,
    executor::{BackgroundTask, Executor, Runtime, StepResult},
    options::{JournalObserver, JournalOptions},
};

impl Journal {
    /// Opens a journal like [`Self::open`], but without threads. [`Self::step`] does its work, on
    /// the caller's thread.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_simulated(
        disk: Arc<dyn Disk>,
        options: JournalOptions,
        observer: Arc<dyn JournalObserver>,
        executor: Arc<dyn Executor>,
    ) -> Result<(Self, RecoveryReport), JournalError> {
        Self::open_in(disk, options, observer, Runtime::simulated(executor))
    }

    /// Runs one step of a background task. `now` is the time since the journal was opened; it
    /// determines which checkpoints are due.
    pub fn step(&self, task: BackgroundTask, now: Duration) -> StepResult {
        match task {
            BackgroundTask::WriteLog => self.0.log.step(),
            BackgroundTask::Apply => self.0.applier.step(),
            BackgroundTask::Checkpoint => {
                let checkpointer = &self.0.checkpointer;
                let checkpointer = checkpointer.lock();
                if let Some(checkpointer) = &*checkpointer {
                    checkpointer.step(now);
                }
                StepResult::Idle
            }
        }
    }
}
