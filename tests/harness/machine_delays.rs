//! Measures how long the machine itself delays threads and disk writes, to distinguish a node's pause from a pause of
//! the machine.

use std::{
    fs::File,
    io,
    os::unix::fs::FileExt as _,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// The time between two measurements.
const INTERVAL: Duration = Duration::from_millis(5);
/// Shorter delays are not kept.
const DELAY_MIN: Duration = Duration::from_millis(5);

/// Two threads that measure until this is dropped.
pub struct MachineDelays {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    delays: Mutex<Vec<Delay>>,
    is_stopping: AtomicBool,
}

struct Delay {
    kind: DelayKind,
    start: Instant,
    duration: Duration,
}

/// What took too long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DelayKind {
    /// A thread slept longer than it asked for.
    Sleep,
    /// `fdatasync` after a write of 4 KiB.
    Sync,
}

impl MachineDelays {
    /// Starts to measure, with a file in `directory`.
    ///
    /// # Errors
    /// If the file can't be created.
    pub fn start(directory: &Path) -> io::Result<Self> {
        let file = File::create(directory.join("machine-delays"))?;
        let shared = Arc::new(Shared::default());
        let sync = move || {
            // A failed write counts as fast.
            let _ = file.write_all_at(&[0x5A; 4096], 0).and_then(|()| file.sync_data());
        };
        let measure = |kind, action: Box<dyn Fn() + Send>, expected| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || shared.measure(kind, &*action, expected))
        };
        let threads = vec![
            measure(DelayKind::Sleep, Box::new(|| thread::sleep(INTERVAL)), INTERVAL),
            measure(DelayKind::Sync, Box::new(sync), Duration::ZERO),
        ];
        Ok(Self { shared, threads })
    }

    /// The longest delay of a kind that overlaps with the time between two moments.
    #[must_use]
    pub fn longest(&self, kind: DelayKind, from: Instant, until: Instant) -> Duration {
        let delays = self.shared.delays.lock().expect("no thread has panicked");
        let overlapping = delays.iter().rev().filter(|delay| {
            delay.kind == kind && delay.start < until && delay.start + delay.duration > from
        });
        overlapping.map(|delay| delay.duration).max().unwrap_or_default()
    }
}

impl Shared {
    fn measure(&self, kind: DelayKind, action: &dyn Fn(), expected: Duration) {
        while !self.is_stopping.load(Ordering::Relaxed) {
            let start = Instant::now();
            action();
            let duration = start.elapsed().saturating_sub(expected);
            if duration >= DELAY_MIN {
                let mut delays = self.delays.lock().expect("no thread has panicked");
                delays.push(Delay { kind, start, duration });
            }
            if kind == DelayKind::Sync {
                thread::sleep(INTERVAL);
            }
        }
    }
}

impl Drop for MachineDelays {
    fn drop(&mut self) {
        self.shared.is_stopping.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // A panic was printed already.
            let _ = thread.join();
        }
    }
}
