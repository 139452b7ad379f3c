//! The due timers of a partition: sends their commands to the entities.
//!
//! The store has all timers, ordered by due time. Only due ones are in memory. A timer's outcome removes
//! its row, or moves it to the next due time, in the same log entry. So the command takes effect once,
//! also if the leader fails.

use std::collections::BTreeMap;

use stead_model::{Address, Command, EntryId, LogIndex, RequestId, Sender, TimerId, TimestampMs};

use crate::{DueTimer, SendError, StoreFault, StoreReader, retry_delay::retry_delay_ms};

/// The most due timers in memory, besides failing ones.
const DUE_MAX: usize = 256;
/// The most bytes of their arguments.
const DUE_BYTES_MAX: usize = 4 << 20;
/// The most failing timers in memory.
const FAILING_MAX: usize = 4_096;
/// The most bytes of their arguments.
const FAILING_BYTES_MAX: usize = 64 << 20;
/// How long the outcome of a command may take to reach the store. Then the command is sent again, which
/// does nothing if the outcome is recorded.
const APPLY_DELAY_MS: u64 = 1_000;

type TimerKey = (Address, TimerId);

/// A due timer whose row is still in the store.
struct StartedTimer {
    timer: DueTimer,
    /// When the command is sent. `None` while it is being handled.
    send_at: Option<TimestampMs>,
    failures: u32,
}

/// The timers of one term.
#[derive(Default)]
pub struct TimerQueue {
    started: BTreeMap<TimerKey, StartedTimer>,
    failing: usize,
    /// The bytes of the failing timers' arguments.
    failing_bytes: usize,
    /// When the next command of a started timer is sent, or earlier.
    next_send: Option<TimestampMs>,
    /// When the next timer is due that isn't in memory.
    next_due: Option<TimestampMs>,
    /// More timers are due than were read.
    has_more: bool,
    /// The last entry that the store showed when it was read.
    read_through: Option<LogIndex>,
    /// The time of the last call.
    now: TimestampMs,
}

impl TimerQueue {
    /// When a call is needed even without new inputs.
    pub fn next_wake(&self) -> Option<TimestampMs> {
        earliest(self.next_send, self.next_due)
    }

    /// Whether timers are due whose commands are not handled yet. Their retries need turns even if the
    /// clock is set back.
    pub fn has_unhandled(&self) -> bool {
        !self.started.is_empty()
    }

    /// Whether due timers wait until the store shows that others were handled.
    pub fn awaits_store(&self) -> bool {
        self.has_more
    }

    /// The commands to send now. `applied` is the last entry that the store shows.
    pub fn start_due<S: StoreReader>(
        &mut self,
        store: &S,
        applied: LogIndex,
        now: TimestampMs,
    ) -> Result<Vec<Command>, StoreFault> {
        self.set_now(now);
        let is_due = |at: Option<TimestampMs>| at.is_some_and(|at| at <= now);
        if is_due(self.next_due) || self.read_through != Some(applied) {
            self.read(store, now)?;
            self.read_through = Some(applied);
        }
        let mut commands = Vec::new();
        if !is_due(self.next_send) {
            return Ok(commands);
        }
        self.next_send = None;
        for started in self.started.values_mut() {
            if is_due(started.send_at) {
                started.send_at = None;
                commands.push(command(&started.timer));
            }
            self.next_send = earliest(self.next_send, started.send_at);
        }
        Ok(commands)
    }

    /// If the clock was set back, retries move by the same time. Otherwise they would wait until it has
    /// caught up.
    fn set_now(&mut self, now: TimestampMs) {
        let set_back_ms = self.now.get().saturating_sub(now.get());
        if set_back_ms > 0 {
            let shift = |at: TimestampMs| TimestampMs(at.get().saturating_sub(set_back_ms));
            for started in self.started.values_mut() {
                started.send_at = started.send_at.map(shift);
            }
            self.next_send = self.next_send.map(shift);
            // Some timers may not be due any more.
            self.read_through = None;
        }
        self.now = now;
    }

    fn read<S: StoreReader>(&mut self, store: &S, now: TimestampMs) -> Result<(), StoreFault> {
        let count_max = DUE_MAX + self.failing.min(FAILING_MAX);
        let bytes_max = DUE_BYTES_MAX + self.failing_bytes.min(FAILING_BYTES_MAX);
        let (due, next_due) = store.due_timers(now, count_max, bytes_max)?;
        self.has_more = next_due.is_some_and(|next| next <= now);
        self.next_due = next_due.filter(|next| *next > now);
        let mut known = std::mem::take(&mut self.started);
        for timer in due {
            let key = (timer.address.clone(), timer.id.clone());
            let started = known.remove(&key).unwrap_or_else(|| StartedTimer {
                timer,
                send_at: Some(now),
                failures: 0,
            });
            self.started.insert(key, started);
        }
        self.next_send = self.started.values().filter_map(|started| started.send_at).min();
        let failing = self.started.values().filter(|timer| timer.failures > 0);
        (self.failing, self.failing_bytes) = failing
            .fold((0, 0), |(count, bytes), started| (count + 1, bytes + started.timer.body.len()));
        Ok(())
    }

    /// Takes the result of a command. After an error, it is sent again.
    pub fn finish(
        &mut self,
        address: &Address,
        id: &TimerId,
        result: Result<(), SendError>,
        now: TimestampMs,
    ) {
        self.set_now(now);
        let Some(started) = self.started.get_mut(&(address.clone(), id.clone())) else { return };
        let delay_ms = match result {
            Ok(()) => APPLY_DELAY_MS,
            Err(error) => {
                started.failures += 1;
                if started.failures == 1 {
                    tracing::warn!(
                        entity = %address, timer = %id.name, ?error,
                        "a timer's command failed; it is sent again until it is handled"
                    );
                    self.failing += 1;
                    self.failing_bytes += started.timer.body.len();
                    if self.has_more {
                        // Others may take its place.
                        self.read_through = None;
                    }
                }
                retry_delay_ms(started.failures)
            }
        };
        started.send_at = Some(now.plus_ms(delay_ms));
        self.next_send = earliest(self.next_send, started.send_at);
    }
}

fn earliest(a: Option<TimestampMs>, b: Option<TimestampMs>) -> Option<TimestampMs> {
    a.into_iter().chain(b).min()
}

fn command(timer: &DueTimer) -> Command {
    Command {
        address: timer.address.clone(),
        name: timer.command.clone(),
        body: timer.body.clone(),
        request_id: RequestId::Timer(Box::new(timer.id.clone())),
        is_first_attempt: false,
        completed_before: EntryId::default(),
        predecessor: None,
        sender: Sender::Timer(timer.id.name.clone()),
        trace: timer.trace,
        is_deferred: false,
        is_event: false,
        principal: None,
    }
}

#[cfg(test)]
mod tests {
    use stead_model::EffectId;

    use super::*;
    use crate::{engine::tests::memory_store::MemoryStore, retry_delay::RETRY_DELAY_MIN_MS};

    fn timer(entity: &str, due: u64) -> DueTimer {
        DueTimer {
            address: format!("thing/{entity}").parse().expect("an address"),
            id: TimerId { name: "t".into(), set_by: EffectId::default(), due: TimestampMs(due) },
            command: "add".into(),
            body: Default::default(),
            trace: None,
        }
    }

    fn start(queue: &mut TimerQueue, store: &MemoryStore, applied: u64, now: u64) -> Vec<String> {
        let commands = queue.start_due(store, LogIndex(applied), TimestampMs(now));
        commands.expect("readable").iter().map(|c| c.address.id.as_str().to_owned()).collect()
    }

    #[test]
    fn timers_start_when_they_are_due_and_once() {
        let (store, mut queue) = (MemoryStore::default(), TimerQueue::default());
        store.timers.borrow_mut().extend([timer("a", 10), timer("b", 20)]);
        assert_eq!(start(&mut queue, &store, 1, 5), [""; 0]);
        assert_eq!(queue.next_wake(), Some(TimestampMs(10)));
        assert_eq!(start(&mut queue, &store, 1, 12), ["a"]);
        let id = timer("a", 10).id;
        queue.finish(&timer("a", 10).address, &id, Ok(()), TimestampMs(13));
        // The store doesn't show the outcome yet.
        assert_eq!(start(&mut queue, &store, 2, 25), ["b"]);
        store.timers.borrow_mut().remove(0);
        assert_eq!(start(&mut queue, &store, 3, 30), [""; 0]);
        assert_eq!(queue.next_wake(), None);
    }

    /// A command failed while the clock was ahead. After the correction, it was not sent again until the
    /// clock had caught up.
    #[test]
    fn clock_that_is_set_back_delays_no_retry() {
        let (store, mut queue) = (MemoryStore::default(), TimerQueue::default());
        store.timers.borrow_mut().push(timer("a", 10));
        assert_eq!(start(&mut queue, &store, 1, 1_000_000), ["a"]);
        let (DueTimer { address, id, .. }, error) =
            (timer("a", 10), SendError::Other("busy".into()));
        queue.finish(&address, &id, Err(error), TimestampMs(1_000_000));
        assert_eq!(start(&mut queue, &store, 1, 20), [] as [&str; 0]);
        assert_eq!(start(&mut queue, &store, 1, 20 + RETRY_DELAY_MIN_MS), ["a"]);
    }

    #[test]
    fn failed_command_is_sent_again_and_blocks_no_other() {
        let (store, mut queue) = (MemoryStore::default(), TimerQueue::default());
        let count = DUE_MAX + 10;
        store.timers.borrow_mut().extend((0..count).map(|nth| timer(&nth.to_string(), 1)));
        assert_eq!(start(&mut queue, &store, 1, 5).len(), DUE_MAX);
        assert!(queue.awaits_store());
        for nth in 0..DUE_MAX {
            let timer = timer(&nth.to_string(), 1);
            queue.finish(
                &timer.address,
                &timer.id,
                Err(SendError::Receiver("a trap".into())),
                TimestampMs(5),
            );
        }
        assert_eq!(start(&mut queue, &store, 2, 6).len(), 10);
        assert_eq!(start(&mut queue, &store, 2, 5 + RETRY_DELAY_MIN_MS).len(), DUE_MAX);
    }
}
