//! The thread that gives partitions their periodic turns, and those for due timers.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use crate::{clock::Clock, partitions::Partitions, sandbox_guests::SandboxGuests};

/// How often partitions with instances or queued requests get a turn.
const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest time between two wake-ups, however often partitions ask for them.
const WAKE_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The running thread.
pub struct Ticker {
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Ticker {
    pub fn start(partitions: Partitions<SandboxGuests>, clock: Clock) -> std::io::Result<Self> {
        let is_stopped = Arc::new(AtomicBool::new(false));
        let thread = std::thread::Builder::new().name("stead-ticker".into()).spawn({
            let is_stopped = Arc::clone(&is_stopped);
            move || run(&partitions, &clock, &is_stopped)
        })?;
        Ok(Self { is_stopped, thread: Some(thread) })
    }

    pub fn stop(&mut self) {
        self.is_stopped.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.stop();
    }
}

fn run(partitions: &Partitions<SandboxGuests>, clock: &Clock, is_stopped: &AtomicBool) {
    partitions.alarm().register();
    let mut next_tick = Instant::now() + TICK_INTERVAL;
    while !is_stopped.load(Ordering::Acquire) {
        let woke_at = Instant::now();
        if woke_at >= next_tick {
            next_tick = woke_at + TICK_INTERVAL;
            partitions.tick();
        }
        let alarm = partitions.alarm().reset(|| partitions.wake_due());
        let until_alarm = Duration::from_millis(alarm.get().saturating_sub(clock.now().get()));
        std::thread::park_timeout(until_alarm.min(next_tick - woke_at));
        std::thread::sleep(WAKE_INTERVAL_MIN.saturating_sub(woke_at.elapsed()));
    }
}
