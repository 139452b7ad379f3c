//! Circuit breakers: refuse requests to entities whose calls keep reaching their time limit.
//!
//! Such a call blocks the partition and a worker thread until it is interrupted. After a few in a
//! row, the entity's circuit is open: requests are refused for a while, then one is let through. If
//! that call reaches its limit, too, the next pause is longer. A completed call closes the circuit.

use std::{collections::BTreeMap, time::Duration};

use stead_model::{Address, Backoff, EntityType, TimestampMs};

use super::{Engine, EngineContext, entities::EntityKey};
use crate::{
    CircuitScope, Guests, Response,
    timeout_budget::{ActiveCall, BudgetError},
};

/// The number of calls in a row that reach their limit before the circuit opens.
const TIMEOUTS_MAX: u32 = 3;
/// The first pause. Each further pause is twice as long, up to the maximum.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// The most entities that are tracked.
const TRACKED_MAX: usize = 1_024;

/// The entities whose last call reached its time limit.
#[derive(Default)]
pub struct CircuitBreakers(BTreeMap<Address, Breaker>);

#[derive(Default)]
struct Breaker {
    /// Calls in a row that reached their limit.
    timeouts: u32,
    /// Requests are refused until then.
    retry_at: TimestampMs,
    /// Until then, the entity doesn't charge the budget of its type again.
    charged_until: TimestampMs,
}

impl CircuitBreakers {
    /// Counts a call that reached its limit. If too many entities are tracked, the one that would
    /// be retried first is forgotten. Returns whether the call charges the budget of the type: only
    /// the first one in a row does, and at most once in ten seconds.
    fn call_timed_out(&mut self, address: &Address, now: TimestampMs) -> bool {
        if self.0.len() >= TRACKED_MAX && !self.0.contains_key(address) {
            let soonest = self.0.iter().min_by_key(|(_, breaker)| breaker.retry_at);
            if let Some(soonest) = soonest.map(|(address, _)| address.clone()) {
                self.0.remove(&soonest);
            }
        }
        let breaker = self.0.entry(address.clone()).or_default();
        breaker.timeouts = breaker.timeouts.saturating_add(1);
        if let Some(earlier_pauses) = breaker.timeouts.checked_sub(TIMEOUTS_MAX) {
            let pause = Backoff::new(PAUSE_MIN, PAUSE_MAX).delay(earlier_pauses);
            breaker.retry_at = now.plus_ms(milliseconds(pause));
        }
        let is_charged = breaker.timeouts == 1 && now >= breaker.charged_until;
        if is_charged {
            breaker.charged_until = now.plus_ms(milliseconds(PAUSE_MIN));
        }
        is_charged
    }

    /// How long requests to an entity are refused; `None` if its circuit is closed.
    pub(super) fn open_ms(&self, address: &Address, now: TimestampMs) -> Option<u64> {
        let left_ms = self.0.get(address)?.retry_at.get().saturating_sub(now.get());
        // A longer pause means that the clock was set back.
        (1..=milliseconds(PAUSE_MAX)).contains(&left_ms).then_some(left_ms)
    }

    /// Closes the circuits of a type whose code changed.
    pub fn close_type(&mut self, entity_type: &EntityType) {
        self.0.retain(|address, _| address.entity_type != *entity_type);
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Why an entity can't be called now.
pub(super) enum StartCallError {
    /// The request waits until fewer calls are in progress.
    Busy,
    /// The caller gets this response.
    CircuitOpen(Response),
}

impl StartCallError {
    fn circuit_open(scope: CircuitScope, retry_after_ms: u64) -> Self {
        Self::CircuitOpen(Response::CircuitOpen { scope, retry_after_ms })
    }
}

impl From<BudgetError> for StartCallError {
    fn from(error: BudgetError) -> Self {
        match error {
            BudgetError::Busy => Self::Busy,
            BudgetError::Exhausted { retry_after_ms } => {
                Self::circuit_open(CircuitScope::Type, retry_after_ms)
            }
        }
    }
}

impl<G: Guests, C> Engine<G, C> {
    /// Decides whether an entity may be called. The value must be held until the call has ended.
    ///
    /// Entities that responded before have twice the budget. So they are still called when others
    /// have used it up.
    pub(super) fn start_call<S>(
        &self,
        key: EntityKey,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Result<Option<ActiveCall>, StartCallError> {
        let Some(entity) = self.entities.get(key) else { return Ok(None) };
        let Some(deployed) = self.types.get(&entity.address.entity_type) else { return Ok(None) };
        let budget = &deployed.deployment.timeout_budget;
        let calls_max = self.config.unresponsive_calls_max;
        if entity.is_responsive {
            if !budget.has_debt(cx.now) {
                return Ok(None);
            }
            return Ok(Some(budget.start_call(calls_max * 2, cx.now)?));
        }
        if let Some(retry_after_ms) = self.circuit_breakers.open_ms(&entity.address, cx.now) {
            return Err(StartCallError::circuit_open(CircuitScope::Entity, retry_after_ms));
        }
        Ok(Some(budget.start_call(calls_max, cx.now)?))
    }

    /// Counts a call that reached its time limit.
    pub(super) fn call_timed_out<S>(
        &mut self,
        address: &Address,
        lost_ms: u64,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        cx.read_clock();
        if self.circuit_breakers.call_timed_out(address, cx.now)
            && let Some(deployed) = self.types.get(&address.entity_type)
        {
            deployed.deployment.timeout_budget.charge(lost_ms, cx.now);
        }
        if let Some(key) = self.entities.find(address)
            && let Some(entity) = self.entities.get_mut(key)
        {
            entity.is_responsive = false;
        }
    }

    /// Closes the circuit of an entity that completed a call.
    pub(super) fn call_completed(&mut self, key: EntityKey) {
        let Some(entity) = self.entities.get_mut(key) else { return };
        if !std::mem::replace(&mut entity.is_responsive, true)
            && let Some(breaker) = self.circuit_breakers.0.get_mut(&entity.address)
        {
            breaker.timeouts = 0;
            breaker.retry_at = TimestampMs::default();
        }
    }
}
