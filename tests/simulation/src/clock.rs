//! The simulated wall clocks of the machines, which may be wrong.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering},
};

use stead_model::TimestampMs;

/// The wall-clock time at which a run starts, in milliseconds.
const START_MS: u64 = 1_750_000_000_000;

/// The wall clock of a machine. Clones are the same clock.
#[derive(Clone)]
pub struct MachineClock {
    run_ms: Arc<AtomicU64>,
    error_ms: Arc<AtomicI64>,
    has_jumped: Arc<AtomicBool>,
}

impl MachineClock {
    /// Creates a correct clock. `run_ms` is the time since the start of the run.
    pub fn new(run_ms: Arc<AtomicU64>) -> Self {
        Self { run_ms, error_ms: Arc::default(), has_jumped: Arc::default() }
    }

    /// Sets the clock's error.
    pub fn set_error(&self, error_ms: i64) {
        self.error_ms.store(error_ms, Ordering::Relaxed);
        self.has_jumped.fetch_or(error_ms != 0, Ordering::Relaxed);
    }

    /// Whether the clock has ever been wrong.
    pub fn has_jumped(&self) -> bool {
        self.has_jumped.load(Ordering::Relaxed)
    }

    /// The time of the run that is as long ago as `time` is by this clock.
    pub fn run_ms_at(&self, time: TimestampMs) -> u64 {
        let age_ms = self.now().get().saturating_sub(time.get());
        self.run_ms.load(Ordering::Relaxed).saturating_sub(age_ms)
    }

    /// The time that the clock shows.
    pub fn now(&self) -> TimestampMs {
        let correct = START_MS + self.run_ms.load(Ordering::Relaxed);
        TimestampMs(correct.saturating_add_signed(self.error_ms.load(Ordering::Relaxed)))
    }
}
