//! What operators do with an entity without running its code. Each operation is one method of [`Leader`].

use stead_model::{Address, EffectId, Item, ProducerName, TimerFailure, TimestampMs};

use super::{Activation, Engine, EngineContext};
use crate::{ActivationStatus, Guests, Response, StoreReader, timer_queue::TimerQueue};

/// The approximate size of an operator's change, without texts.
const CHANGE_BYTES: usize = 64;

/// Runs in a turn of the partition's leader. Its result is valid if the response is [`Response::OperationDone`].
pub type Operation<G, C> = Box<dyn FnOnce(&mut Leader<'_, G, C>) + Send>;

/// The leader of a partition during one [`Operation`].
pub struct Leader<'a, G: Guests, C> {
    engine: &'a mut Engine<G, C>,
    timers: &'a TimerQueue,
    guests: &'a G,
    store: &'a dyn StoreReader,
    now: TimestampMs,
    response: Response,
    /// Whether the response waits for the commit of the open batch.
    has_recorded: bool,
}

impl<G: Guests, C> Leader<'_, G, C> {
    /// Returns an entity's activation status, without activating the entity.
    pub fn activation_status(&mut self, address: &Address) -> ActivationStatus {
        self.require_read_index();
        self.engine.activation_status(address, self.guests, self.now)
    }

    /// Returns the timers of an entity whose commands have failed.
    #[must_use]
    pub fn timer_failures(&self, address: &Address) -> Vec<TimerFailure> {
        self.timers.failures_of(address)
    }

    /// Cancels a timer of an entity, also if its type isn't deployed.
    pub fn cancel_timer(&mut self, address: &Address, name: &str) {
        if self.record(Item::CancelledTimer(address.clone(), name.into()), name.len()) {
            self.engine.batches.change_timer(address, name);
        }
    }

    /// Drops a dead letter, or sends it again.
    pub fn resolve_dead_letter(&mut self, id: EffectId, is_retried: bool) {
        self.record(Item::ResolvedDeadLetter { id, is_retried }, 0);
    }

    /// Forgets a producer. Returns whether the partition knew it.
    pub fn delete_producer(&mut self, name: &ProducerName) -> bool {
        let is_known = self.engine.has_producer(name, self.store);
        match (is_known, self.engine.refusal()) {
            (Err(fault), _) => self.response = Response::Unavailable(fault.to_string()),
            (Ok(_), Some(refusal)) => self.response = refusal,
            (Ok(false), None) => self.require_read_index(),
            (Ok(true), None) => {
                self.engine.set_producer(name, None);
                self.has_recorded = true;
            }
        }
        self.has_recorded
    }

    /// Adds an item to the open batch. Returns false if the partition refuses the operation.
    fn record(&mut self, item: Item, text_bytes: usize) -> bool {
        match self.engine.refusal() {
            Some(refusal) => self.response = refusal,
            None => {
                self.engine.batches.push(item, CHANGE_BYTES + text_bytes);
                self.has_recorded = true;
            }
        }
        self.has_recorded
    }

    fn require_read_index(&mut self) {
        if let Response::OperationDone { needs_read_index } = &mut self.response {
            *needs_read_index = true;
        }
    }

    /// Runs an operation, and responds when its changes are committed.
    pub(crate) fn run<S: StoreReader>(
        engine: &mut Engine<G, C>,
        timers: &TimerQueue,
        operation: Operation<G, C>,
        caller: C,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let (guests, store, now) = (&*cx.guests, cx.store, cx.now);
        let response = Response::OperationDone { needs_read_index: false };
        let mut leader =
            Leader { engine, timers, guests, store, now, response, has_recorded: false };
        operation(&mut leader);
        let Leader { response, has_recorded, .. } = leader;
        match has_recorded {
            true => engine.respond_after(engine.batches.open_number(), caller, response, cx),
            false => cx.respond(caller, response),
        }
    }
}

impl<G: Guests, C> Engine<G, C> {
    pub(super) fn activation_status(
        &self,
        address: &Address,
        guests: &G,
        now: TimestampMs,
    ) -> ActivationStatus {
        let quarantined = self.instances.is_quarantined(address, now);
        let circuit_open_ms = self.circuit_breakers.open_ms(address, now);
        let entity = self.entities.find(address).and_then(|key| self.entities.get(key));
        let deployed = self.types.get(&address.entity_type);
        let replay_mismatch = deployed.and_then(|deployed| deployed.replay_mismatch.clone());
        let Some(entity) = entity else {
            return ActivationStatus {
                quarantined,
                circuit_open_ms,
                replay_mismatch,
                ..Default::default()
            };
        };
        let instance = match entity.activation {
            Activation::Active { instance, .. } if self.instances.exists(instance) => {
                Some(instance)
            }
            _ => None,
        };
        let active = instance.is_some();
        let memory = instance.map(|instance| self.instances.memory_bytes_of(instance, guests));
        ActivationStatus {
            active,
            instance_memory_bytes: memory.map(|bytes| bytes as u64),
            last_sequence: active.then_some(entity.last_sequence),
            queued: entity.mailbox_len(),
            last_replay_events: active.then_some(u64::from(entity.replayed_events)),
            last_replay_us: active.then_some(u64::from(entity.replayed_us)),
            quarantined,
            circuit_open_ms,
            activation_error: match &entity.activation {
                Activation::Failed(failure) => Some(failure.reason.as_ref().to_owned()),
                _ => None,
            },
            replay_mismatch,
        }
    }
}
