//! Where the journal's background work runs: on threads, or within a simulation.
//!
//! In a node, one thread writes the log, one applies committed entries, and one makes stores
//! durable. A simulated journal has no threads. Its [`Executor`] is notified of work and decides
//! when [`Journal::step`](crate::Journal::step) does it. So a slow disk is a step that happens
//! late, and a crash is a step that never happens.

use std::{
    io,
    sync::Arc,
    thread::JoinHandle,
    time::{SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;
use stead_model::TimestampMs;

/// A kind of background work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackgroundTask {
    /// Write one group to the log, or a marker if the queue is empty.
    WriteLog,
    /// Apply entries that are durable and committed.
    Apply,
    /// Checkpoint the stores that are due, and delete log segments that nobody needs.
    #[cfg(feature = "simulation")]
    Checkpoint,
}

/// The result of one step of a background task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepResult {
    /// Work was done, and there may be more.
    Done,
    /// There was nothing to do.
    Idle,
    /// The disk is full; the step must be retried.
    Blocked,
}

/// Runs the background work of a simulated journal, and is its source of time and randomness.
pub trait Executor: Send + Sync + 'static {
    /// Notifies the executor of work. The journal holds locks during the call, so the executor
    /// must not call the journal.
    fn schedule(&self, task: BackgroundTask);

    /// Fills a buffer with random bytes.
    fn fill_random(&self, bytes: &mut [u8]);

    /// The present time.
    fn now(&self) -> TimestampMs;
}

/// The journal's environment: threads, system clock and system randomness, or an [`Executor`].
#[derive(Clone, Default)]
pub(crate) struct Runtime(Option<Arc<dyn Executor>>);

impl Runtime {
    #[cfg(feature = "simulation")]
    pub(crate) fn simulated(executor: Arc<dyn Executor>) -> Self {
        Self(Some(executor))
    }

    /// Always `None` in the product, so that the compiler removes all simulated steps.
    fn executor(&self) -> Option<&Arc<dyn Executor>> {
        if cfg!(feature = "simulation") { self.0.as_ref() } else { None }
    }

    pub(crate) fn is_simulated(&self) -> bool {
        self.executor().is_some()
    }

    pub(crate) fn schedule(&self, task: BackgroundTask) {
        if let Some(executor) = self.executor() {
            executor.schedule(task);
        }
    }

    pub(crate) fn fill_random(&self, bytes: &mut [u8]) -> io::Result<()> {
        match self.executor() {
            Some(executor) => {
                executor.fill_random(bytes);
                Ok(())
            }
            None => getrandom::fill(bytes).map_err(io::Error::other),
        }
    }

    pub(crate) fn now(&self) -> TimestampMs {
        match self.executor() {
            Some(executor) => executor.now(),
            None => {
                let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                TimestampMs(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
            }
        }
    }
}

/// A background worker, on a thread of its own or within a simulation.
pub(crate) enum Worker<W> {
    Thread(Mutex<Option<JoinHandle<()>>>),
    Simulated(Box<Mutex<W>>),
}

impl<W: Send + 'static> Worker<W> {
    /// Starts a thread that calls `run`. Under simulation, nothing runs until [`Self::step`].
    pub(crate) fn start(
        runtime: &Runtime,
        thread_name: &str,
        mut worker: W,
        run: impl FnOnce(&mut W) + Send + 'static,
    ) -> io::Result<Self> {
        if runtime.is_simulated() {
            return Ok(Self::Simulated(Box::new(Mutex::new(worker))));
        }
        let builder = std::thread::Builder::new().name(thread_name.into());
        let thread = builder.spawn(move || run(&mut worker))?;
        Ok(Self::Thread(Mutex::new(Some(thread))))
    }

    /// Runs one step within a simulation; `None` if a thread does the work.
    pub(crate) fn step<T>(&self, step: impl FnOnce(&mut W) -> T) -> Option<T> {
        match self {
            Self::Thread(_) => None,
            Self::Simulated(worker) => Some(step(&mut worker.lock())),
        }
    }

    /// Waits until the thread has ended, unless it is the calling thread.
    pub(crate) fn join(&self) {
        let Self::Thread(thread) = self else { return };
        let thread = thread.lock().take();
        if let Some(thread) = thread.filter(|t| t.thread().id() != std::thread::current().id()) {
            thread.thread().unpark();
            // A worker that panicked has reported its failure.
            let _ = thread.join();
        }
    }
}
