//! The outbox's backlog: committed effects that are not in its queues yet.
//!
//! Usually an effect enters the queues when its log entry is committed. It is read from the store instead if it is from
//! an earlier term, if the outbox was full, or if the store has requeued it. Later effects must not overtake it.

use std::collections::{BTreeMap, BTreeSet};

use stead_model::{EffectId, EventQueueId, LogIndex, SubscriptionId};

use crate::{PendingEffect, StoreFault, StoreReader};

/// The most effects that wait in memory for earlier effects, and the most bytes. More are read from the store, too.
const WAITING_MAX: usize = 1_024;
const WAITING_BYTES_MAX: usize = 1 << 20;

/// Passes committed effects on in the order of their ids, each once.
#[derive(Default)]
pub(super) struct Backlog {
    /// The last effect that was passed on.
    last_loaded: EffectId,
    /// Set if only the store has the effects after `last_loaded`, up to this log entry.
    stored_through: Option<LogIndex>,
    /// The effects after `stored_through`. If they were read from the store, a busy partition would never catch up.
    waiting: Vec<PendingEffect>,
    waiting_bytes: usize,
    /// The store is read again when it has applied this entry.
    next_read: LogIndex,
    /// The last entry that has parked events. Until it is applied, the store lists these events as pending.
    last_blocking_entry: LogIndex,
    /// The queues whose new events the store parks. Valid while `stored_through` is `None`.
    blocked: BTreeMap<SubscriptionId, BTreeSet<EventQueueId>>,
}

impl Backlog {
    /// Creates the backlog of a new term. The store has the effects of earlier terms.
    pub fn new() -> Self {
        Self { stored_through: Some(LogIndex(0)), ..Self::default() }
    }

    /// Whether all committed effects were passed on.
    pub fn is_caught_up(&self) -> bool {
        self.stored_through.is_none()
    }

    /// The number of a subscription's event queues that are blocked.
    pub fn blocked_queues(&self, subscription: &SubscriptionId) -> usize {
        self.blocked.get(subscription).map_or(0, BTreeSet::len)
    }

    /// Takes an effect of a committed entry. Returns it if it can enter the outbox's queues now.
    pub fn add(&mut self, effect: PendingEffect, has_space: bool) -> Option<PendingEffect> {
        let index = effect.id.entry.index;
        let can_wait = self.waiting.len() < WAITING_MAX && self.waiting_bytes < WAITING_BYTES_MAX;
        if effect.id <= self.last_loaded || self.stored_through >= Some(index) {
            // `read` has returned this effect, or will return it.
        } else if !has_space || !can_wait {
            self.read_later(index);
        } else if !self.is_caught_up() {
            self.waiting_bytes += effect.effect.body.len();
            self.waiting.push(effect);
        } else if !self.is_parked(&effect) {
            self.last_loaded = effect.id;
            return Some(effect);
        }
        None
    }

    /// The effects up to this committed entry must be read from the store.
    pub fn read_later(&mut self, index: LogIndex) {
        self.stored_through = Some(index);
        self.next_read = self.next_read.min(index);
        self.take_waiting();
    }

    /// This committed entry blocks an event queue.
    pub fn queue_blocked(&mut self, index: LogIndex) {
        self.last_blocking_entry = index;
        self.read_later(index);
    }

    /// Returns the next effects, or none if the store has to apply further entries first.
    pub fn read<S: StoreReader>(
        &mut self,
        store: &S,
        applied: LogIndex,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<PendingEffect>, StoreFault> {
        let is_readable = applied >= self.next_read.max(self.last_blocking_entry);
        let Some(through) = self.stored_through.filter(|_| is_readable) else {
            return Ok(Vec::new());
        };
        // The queues are read first. If one is not blocked any more, the effects then include its requeued events.
        let blocked = (applied >= through).then(|| store.blocked_queues()).transpose()?;
        let effects = store.pending_effects(self.last_loaded, count_max, bytes_max)?;
        if let Some(last) = effects.last() {
            self.last_loaded = last.id;
            return Ok(effects);
        }
        self.next_read = applied.next();
        Ok(blocked.map_or(effects, |blocked| self.catch_up(blocked)))
    }

    /// Ends reading from the store. Returns the effects that have waited.
    fn catch_up(&mut self, blocked: Vec<EventQueueId>) -> Vec<PendingEffect> {
        self.stored_through = None;
        self.blocked.clear();
        for queue in blocked {
            self.blocked.entry(queue.subscription()).or_default().insert(queue);
        }
        self.take_waiting().into_iter().filter_map(|effect| self.add(effect, true)).collect()
    }

    fn take_waiting(&mut self) -> Vec<PendingEffect> {
        self.waiting_bytes = 0;
        std::mem::take(&mut self.waiting)
    }

    fn is_parked(&self, effect: &PendingEffect) -> bool {
        let Some(id) = &effect.subscription else { return false };
        let blocked = self.blocked.get(id);
        blocked.is_some_and(|queues| {
            queues.contains(&EventQueueId::of(id, &effect.from, &effect.effect))
        })
    }
}
