//! Rebuilds of snapshots that another version of the code has taken.
//!
//! A snapshot is a cache of the events. If a new version fixes a bug in `apply`, the snapshots of earlier
//! versions still have the bug's result. A short history is replayed when the entity is activated, until its next
//! snapshot is due. An entity with a long history starts from its stale snapshot. A scratch instance replays all events
//! in the background, and its snapshot is stored. The entity then restarts from that.

use std::collections::BTreeSet;

use stead_model::{Address, EntityType, SequenceNumber, TimestampMs, TypeVersion};

use super::{
    Engine, EngineContext,
    entities::{Basis, EntityKey},
    snapshot_check::{SnapshotCheck, SnapshotPurpose, keep_snapshot, refuse_snapshot},
};
use crate::{BatchNumber, Guests, StoreReader};

/// The rebuilds of a partition. One runs at a time.
pub struct Rebuilds<E, C> {
    waiting: BTreeSet<Address>,
    pub(super) running: Option<SnapshotCheck<E, C>>,
    last_step: TimestampMs,
}

impl<E, C> Default for Rebuilds<E, C> {
    fn default() -> Self {
        Self { waiting: BTreeSet::new(), running: None, last_step: TimestampMs::default() }
    }
}

impl<G: Guests, C> Engine<G, C> {
    /// When a turn is needed even without new inputs.
    pub(crate) fn next_wake(&self) -> Option<TimestampMs> {
        let Rebuilds { waiting, running, last_step } = &self.rebuilds;
        let has_work = running.is_some() || !waiting.is_empty();
        (has_work && self.can_rebuild()).then(|| last_step.plus_ms(self.config.rebuild_interval_ms))
    }

    fn can_rebuild(&self) -> bool {
        self.has_capacity() && !self.is_draining && self.log_failure.is_none()
    }

    /// Queues the rebuild of an entity's snapshot. If the queue is full, the entity asks again when it is
    /// activated or its next snapshot is due.
    pub(super) fn request_rebuild(&mut self, key: EntityKey) {
        let Some(entity) = self.entities.get(key) else { return };
        let Rebuilds { waiting, running, .. } = &mut self.rebuilds;
        let is_running = running.as_ref().is_some_and(|check| check.address == entity.address);
        if !is_running
            && waiting.len() < self.config.active_max
            && !waiting.contains(&entity.address)
        {
            waiting.insert(entity.address.clone());
        }
    }

    /// Rebuilds the snapshot of an active entity without pauses, because a caller has requested a snapshot.
    pub(super) fn rebuild_for<S>(
        &mut self,
        key: EntityKey,
        caller: C,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(entity) = self.entities.get(key) else { return };
        let check = SnapshotCheck {
            needs_batch: entity.last_batch,
            caller: Some(caller),
            ..SnapshotCheck::rebuild(entity.address.clone(), entity.version, entity.last_sequence)
        };
        self.start_requested_rebuild(check, cx);
    }

    /// Replaces an entity's snapshot by one that is computed from all events, whichever version has taken it. If the
    /// replay fails, the snapshot stays, and so does the entity's state.
    pub(super) fn discard_snapshot<S: StoreReader>(
        &mut self,
        key: EntityKey,
        caller: C,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(entity) = self.entities.get(key) else { return };
        let Some(deployed) = self.types.get(&entity.address.entity_type) else { return };
        let running = self.snapshot_check.as_ref();
        if running.is_some_and(|check| check.caller.is_some()) {
            return refuse_snapshot(
                Some(caller),
                "another snapshot is being checked; try again",
                cx,
            );
        }
        let record = match cx.store.entity(&entity.address) {
            Ok(record) => record,
            Err(fault) => return refuse_snapshot(Some(caller), fault.to_string(), cx),
        };
        let Some(record) = record.filter(|record| record.complete_history().is_some()) else {
            return keep_snapshot(Some(caller), "`retention` has dropped events before it", cx);
        };
        let sequence = record.last_sequence.max(entity.last_sequence);
        let check = SnapshotCheck {
            purpose: SnapshotPurpose::Replace,
            needs_batch: entity.last_batch,
            caller: Some(caller),
            ..SnapshotCheck::rebuild(entity.address.clone(), deployed.deployment.version, sequence)
        };
        self.start_requested_rebuild(check, cx);
    }

    fn start_requested_rebuild<S>(
        &mut self,
        check: SnapshotCheck<G::Entity, C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        self.abort_rebuilds(|address| *address == check.address);
        self.abort_snapshot_check("another snapshot was requested", cx);
        self.snapshot_check = Some(check);
        cx.apply_soon();
    }

    /// Takes a step of a rebuild, if the pause after the last step is over.
    pub(super) fn advance_rebuilds<S: StoreReader>(&mut self, cx: &mut EngineContext<'_, G, S, C>) {
        // The clock may have been set back.
        let paused_ms = cx.now.get().abs_diff(self.rebuilds.last_step.get());
        if self.next_wake().is_none() || paused_ms < self.config.rebuild_interval_ms {
            return;
        }
        let check = self.rebuilds.running.take().or_else(|| self.next_rebuild(cx));
        self.rebuilds.running = check.and_then(|check| self.advance_check(check, cx));
        self.rebuilds.last_step = (cx.clock)();
    }

    /// A rebuild of the next waiting entity, through the last event that the store shows.
    fn next_rebuild<S: StoreReader>(
        &mut self,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Option<SnapshotCheck<G::Entity, C>> {
        let address = self.rebuilds.waiting.pop_first()?;
        let deployed =
            self.types.get(&address.entity_type).filter(|one| !one.snapshots_disabled)?;
        // If the store can't be read, the entity's next request reports that.
        let record = cx.store.entity(&address).ok()??;
        Some(SnapshotCheck::rebuild(address, deployed.deployment.version, record.last_sequence))
    }

    /// Stores the snapshot, and has an entity with a stale snapshot restart from it.
    pub(super) fn store_rebuilt_snapshot<S: StoreReader>(
        &mut self,
        check: SnapshotCheck<G::Entity, C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let (key, sequence) = (self.entities.find_or_add(&check.address), check.sequence);
        let is_forced = check.purpose == SnapshotPurpose::Replace;
        self.store_snapshot(check, cx);
        let Some(entity) = self.entities.get_mut(key) else { return };
        entity.snapshot_sequence = entity.snapshot_sequence.max(sequence);
        if is_forced || entity.basis == Basis::StaleSnapshot {
            self.passivate(key, cx);
            self.wake(key);
        }
    }

    /// The entity keeps its state, and gets snapshots of that.
    pub(super) fn rebuild_failed<S: StoreReader>(
        &mut self,
        check: SnapshotCheck<G::Entity, C>,
        reason: &str,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let SnapshotCheck { address, caller, .. } = check;
        tracing::warn!(
            entity = %address, %reason,
            "a snapshot of another version can't be rebuilt from the events"
        );
        let key = self.entities.find(&address);
        let entity = key.and_then(|key| self.entities.get_mut(key));
        let Some(entity) = entity.filter(|entity| entity.basis == Basis::StaleSnapshot) else {
            return refuse_snapshot(caller, reason, cx);
        };
        entity.basis = Basis::InheritedSnapshot;
        if let (Some(key), Some(caller)) = (key, caller) {
            self.take_snapshot(key, SnapshotPurpose::Store, Some(caller), cx);
        }
    }

    pub(super) fn abort_rebuilds_of(&mut self, entity_type: &EntityType) {
        self.abort_rebuilds(|address| address.entity_type == *entity_type);
    }

    fn abort_rebuilds(&mut self, is_aborted: impl Fn(&Address) -> bool) {
        self.rebuilds.waiting.retain(|address| !is_aborted(address));
        if let Some(check) = self.rebuilds.running.take_if(|check| is_aborted(&check.address)) {
            self.discard_scratch(&check);
        }
    }
}

impl<E, C> SnapshotCheck<E, C> {
    fn rebuild(address: Address, version: TypeVersion, sequence: SequenceNumber) -> Self {
        Self {
            purpose: SnapshotPurpose::Rebuild,
            address,
            version,
            sequence,
            state: Vec::new(),
            basis: Basis::DeployedCode,
            needs_batch: BatchNumber::default(),
            caller: None,
            scratch: None,
            precautions: Default::default(),
        }
    }
}
