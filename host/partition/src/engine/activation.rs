//! Activation: brings entities into memory.
//!
//! A small entity is active at once. A long history is replayed in pieces, one per turn, and
//! only a few entities are replayed at the same time.

use stead_model::SequenceNumber;

use super::{
    Engine, EngineContext, catch_up,
    entities::{Activation, ActivationFailure, Basis, EntityKey},
    instances::InstanceId,
    replay::{
        self, ApplyCause, ApplyFailure, Precautions, Replay, ReplayError, ReplayLimits,
        ReplayTarget,
    },
};
use crate::{EntityRecord, GuestFault, Guests, PlantedBug, StoreReader};

/// How long a read-only engine doesn't retry an activation that could not read the store, in milliseconds. Usually the
/// leader has dropped events during the replay.
const READ_ONLY_RETRY_MS: u64 = 200;

impl<G: Guests, C> Engine<G, C> {
    /// Activates an entity now, or queues its activation.
    pub(super) fn activate<S: StoreReader>(
        &mut self,
        key: EntityKey,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(entity) = self.entities.get(key) else { return };
        match entity.activation {
            Activation::Active { .. }
            | Activation::Queued
            | Activation::Replaying(_)
            | Activation::Failed(_) => {}
            Activation::Empty => self.create_entity(key, cx),
            Activation::Inactive
                if !self.batches.is_applied(entity.last_batch)
                    && !self.config.has_bug(PlantedBug::StoreReadBeforeApply) =>
            {
                self.await_store(key, cx);
            }
            Activation::Inactive if self.replaying.len() >= self.config.replays_max => {
                self.set_activation(key, Activation::Queued);
                self.replay_queue.push_back(key);
            }
            Activation::Inactive => self.load(key, Precautions::default(), cx),
        }
    }

    /// Queues the activation of an inactive entity until the store shows all its batches.
    pub(super) fn await_store<S>(&mut self, key: EntityKey, cx: &mut EngineContext<'_, G, S, C>) {
        self.set_activation(key, Activation::Queued);
        self.awaiting_store.push_back(key);
        cx.apply_soon();
    }

    /// Advances each replay, and starts queued replays in place of
    /// finished ones.
    pub(super) fn advance_replays<S: StoreReader>(&mut self, cx: &mut EngineContext<'_, G, S, C>) {
        for _ in 0..self.replaying.len() {
            let Some(key) = self.replaying.pop_front() else { break };
            match self.set_activation(key, Activation::Inactive) {
                Activation::Replaying(replay) => self.advance_replay(key, *replay, cx),
                other => {
                    self.set_activation(key, other);
                }
            }
        }
        for _ in 0..self.replay_queue.len() {
            if self.replaying.len() >= self.config.replays_max {
                break;
            }
            let Some(key) = self.replay_queue.pop_front() else { break };
            let entity = self.entities.get(key);
            if entity.is_some_and(|entity| matches!(entity.activation, Activation::Queued)) {
                self.set_activation(key, Activation::Inactive);
                self.activate(key, cx);
                self.wake_unless_activating(key);
            }
        }
    }

    fn wake_unless_activating(&mut self, key: EntityKey) {
        let is_activating = self.entities.get(key).is_none_or(|entity| match entity.activation {
            Activation::Queued | Activation::Replaying(_) => true,
            Activation::Active { .. }
            | Activation::Failed(_)
            | Activation::Inactive
            | Activation::Empty => false,
        });
        if !is_activating {
            self.wake(key);
        }
    }

    /// Reads the entity's record from the store, and creates or replays the entity.
    fn load<S: StoreReader>(
        &mut self,
        key: EntityKey,
        precautions: Precautions,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(entity) = self.entities.get_mut(key) else { return };
        let record = match cx.store.entity(&entity.address) {
            Ok(record) => record.unwrap_or(EntityRecord::EMPTY),
            Err(fault) => return self.activation_failed(key, ReplayError::Store(fault), cx),
        };
        entity.last_sequence = record.last_sequence;
        entity.deleted_through = record.deleted_through;
        entity.snapshot_sequence = record.deleted_through;
        if record.last_sequence == record.deleted_through {
            self.create_entity(key, cx);
        } else {
            self.start_replay(key, &record, precautions, cx);
        }
    }

    /// Activates an entity without events.
    fn create_entity<S: StoreReader>(
        &mut self,
        key: EntityKey,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(instance) = self.instance_for(key, cx) else { return };
        let Some(entity) = self.entities.get(key) else { return };
        let Some(guests) = self.instances.get_mut(instance) else { return };
        match cx.guests.create(guests, &entity.address) {
            Ok(handle) => {
                let last_sequence = entity.last_sequence;
                if let Some(entity) = self.entities.get_mut(key) {
                    entity.basis = Basis::DeployedCode;
                }
                self.activated(key, Activation::Active { instance, handle }, last_sequence);
            }
            Err(fault) => {
                self.instances.discard(instance);
                self.activation_failed(key, ReplayError::Guest(fault), cx);
            }
        }
    }

    fn start_replay<S: StoreReader>(
        &mut self,
        key: EntityKey,
        record: &EntityRecord,
        precautions: Precautions,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(address) = self.entities.get(key).map(|entity| entity.address.clone()) else {
            return;
        };
        if let Err(error) = self.check_writer_is_known(&address, record, cx) {
            return self.activation_failed(key, error, cx);
        }
        let Some(instance) = self.instance_for(key, cx) else { return };
        let Some(deployed) = self.types.get(&address.entity_type) else { return };
        let history = record.complete_history().filter(|_| !precautions.needs_any_snapshot);
        let is_short = history.is_some_and(|events| events <= self.config.short_history_events_max);
        let version = deployed.deployment.version;
        let target = ReplayTarget {
            address: &address,
            record,
            snapshot_at_most: record.last_sequence,
            snapshot_version: is_short.then_some(version),
            through: record.last_sequence,
        };
        let (component, mut faults) = (&deployed.deployment.component, Vec::new());
        let started =
            replay::start(&mut self.instances, component, instance, &target, &mut faults, cx);
        // A trap discards the instance. Without a quarantine, the neighbours would lose their
        // activations whenever this entity is activated.
        for fault in faults {
            self.report_incident(&address, &fault);
            self.quarantine_after(&address, &fault, cx);
        }
        let replay = match started {
            Ok(replay) => replay,
            Err(error) => return self.activation_failed(key, error, cx),
        };
        if let Some(entity) = self.entities.get_mut(key) {
            entity.basis = match replay.snapshot_version.filter(|other| *other != version) {
                None => Basis::DeployedCode,
                Some(_) if history.is_some() => Basis::StaleSnapshot,
                Some(_) => Basis::InheritedSnapshot,
            };
        }
        self.advance_replay(key, replay.with_precautions(precautions), cx);
    }

    pub(super) fn advance_replay<S: StoreReader>(
        &mut self,
        key: EntityKey,
        mut replay: Replay<G::Entity>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(entity) = self.entities.get(key) else { return };
        let before = replay.events;
        let limits = self.replay_limits();
        let advanced = replay.advance(&mut self.instances, &entity.address, limits, cx);
        self.counters.replayed_events += replay.events - before;
        match advanced {
            Ok(()) if replay.is_done() => self.replayed(key, replay, cx),
            Ok(()) => {
                self.set_activation(key, Activation::Replaying(Box::new(replay)));
                self.replaying.push_back(key);
            }
            Err(ReplayError::InstanceDiscarded) => {
                self.set_activation(key, Activation::Queued);
                self.replay_queue.push_back(key);
            }
            Err(error) => {
                // Does nothing if the fault discarded the instance.
                let retry = precautions_after(&replay, &error);
                self.release(replay.instance, replay.handle, cx);
                match (retry, error) {
                    (Some(precautions), ReplayError::Apply(failure)) => {
                        self.retry_replay(key, &failure, precautions, cx);
                    }
                    (_, error) => self.activation_failed(key, error, cx),
                }
            }
        }
    }

    fn retry_replay<S: StoreReader>(
        &mut self,
        key: EntityKey,
        failure: &ApplyFailure,
        precautions: Precautions,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(address) = self.entities.get(key).map(|entity| entity.address.clone()) else {
            return;
        };
        if precautions.needs_any_snapshot && failure.count == 1 {
            tracing::warn!(
                entity = %address, reason = %failure,
                "an entity keeps the state that another version has computed"
            );
        }
        if let ApplyCause::Fault(fault) = &failure.cause {
            self.quarantine_after(&address, fault, cx);
        }
        self.load(key, precautions, cx);
    }

    pub(super) fn replay_limits(&self) -> ReplayLimits {
        ReplayLimits {
            events_max: self.config.replay_events_max,
            bytes_max: self.config.replay_bytes_max,
            turn_ms_max: self.config.turn_ms_max,
        }
    }

    fn replayed<S>(
        &mut self,
        key: EntityKey,
        replay: Replay<G::Entity>,
        cx: &EngineContext<'_, G, S, C>,
    ) {
        let Replay { instance, handle, started_after, events, bytes, started_us, .. } = replay;
        if replay.is_catch_up {
            self.set_activation(key, Activation::Active { instance, handle });
            return self.wake(key);
        }
        let took_us = cx.guests.clock_us().saturating_sub(started_us);
        self.activated(key, Activation::Active { instance, handle }, started_after);
        if let Some(entity) = self.entities.get_mut(key) {
            entity.bytes_since_snapshot = u32::try_from(bytes).unwrap_or(u32::MAX);
            entity.replayed_events = u32::try_from(events).unwrap_or(u32::MAX);
            entity.replayed_us = u32::try_from(took_us).unwrap_or(u32::MAX);
            if entity.basis == Basis::StaleSnapshot && self.read_only.is_none() {
                self.request_rebuild(key);
            }
        }
    }

    fn activated(
        &mut self,
        key: EntityKey,
        active: Activation<G::Entity>,
        snapshot_sequence: SequenceNumber,
    ) {
        self.set_activation(key, active);
        self.counters.activations += 1;
        let Some(entity) = self.entities.get_mut(key) else { return };
        let deployed = self.types.get(&entity.address.entity_type);
        entity.version = deployed.map(|deployed| deployed.deployment.version).unwrap_or_default();
        entity.snapshot_sequence = snapshot_sequence;
        entity.bytes_since_snapshot = 0;
        entity.replayed_events = 0;
        entity.replayed_us = 0;
        entity.activated_at_s = catch_up::seconds(entity.used_at);
        self.wake(key);
    }

    /// The instance in which an entity is activated: the type's shared instance, or one of
    /// its own if the type is isolated or the entity is in quarantine.
    fn instance_for<S: StoreReader>(
        &mut self,
        key: EntityKey,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Option<InstanceId> {
        let address = &self.entities.get(key)?.address;
        let deployed = self.types.get(&address.entity_type)?;
        let component = &deployed.deployment.component;
        let instance = if deployed.is_isolated() || self.instances.is_quarantined(address, cx.now) {
            self.instances.create_owned(cx.guests, component, address)
        } else {
            self.instances.shared(cx.guests, component, &address.entity_type)
        };
        match instance {
            Ok(instance) => Some(instance),
            Err(fault) => {
                self.activation_failed(key, ReplayError::Guest(fault), cx);
                None
            }
        }
    }

    /// Marks an entity as impossible to activate until the activation is retried. Its queued
    /// requests are served as usual: commands that are recorded get their replies, and all other
    /// requests get the failure.
    fn activation_failed<S>(
        &mut self,
        key: EntityKey,
        error: ReplayError,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(entity) = self.entities.get(key) else { return };
        let address = entity.address.clone();
        let retry_ms = match error {
            ReplayError::Store(_) if self.read_only.is_some() => READ_ONLY_RETRY_MS,
            _ => self.config.activation_retry_ms,
        };
        let (reason, fault) = match error {
            ReplayError::Guest(fault) => (fault.to_string(), Some(fault)),
            ReplayError::Apply(failure) => (failure.to_string(), fault_with_event(&failure)),
            ReplayError::Incompatible(reason) => (reason, None),
            ReplayError::Store(fault) => (fault.to_string(), None),
            ReplayError::InstanceDiscarded => ("its instance was discarded".to_owned(), None),
        };
        let fault = fault.map(|fault| {
            self.quarantine_after(&address, &fault, cx);
            (self.report_incident(&address, &fault), fault)
        });
        tracing::warn!(entity = %address, %reason, "an entity can't be activated");
        let retry_at = cx.now.plus_ms(retry_ms);
        let failure = ActivationFailure { reason: reason.into(), retry_at, fault };
        self.set_activation(key, Activation::Failed(Box::new(failure)));
        self.wake(key);
    }
}

/// How to repeat a failed replay, if that can help. An activation makes four attempts at most.
///
/// Each event was within the limits when it was recorded, so single events in an instance of the entity's own
/// can be replayed. If they can't, that attempt finds the event to blame.
fn precautions_after<E>(replay: &Replay<E>, error: &ReplayError) -> Option<Precautions> {
    let ReplayError::Apply(failure) = error else { return None };
    let (was_single, before) = (failure.count == 1, replay.precautions);
    let may_help = match failure.cause {
        ApplyCause::Fault(GuestFault::Host(_)) => return None,
        // The instance may be full of other entities.
        ApplyCause::Fault(GuestFault::Memory(_)) => true,
        ApplyCause::Fault(_) | ApplyCause::Refused(_) => !was_single,
    };
    if may_help && before.singly_from.is_none() {
        return Some(Precautions { singly_from: Some(failure.first), ..before });
    }
    replay
        .has_skipped_version
        .then_some(Precautions { singly_from: None, needs_any_snapshot: true })
}

/// The fault of a failed call, with the event in its text if it has one.
fn fault_with_event(failure: &ApplyFailure) -> Option<GuestFault> {
    let ApplyCause::Fault(fault) = &failure.cause else { return None };
    let with_event = |text| format!("while it applied {}: {text}", failure.events());
    Some(match fault {
        GuestFault::Trap(text) => GuestFault::Trap(with_event(text)),
        GuestFault::Memory(text) => GuestFault::Memory(with_event(text)),
        GuestFault::Deadline(_)
        | GuestFault::Stack
        | GuestFault::OutputTooLarge(_)
        | GuestFault::Host(_) => fault.clone(),
    })
}
