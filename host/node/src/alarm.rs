//! Wakes the ticker's thread when a partition needs a turn earlier than that thread has planned.

use std::{
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    thread::Thread,
};

use stead_model::TimestampMs;

/// The earliest time at which a partition needs a turn.
#[derive(Default)]
pub struct Alarm {
    at: AtomicU64,
    thread: OnceLock<Thread>,
}

impl Alarm {
    /// Makes the calling thread the one that is woken.
    pub fn register(&self) {
        assert!(self.thread.set(std::thread::current()).is_ok(), "there is one ticker");
    }

    /// Sets the alarm to the result of `earliest`, and returns that time. Partitions that ask for a turn
    /// meanwhile wake the thread.
    pub fn reset(&self, earliest: impl FnOnce() -> TimestampMs) -> TimestampMs {
        self.at.store(u64::MAX, Ordering::SeqCst);
        let at = earliest();
        self.at.fetch_min(at.get(), Ordering::SeqCst);
        at
    }

    /// Wakes the thread if the time is before the alarm.
    pub fn advance_to(&self, at: TimestampMs) {
        if at.get() < self.at.load(Ordering::SeqCst)
            && at.get() < self.at.fetch_min(at.get(), Ordering::SeqCst)
            && let Some(thread) = self.thread.get()
        {
            thread.unpark();
        }
    }
}
