//! The due times of timers that are committed, and that the store doesn't show yet.
//!
//! The store applies entries with a delay, which saves transactions. That delay ends early only when
//! one of these timers is due.

use std::collections::VecDeque;

use stead_model::{LogIndex, TimestampMs};

/// Log entries with the earliest due time of their timers.
#[derive(Default)]
pub struct UnappliedTimers {
    /// Indexes and times both rise. An entry is left out if a later entry is due earlier.
    entries: VecDeque<(LogIndex, TimestampMs)>,
    /// The store was asked to apply the entries through this one.
    requested: LogIndex,
}

impl UnappliedTimers {
    pub fn push(&mut self, index: LogIndex, due: TimestampMs) {
        while self.entries.back().is_some_and(|(_, other)| *other >= due) {
            self.entries.pop_back();
        }
        self.entries.push_back((index, due));
    }

    /// Forgets the applied entries, and returns their earliest due time.
    pub fn pop_applied(&mut self, applied: LogIndex) -> Option<TimestampMs> {
        let count = self.entries.partition_point(|(index, _)| *index <= applied);
        self.entries.drain(..count).next().map(|(_, due)| due)
    }

    /// When the store must next be asked to apply entries.
    pub fn next_due(&self) -> Option<TimestampMs> {
        let requested = self.entries.partition_point(|(index, _)| *index <= self.requested);
        self.entries.get(requested).map(|(_, due)| *due)
    }

    /// Whether the store must be asked now. It then applies all committed entries.
    pub fn take_due(&mut self, now: TimestampMs) -> bool {
        let is_due = self.next_due().is_some_and(|due| due <= now);
        if is_due && let Some((last, _)) = self.entries.back() {
            self.requested = *last;
        }
        is_due
    }
}
