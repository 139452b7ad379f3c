//! The due timers of one entity type: their commands, retries and backlog.

use std::{collections::BTreeMap, iter::Sum, sync::Arc};

use stead_model::{
    Address, Command, Origin, RequestId, TimerFailure, TimerId, TimerPosition, TimestampMs,
};

use super::earliest;
use crate::{DueTimer, SendError, StoreFault, StoreReader, retry_delay::retry_delay_ms};

/// The most timers of a type in memory, besides failing ones.
pub const ROOM: Usage = Usage { count: 256, bytes: 4 << 20 };
/// A backlog is read when the type uses less than this. So a read isn't wasted on a single timer.
const REFILL: Usage = Usage { count: ROOM.count / 2, bytes: ROOM.bytes / 2 };
/// How long the outcome of a command may take to reach the store. Then the command is sent again, which
/// does nothing if the outcome is recorded.
const APPLY_DELAY_MS: u64 = 1_000;
/// After so many failures, a timer is a problem of the node. Fewer are usual while leaders change.
const STUCK_FAILURES: u32 = 5;
/// Errors may contain the text of an entity.
const ERROR_CHARS_MAX: usize = 250;

type TimerKey = (Address, TimerId);

/// A number of timers, and the bytes of their arguments.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    pub count: usize,
    pub bytes: usize,
}

impl Usage {
    pub fn is_below(self, limit: Self) -> bool {
        self.count < limit.count && self.bytes < limit.bytes
    }

    fn add(&mut self, timer: &DueTimer) {
        *self = Self { count: self.count + 1, bytes: self.bytes + timer.body.len() };
    }

    fn remove(&mut self, timer: &DueTimer) {
        *self = Self { count: self.count - 1, bytes: self.bytes - timer.body.len() };
    }
}

impl Sum for Usage {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        let add = |a: Self, b: Self| Self { count: a.count + b.count, bytes: a.bytes + b.bytes };
        parts.fold(Self::default(), add)
    }
}

/// A due timer whose row is still in the store.
struct StartedTimer {
    timer: DueTimer,
    /// When the command is sent. `None` while it is being handled.
    send_at: Option<TimestampMs>,
    was_sent: bool,
    failures: u32,
    last_error: Box<str>,
}

/// The due timers of one entity type.
#[derive(Default)]
pub struct TypeTimers {
    started: BTreeMap<TimerKey, StartedTimer>,
    /// The started timers whose commands were handled.
    handled: Vec<TimerKey>,
    /// The started timers that have never failed.
    sound: Usage,
    failing: Usage,
    /// The number of timers with [`STUCK_FAILURES`].
    pub stuck: usize,
    /// Names the one that has failed last, with its error.
    pub last_stuck: Option<Arc<str>>,
    /// Set while the partition has too many failing timers.
    pub failing_take_room: bool,
    /// When the next command is sent, or earlier.
    next_send: Option<TimestampMs>,
    /// From here on, the scan has passed timers of this type.
    backlog: Option<TimerPosition>,
}

impl TypeTimers {
    pub fn is_empty(&self) -> bool {
        self.started.is_empty() && self.backlog.is_none()
    }

    pub fn get(&self, address: &Address, id: &TimerId) -> Option<&DueTimer> {
        self.started.get(&(address.clone(), id.clone())).map(|started| &started.timer)
    }

    pub fn failing(&self) -> Usage {
        self.failing
    }

    pub fn failures_of(&self, address: &Address) -> Vec<TimerFailure> {
        let failed = self.started.iter().filter(|((of, _), one)| of == address && one.failures > 0);
        let failures = failed.map(|((_, id), started)| TimerFailure {
            name: id.name.clone(),
            due: id.due,
            failures: started.failures,
            last_error: started.last_error.clone(),
        });
        failures.collect()
    }

    pub fn next_send(&self) -> Option<TimestampMs> {
        self.next_send
    }

    /// Whether the backlog waits until the store shows that other timers were handled.
    pub fn awaits_store(&self) -> bool {
        self.backlog.is_some() && !self.handled.is_empty()
    }

    fn used(&self) -> Usage {
        [self.sound].into_iter().chain(self.failing_take_room.then_some(self.failing)).sum()
    }

    pub fn can_read_backlog(&self) -> bool {
        self.backlog.is_some() && self.used().is_below(REFILL)
    }

    pub fn take_backlog_to_read(&mut self) -> Option<TimerPosition> {
        if self.can_read_backlog() { self.backlog.take() } else { None }
    }

    pub fn add_backlog(&mut self, from: TimerPosition) {
        self.backlog = self.backlog.take().into_iter().chain([from]).min();
    }

    /// Starts a due timer, or leaves it to the backlog.
    pub fn offer(&mut self, timer: DueTimer, now: TimestampMs) {
        if self.backlog.as_ref().is_some_and(|from| *from <= timer.position) {
            return;
        }
        let key = (timer.address.clone(), timer.id.clone());
        if self.started.contains_key(&key) {
            return;
        }
        if !self.used().is_below(ROOM) {
            return self.add_backlog(timer.position);
        }
        self.sound.add(&timer);
        let started = StartedTimer {
            timer,
            send_at: Some(now),
            was_sent: false,
            failures: 0,
            last_error: "".into(),
        };
        self.started.insert(key, started);
        self.next_send = earliest(self.next_send, Some(now));
    }

    /// Forgets the timers whose outcome the store shows.
    pub fn forget_handled<S: StoreReader>(&mut self, store: &S) -> Result<(), StoreFault> {
        for key in std::mem::take(&mut self.handled) {
            if is_pending(store, &key)? {
                self.handled.push(key);
            } else {
                self.forget(&key);
            }
        }
        Ok(())
    }

    fn forget(&mut self, key: &TimerKey) {
        let Some(StartedTimer { timer, failures, .. }) = self.started.remove(key) else { return };
        self.stuck -= usize::from(failures >= STUCK_FAILURES);
        if failures == 0 { self.sound.remove(&timer) } else { self.failing.remove(&timer) }
    }

    /// Adds the commands to send now. Returns whether timers were forgotten instead, because they are
    /// cancelled or handled.
    pub fn send_due<S: StoreReader>(
        &mut self,
        store: &S,
        now: TimestampMs,
        commands: &mut Vec<Command>,
    ) -> Result<bool, StoreFault> {
        if self.next_send.is_none_or(|at| at > now) {
            return Ok(false);
        }
        self.next_send = None;
        let mut gone = Vec::new();
        for (key, started) in &mut self.started {
            if started.send_at.is_some_and(|at| at <= now) {
                started.send_at = None;
                if std::mem::replace(&mut started.was_sent, true) && !is_pending(store, key)? {
                    gone.push(key.clone());
                } else {
                    commands.push(command(&started.timer));
                }
            }
            self.next_send = earliest(self.next_send, started.send_at);
        }
        gone.iter().for_each(|key| self.forget(key));
        Ok(!gone.is_empty())
    }

    /// Takes the result of a command.
    pub fn finish(
        &mut self,
        address: &Address,
        id: &TimerId,
        result: Result<(), SendError>,
        now: TimestampMs,
    ) {
        let key = (address.clone(), id.clone());
        let Some(started) = self.started.get_mut(&key) else { return };
        let delay_ms = match result {
            Ok(()) => {
                if !self.handled.contains(&key) {
                    self.handled.push(key);
                }
                APPLY_DELAY_MS
            }
            Err(
                SendError::Receiver(error)
                | SendError::LeadersCrashed(error)
                | SendError::Other(error),
            ) => {
                let error: String = error.chars().take(ERROR_CHARS_MAX).collect();
                started.failures = started.failures.saturating_add(1);
                self.stuck += usize::from(started.failures == STUCK_FAILURES);
                if started.failures >= STUCK_FAILURES {
                    self.last_stuck = Some(format!("{:?} of {address}: {error}", id.name).into());
                }
                if started.failures == 1 {
                    tracing::warn!(
                        entity = %address, timer = %id.name, error,
                        "a timer's command failed; it is sent again until it is handled"
                    );
                    self.sound.remove(&started.timer);
                    self.failing.add(&started.timer);
                }
                started.last_error = error.into();
                retry_delay_ms(started.failures)
            }
        };
        started.send_at = Some(now.plus_ms(delay_ms));
        self.next_send = earliest(self.next_send, started.send_at);
    }

    /// Forgets the timers that aren't due any more. Retries move with the clock; otherwise they would wait
    /// until it has caught up.
    pub fn set_clock_back(&mut self, by_ms: u64, now: TimestampMs) {
        let early: Vec<_> = self.started.keys().filter(|(_, id)| id.due > now).cloned().collect();
        early.iter().for_each(|key| self.forget(key));
        self.handled.retain(|(_, id)| id.due <= now);
        let shift = |at: TimestampMs| TimestampMs(at.get().saturating_sub(by_ms));
        for started in self.started.values_mut() {
            started.send_at = started.send_at.map(shift);
        }
        self.next_send = self.next_send.map(shift);
        self.backlog.take_if(|from| from.due > now);
    }
}

/// Whether the store still has a timer's row with this due time.
fn is_pending<S: StoreReader>(store: &S, (address, id): &TimerKey) -> Result<bool, StoreFault> {
    Ok(store.reply(address, &RequestId::Timer(Box::new(id.clone())))?.is_none())
}

fn command(timer: &DueTimer) -> Command {
    Command {
        address: timer.address.clone(),
        name: timer.command.clone(),
        body: timer.body.clone(),
        request_id: RequestId::Timer(Box::new(timer.id.clone())),
        origin: Origin::Timer(timer.id.name.clone()),
        trace: timer.trace,
        principal: None,
    }
}
