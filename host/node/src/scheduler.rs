//! The scheduler: worker threads that run the partitions.
//!
//! A partition with work is put into the run queue. A worker takes it out, runs one bounded
//! turn, and puts it back if work is left. A partition never runs on two workers at once, so
//! its state needs no finer lock.
//!
//! A turn can't be interrupted, and a guest call may take until its time limit. So there are a few
//! standby workers. One of them replaces each worker whose turn takes too long.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Weak,
        atomic::{AtomicU8, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// The number of workers that can be replaced at the same time.
pub(crate) const STANDBY_WORKERS: usize = 8;
/// The time after which the worker of a turn is replaced.
const LONG_TURN: Duration = Duration::from_millis(10);

/// The message of panics that a simulation injects.
#[cfg(feature = "simulation")]
pub const INJECTED_PANIC: &str = "injected";

/// A task that runs in turns.
pub trait Task: Send + Sync + 'static {
    /// Does a bounded amount of work. Returns whether work is left.
    fn run(&self) -> bool;

    /// A turn panicked: a bug, or a violated invariant. The task never runs again.
    fn panicked(&self, message: &str);
}

/// Neither queued nor running.
const IDLE: u8 = 0;
/// In the queue.
const QUEUED: u8 = 1;
/// Running on a worker.
const RUNNING: u8 = 2;
/// Running on a worker; to be queued again after the turn.
const RUNNING_AGAIN: u8 = 3;
/// Panicked: never queued again.
const PANICKED: u8 = 4;

/// Whether queueing a task wakes an idle worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wake {
    /// The calling worker takes the next task itself. If it woke another one, a busy task would move from core to core.
    None,
    IdleWorker,
}

struct Slot<T> {
    state: AtomicU8,
    task: T,
}

/// The scheduled tasks, and the turns that workers run now.
#[derive(Default)]
struct Ready {
    /// The scheduled tasks, oldest first.
    tasks: VecDeque<usize>,
    /// The turns in progress: their worker threads, and when they began.
    turns: Vec<(WorkerId, Instant)>,
    /// The number of workers, without standby workers.
    workers: usize,
    /// How many of them wait for a task.
    idle_workers: usize,
    /// A standby worker waits until a turn takes too long.
    is_watched: bool,
    is_stopping: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct WorkerId(usize);

impl Ready {
    /// How long a standby worker must wait before it may run a task. It may if a turn takes too
    /// long, and fewer other turns are in progress than there are workers.
    fn standby_delay(&self, now: Instant) -> Duration {
        let ages = self.turns.iter().map(|(_, began)| now.saturating_duration_since(*began));
        let (long, short): (Vec<_>, Vec<_>) = ages.partition(|age| *age >= LONG_TURN);
        if !long.is_empty() && short.len() < self.workers {
            return Duration::ZERO;
        }
        LONG_TURN.saturating_sub(short.into_iter().max().unwrap_or_default())
    }

    /// Whether a task waits for one of the turns, and no standby worker watches them.
    fn needs_watch(&self) -> bool {
        !self.tasks.is_empty() && !self.is_watched && self.turns.len() >= self.workers
    }

    fn begin_turn(&mut self, worker: WorkerId) -> Option<usize> {
        let task = self.tasks.pop_front()?;
        self.turns.push((worker, Instant::now()));
        Some(task)
    }
}

struct Shared<T> {
    slots: Vec<Slot<T>>,
    ready: Mutex<Ready>,
    wake: Condvar,
    wake_standby: Condvar,
}

/// The run queue: the tasks, and which of them have work. Cheap to clone.
pub struct RunQueue<T>(Arc<Shared<T>>);

impl<T> Clone for RunQueue<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// A reference to a run queue that doesn't keep the tasks alive.
pub(crate) struct WeakRunQueue<T>(Weak<Shared<T>>);

impl<T> WeakRunQueue<T> {
    /// The run queue, unless it was dropped.
    pub(crate) fn upgrade(&self) -> Option<RunQueue<T>> {
        self.0.upgrade().map(RunQueue)
    }
}

impl<T: Task> RunQueue<T> {
    /// Creates the run queue of these tasks. None of them is scheduled yet.
    pub fn new(tasks: Vec<T>) -> Self {
        let slots: Vec<_> =
            tasks.into_iter().map(|task| Slot { state: AtomicU8::new(IDLE), task }).collect();
        Self(Arc::new(Shared {
            slots,
            ready: Mutex::default(),
            wake: Condvar::new(),
            wake_standby: Condvar::new(),
        }))
    }

    pub(crate) fn downgrade(&self) -> WeakRunQueue<T> {
        WeakRunQueue(Arc::downgrade(&self.0))
    }

    /// All tasks, in order.
    pub fn tasks(&self) -> impl Iterator<Item = &T> {
        self.0.slots.iter().map(|slot| &slot.task)
    }

    /// The task at an index.
    pub fn task(&self, index: usize) -> Option<&T> {
        self.0.slots.get(index).map(|slot| &slot.task)
    }

    /// Schedules a turn of a task. If the task is running now, it gets another turn, so that
    /// it sees everything that was added before this call.
    pub fn schedule(&self, index: usize) {
        let Some(slot) = self.0.slots.get(index) else { return };
        let next = |state| match state {
            IDLE => Some(QUEUED),
            RUNNING => Some(RUNNING_AGAIN),
            _ => None,
        };
        if slot.state.fetch_update(Ordering::AcqRel, Ordering::Acquire, next) == Ok(IDLE) {
            self.push(index, Wake::IdleWorker);
        }
    }

    /// Runs `short_turn` on this thread if the task is idle, which saves waking a worker. It must
    /// neither block nor run a guest, and returns whether work is left. A task that is queued or
    /// running gets another turn on a worker instead.
    pub(crate) fn run_here(&self, index: usize, short_turn: impl FnOnce(&T) -> bool) {
        let Some(slot) = self.0.slots.get(index) else { return };
        let idle = slot.state.compare_exchange(IDLE, RUNNING, Ordering::AcqRel, Ordering::Acquire);
        if idle.is_ok() {
            self.run_turn(index, slot, short_turn, Wake::IdleWorker);
        } else {
            self.schedule(index);
        }
    }

    /// Starts worker threads, and the standby workers. `stack_bytes` must hold the host's own
    /// frames and the guests' stack.
    ///
    /// # Errors
    /// If a thread can't be started.
    pub fn start(&self, threads: usize, stack_bytes: usize) -> std::io::Result<Workers<T>> {
        self.ready().workers = threads;
        let mut workers = Workers { queue: self.clone(), threads: Vec::new() };
        for number in 0..threads + STANDBY_WORKERS {
            let (queue, worker, is_standby) = (self.clone(), WorkerId(number), number >= threads);
            let thread = thread::Builder::new()
                .name(format!("stead-worker-{number}"))
                .stack_size(stack_bytes)
                .spawn(move || queue.work(worker, is_standby))?;
            workers.threads.push(thread);
        }
        Ok(workers)
    }

    /// Runs the next scheduled task on this thread. Returns `false` if none is scheduled.
    ///
    /// # Panics
    /// If the turn panics: in simulation that is a failure of the run. Panics with the message
    /// [`INJECTED_PANIC`] stop only the task.
    #[cfg(feature = "simulation")]
    pub fn run_next(&self) -> bool {
        let Some(index) = self.ready().tasks.pop_front() else { return false };
        match self.run_queued(index, Wake::IdleWorker) {
            Some(message) if message != INJECTED_PANIC => panic!("{message}"),
            _ => true,
        }
    }

    /// Treats a task as if its turn had panicked.
    #[cfg(feature = "simulation")]
    pub fn inject_panic(&self, index: usize) {
        let Some(slot) = self.0.slots.get(index) else { return };
        self.ready().tasks.retain(|queued| *queued != index);
        slot.state.store(PANICKED, Ordering::Release);
        slot.task.panicked(INJECTED_PANIC);
    }

    fn work(&self, worker: WorkerId, is_standby: bool) {
        if is_standby {
            // Another worker may have to continue the task, because this one returns to standby.
            while let Some(index) = self.wait_as_standby(worker) {
                self.run_queued(index, Wake::IdleWorker);
            }
        } else {
            while let Some(index) = self.wait_for_next(worker) {
                self.run_queued(index, Wake::None);
            }
        }
    }

    fn run_queued(&self, index: usize, wake: Wake) -> Option<String> {
        let slot = self.0.slots.get(index)?;
        slot.state.store(RUNNING, Ordering::Release);
        self.run_turn(index, slot, T::run, wake)
    }

    /// Runs a turn of a task whose state is `RUNNING`. If the turn panics, returns the message, and
    /// the task never runs again.
    fn run_turn(
        &self,
        index: usize,
        slot: &Slot<T>,
        turn: impl FnOnce(&T) -> bool,
        wake: Wake,
    ) -> Option<String> {
        match std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| turn(&slot.task))) {
            Ok(has_more) => {
                self.finish_turn(index, slot, has_more, wake);
                None
            }
            Err(panic) => {
                let message = panic_message(&*panic);
                slot.state.store(PANICKED, Ordering::Release);
                slot.task.panicked(message);
                Some(message.to_owned())
            }
        }
    }

    fn finish_turn(&self, index: usize, slot: &Slot<T>, has_more: bool, wake: Wake) {
        let is_idle = !has_more
            && slot
                .state
                .compare_exchange(RUNNING, IDLE, Ordering::AcqRel, Ordering::Acquire)
                .is_ok();
        if !is_idle {
            slot.state.store(QUEUED, Ordering::Release);
            self.push(index, wake);
        }
    }

    fn push(&self, index: usize, wake: Wake) {
        let mut ready = self.ready();
        ready.tasks.push_back(index);
        let needs_watch = ready.needs_watch();
        let needs_worker = wake == Wake::IdleWorker && ready.idle_workers > 0;
        drop(ready);
        // Without a waiting thread, this would still be a system call.
        if needs_worker {
            self.0.wake.notify_one();
        }
        if needs_watch {
            self.0.wake_standby.notify_one();
        }
    }

    /// Ends the worker's turn and waits for the next. Returns `None` once the workers stop and the
    /// queue is empty.
    fn wait_for_next(&self, worker: WorkerId) -> Option<usize> {
        let mut ready = self.ready();
        ready.turns.retain(|(of, _)| *of != worker);
        loop {
            if let Some(index) = ready.begin_turn(worker) {
                if ready.needs_watch() {
                    self.0.wake_standby.notify_one();
                }
                return Some(index);
            }
            if ready.is_stopping {
                return None;
            }
            ready.idle_workers += 1;
            self.0.wake.wait(&mut ready);
            ready.idle_workers -= 1;
        }
    }

    /// As [`Self::wait_for_next`], for a standby worker: waits until another worker's turn takes
    /// too long. Only one standby worker watches the turns; the others sleep.
    fn wait_as_standby(&self, worker: WorkerId) -> Option<usize> {
        let mut ready = self.ready();
        ready.turns.retain(|(of, _)| *of != worker);
        while !ready.is_stopping {
            let delay = ready.standby_delay(Instant::now());
            if delay.is_zero()
                && let Some(index) = ready.begin_turn(worker)
            {
                if ready.needs_watch() {
                    self.0.wake_standby.notify_one();
                }
                return Some(index);
            }
            if ready.tasks.is_empty() || ready.is_watched {
                self.0.wake_standby.wait(&mut ready);
            } else {
                ready.is_watched = true;
                self.0.wake_standby.wait_for(&mut ready, delay);
                ready.is_watched = false;
            }
        }
        // A turn of this worker may have left work.
        ready.begin_turn(worker)
    }

    fn ready(&self) -> MutexGuard<'_, Ready> {
        // Nothing panics while this lock is held.
        self.0.ready.lock()
    }
}

/// The worker threads. Dropping them finishes all scheduled turns first.
pub struct Workers<T: Task> {
    queue: RunQueue<T>,
    threads: Vec<thread::JoinHandle<()>>,
}

impl<T: Task> Drop for Workers<T> {
    fn drop(&mut self) {
        self.queue.ready().is_stopping = true;
        self.queue.0.wake.notify_all();
        self.queue.0.wake_standby.notify_all();
        for thread in self.threads.drain(..) {
            // A panic outside of a turn was printed to stderr by the panic hook.
            let _ = thread.join();
        }
    }
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> &str {
    match (panic.downcast_ref::<String>(), panic.downcast_ref::<&str>()) {
        (Some(message), _) => message,
        (None, Some(message)) => message,
        (None, None) => "no message",
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, AtomicU64};

    use super::*;

    #[derive(Default)]
    struct Counter {
        inbox: AtomicU64,
        done: AtomicU64,
        inside: AtomicBool,
        poison: AtomicBool,
        /// The turn lasts until this is reset.
        blocks: AtomicBool,
        panic: Mutex<Option<String>>,
    }

    impl Task for Arc<Counter> {
        fn run(&self) -> bool {
            assert!(!self.inside.swap(true, Ordering::SeqCst), "on two workers at once");
            assert!(!self.poison.load(Ordering::SeqCst), "poisoned");
            while self.blocks.load(Ordering::SeqCst) {
                thread::sleep(Duration::from_millis(1));
            }
            let some = self.inbox.load(Ordering::SeqCst).min(3);
            self.inbox.fetch_sub(some, Ordering::SeqCst);
            self.done.fetch_add(some, Ordering::SeqCst);
            self.inside.store(false, Ordering::SeqCst);
            self.inbox.load(Ordering::SeqCst) > 0
        }

        fn panicked(&self, message: &str) {
            *self.panic.lock() = Some(message.to_owned());
        }
    }

    fn counters(count: usize) -> Vec<Arc<Counter>> {
        (0..count).map(|_| Arc::default()).collect()
    }

    #[test]
    fn scheduled_tasks_run_on_one_worker_at_a_time() {
        let tasks = counters(5);
        let queue = RunQueue::new(tasks.clone());
        let workers = queue.start(3, 256 << 10).expect("threads");
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for round in 0..10_000 {
                        tasks[round % 5].inbox.fetch_add(1, Ordering::SeqCst);
                        queue.schedule(round % 5);
                    }
                });
            }
        });
        drop(workers);
        let done: u64 = tasks.iter().map(|task| task.done.load(Ordering::SeqCst)).sum();
        assert_eq!(done, 40_000);
    }

    #[test]
    fn long_turns_are_replaced_by_standby_workers() {
        let tasks = counters(STANDBY_WORKERS + 3);
        let queue = RunQueue::new(tasks.clone());
        let workers = queue.start(1, 256 << 10).expect("threads");
        let (blocking, others) = tasks.split_at(STANDBY_WORKERS);
        for (index, task) in blocking.iter().enumerate() {
            task.blocks.store(true, Ordering::SeqCst);
            queue.schedule(index);
        }
        let start = Instant::now();
        for round in 1..=100 {
            for (index, task) in others.iter().enumerate() {
                task.inbox.fetch_add(1, Ordering::SeqCst);
                queue.schedule(STANDBY_WORKERS + index);
            }
            while others.iter().any(|task| task.done.load(Ordering::SeqCst) < round) {
                assert!(start.elapsed() < Duration::from_secs(60), "a task waits for a long turn");
                thread::yield_now();
            }
        }
        for task in blocking {
            task.blocks.store(false, Ordering::SeqCst);
        }
        drop(workers);
    }

    #[test]
    fn panicked_task_never_runs_again_and_others_do() {
        let tasks = counters(2);
        let queue = RunQueue::new(tasks.clone());
        let workers = queue.start(1, 256 << 10).expect("threads");
        tasks[0].poison.store(true, Ordering::SeqCst);
        queue.schedule(0);
        tasks[1].inbox.store(10, Ordering::SeqCst);
        queue.schedule(1);
        queue.schedule(0);
        drop(workers);
        assert_eq!(tasks[0].panic.lock().as_deref(), Some("poisoned"));
        assert_eq!(tasks[1].done.load(Ordering::SeqCst), 10);
    }
}
