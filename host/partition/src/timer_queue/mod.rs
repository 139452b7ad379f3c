//! The due timers of a partition: sends their commands to the entities.
//!
//! The store has all timers, ordered by due time. Only due ones are in memory. A timer's outcome removes
//! its row, or moves it to the next due time, in the same log entry. So the command takes effect once,
//! also if the leader fails.
//!
//! One scan follows the clock through the store's timers. Each type has room for some timers. The scan
//! passes the timers of a type without room, and that type reads its *backlog* later. So no type delays
//! the timers of another.

#[cfg(test)]
mod tests;
mod type_timers;
mod unapplied;

use std::{collections::BTreeMap, sync::Arc};

use stead_model::{
    Address, Command, EntityType, Item, LogIndex, RequestId, Timer, TimerFailure, TimerId,
    TimerPosition, TimestampMs,
};

use self::{
    type_timers::{TypeTimers, Usage},
    unapplied::UnappliedTimers,
};
use crate::{SendError, StoreFault, StoreReader};

/// The most timers that one read returns.
const PAGE: Usage = Usage { count: 256, bytes: 4 << 20 };
/// Up to this many failing timers of all types take no room from other timers of their type.
const FAILING_MAX: Usage = Usage { count: 4_096, bytes: 64 << 20 };

/// The timers of one term.
#[derive(Default)]
pub struct TimerQueue {
    /// The types with due timers.
    types: BTreeMap<EntityType, TypeTimers>,
    /// Each timer before this position is started, in a backlog, or not applied yet.
    scanned: TimerPosition,
    /// When the store must be read again, even if it doesn't change.
    next_read: Option<TimestampMs>,
    /// The last entry that the store showed when it was read.
    read_through: Option<LogIndex>,
    unapplied: UnappliedTimers,
    /// The time of the last call.
    now: TimestampMs,
}

impl TimerQueue {
    /// When a call is needed even without new inputs.
    pub fn next_wake(&self) -> Option<TimestampMs> {
        let sends = self.types.values().filter_map(TypeTimers::next_send);
        sends.chain(self.next_read).chain(self.unapplied.next_due()).min()
    }

    /// Whether timers are due whose commands are not handled yet. Their retries need turns even if the
    /// clock is set back.
    pub fn has_unhandled(&self) -> bool {
        !self.types.is_empty()
    }

    /// The number of timers in memory whose commands keep failing.
    pub fn stuck_count(&self) -> usize {
        self.types.values().map(|timers| timers.stuck).sum()
    }

    /// Names one of these timers, with its error.
    pub fn stuck_example(&self) -> Option<Arc<str>> {
        self.types.values().find(|timers| timers.stuck > 0)?.last_stuck.clone()
    }

    /// The timers of an entity whose commands have failed.
    pub fn failures_of(&self, address: &Address) -> Vec<TimerFailure> {
        self.types
            .get(&address.entity_type)
            .map(|timers| timers.failures_of(address))
            .unwrap_or_default()
    }

    /// Whether the store should apply the committed entries now, because due timers wait for that.
    pub fn requests_apply(&mut self) -> bool {
        self.unapplied.take_due(self.now) || self.types.values().any(TypeTimers::awaits_store)
    }

    /// The earliest due time that the items of a log entry give to a timer.
    pub fn earliest_due(&self, items: &[Item], appended_at: TimestampMs) -> Option<TimestampMs> {
        let mut due = None;
        for item in items {
            if let Item::TimerDue { due: logged, .. } = item {
                due = earliest(due, *logged);
            }
            let Item::Outcome(outcome) = item else { continue };
            if let RequestId::Timer(id) = &outcome.request_id {
                due = earliest(due, self.due_after(&outcome.address, id, appended_at));
            }
            for effect in outcome.effects.iter().filter(|effect| effect.kind == Timer::SET) {
                let timer = Timer::parse(&effect.body).ok();
                due = earliest(due, timer.and_then(|timer| timer.first_due(appended_at)));
            }
        }
        due
    }

    /// When a timer is due again after its command was handled, or earlier.
    fn due_after(&self, address: &Address, id: &TimerId, now: TimestampMs) -> Option<TimestampMs> {
        match self.types.get(&address.entity_type).and_then(|timers| timers.get(address, id)) {
            Some(timer) => timer.schedule.as_ref()?.next_due(id.due, now),
            // An earlier leader has sent the command.
            None => Some(id.due),
        }
    }

    /// Takes the commit of an entry, with its [earliest due time](Self::earliest_due).
    pub fn committed(&mut self, index: LogIndex, due: TimestampMs) {
        self.unapplied.push(index, due);
    }

    /// The commands to send now. `applied` is the last entry that the store shows.
    pub fn start_due<S: StoreReader>(
        &mut self,
        store: &S,
        applied: LogIndex,
        now: TimestampMs,
    ) -> Result<Vec<Command>, StoreFault> {
        self.set_now(now);
        if let Some(due) = self.unapplied.pop_applied(applied) {
            self.rewind(due);
        }
        if self.next_read.is_some_and(|at| at <= now) || self.read_through != Some(applied) {
            // After a fault, the next turn reads again. None is requested for that.
            (self.next_read, self.read_through) = (None, None);
            self.read(store, now)?;
            self.read_through = Some(applied);
        }
        let mut commands = Vec::new();
        for timers in self.types.values_mut() {
            if timers.send_due(store, now, &mut commands)? {
                self.next_read = Some(now);
            }
        }
        self.types.retain(|_, timers| !timers.is_empty());
        Ok(commands)
    }

    /// Has the scan read the timers from a due time on again.
    fn rewind(&mut self, due: TimestampMs) {
        self.scanned = std::mem::take(&mut self.scanned).min(TimerPosition::at(due));
        self.read_through = None;
    }

    fn set_now(&mut self, now: TimestampMs) {
        let set_back_ms = self.now.get().saturating_sub(now.get());
        if set_back_ms > 0 {
            self.types.values_mut().for_each(|timers| timers.set_clock_back(set_back_ms, now));
            self.rewind(now);
        }
        self.now = now;
    }

    /// Reads one page for each backlog that has room, and one for the scan.
    fn read<S: StoreReader>(&mut self, store: &S, now: TimestampMs) -> Result<(), StoreFault> {
        let failing: Usage = self.types.values().map(TypeTimers::failing).sum();
        for (entity_type, timers) in &mut self.types {
            timers.failing_take_room = !failing.is_below(FAILING_MAX);
            timers.forget_handled(store)?;
            if let Some(from) = timers.take_backlog_to_read() {
                let (page, next) = store.due_timers(&from, now, PAGE.count, PAGE.bytes)?;
                let page = page.into_iter().filter(|one| one.address.entity_type == *entity_type);
                page.for_each(|timer| timers.offer(timer, now));
                if let Some(next) = next.filter(|next| *next <= self.scanned) {
                    timers.add_backlog(next);
                }
            }
        }
        let (page, next) = store.due_timers(&self.scanned, now, PAGE.count, PAGE.bytes)?;
        if let Some(last) = page.last() {
            let next_due = next.as_ref().filter(|next| next.due <= now);
            self.scanned = next_due.unwrap_or(&last.position).clone();
        }
        for timer in page {
            self.types.entry(timer.address.entity_type.clone()).or_default().offer(timer, now);
        }
        let can_read = self.types.values().any(TypeTimers::can_read_backlog);
        self.next_read = if can_read { Some(now) } else { next.map(|next| next.due) };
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
        let Some(timers) = self.types.get_mut(&address.entity_type) else { return };
        timers.finish(address, id, result, now);
        // The store may show the outcome already, and a failing timer makes room.
        self.read_through = None;
    }
}

fn earliest(a: Option<TimestampMs>, b: Option<TimestampMs>) -> Option<TimestampMs> {
    a.into_iter().chain(b).min()
}
