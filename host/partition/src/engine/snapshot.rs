//! Snapshots: decides when one is due, takes it, and stores it once it is checked.

use stead_model::{FormatLevel, Item, SequenceNumber, SnapshotItem};

use super::{
    Engine, EngineContext,
    entities::{Activation, Basis, EntityKey},
    snapshot_check::{SnapshotCheck, SnapshotPurpose, check_size, refuse_snapshot},
};
use crate::{GuestFault, Guests, Response, StoreReader};

impl<G: Guests, C> Engine<G, C> {
    /// Whether the type's snapshot policy asks for a snapshot of an entity now.
    pub(super) fn snapshot_is_due(&self, key: EntityKey) -> bool {
        let Some(entity) = self.entities.get(key) else { return false };
        let Some(deployed) = self.types.get(&entity.address.entity_type) else { return false };
        let policy = &deployed.deployment.manifest.snapshot;
        let events = entity.last_sequence.get() - entity.snapshot_sequence.get();
        let is_due = |since: u64, every: u64| every > 0 && since >= every;
        !deployed.snapshots_disabled
            && self.snapshot_check.is_none()
            && (is_due(events, policy.every_events)
                || is_due(u64::from(entity.bytes_since_snapshot), policy.every_bytes))
            && !deployed.without_snapshots.contains(&entity.address.id)
    }

    /// Takes a snapshot of an active entity, and starts its check. With a caller, the
    /// snapshot was requested; otherwise it was due.
    pub(super) fn take_snapshot<S: StoreReader>(
        &mut self,
        key: EntityKey,
        purpose: SnapshotPurpose,
        caller: Option<C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        if caller.is_some()
            && let Some(reason) = self.snapshot_refusal(key)
        {
            return refuse_snapshot(caller, reason, cx);
        }
        if self.entities.get(key).is_some_and(|entity| entity.basis == Basis::StaleSnapshot) {
            // A snapshot of this state would pass for one of the deployed version.
            return match caller {
                Some(caller) => self.rebuild_for(key, caller, cx),
                None => self.request_rebuild(key),
            };
        }
        let taken = self.with_active(key, |instance, handle, address| {
            cx.guests.snapshot(instance, handle, address)
        });
        let state = match taken {
            Some(Ok(state)) => state,
            Some(Err(fault)) => {
                self.disable_snapshots_of(key, &fault);
                return self.guest_failed(key, caller, fault, cx);
            }
            None => return refuse_snapshot(caller, "the instance was discarded; try again", cx),
        };
        let Some(entity) = self.entities.get_mut(key) else { return };
        if purpose == SnapshotPurpose::Store {
            // Even if this snapshot is never stored, the next is due only after the full interval.
            entity.snapshot_sequence = entity.last_sequence;
            entity.bytes_since_snapshot = 0;
        }
        if let Err(reason) = check_size(&state, self.config.snapshot_bytes_max) {
            tracing::warn!(entity = %entity.address, %reason, "no snapshot stored");
            return refuse_snapshot(caller, reason, cx);
        }
        if caller.is_some() {
            cx.apply_soon();
        }
        let check = SnapshotCheck {
            purpose,
            address: entity.address.clone(),
            version: entity.version,
            sequence: entity.last_sequence,
            state,
            basis: entity.basis,
            needs_batch: entity.last_batch,
            caller,
            scratch: None,
            precautions: Default::default(),
        };
        // Only a replay check may be in progress.
        self.abort_snapshot_check("another snapshot was requested", cx);
        self.snapshot_check = Some(check);
    }

    fn snapshot_refusal(&self, key: EntityKey) -> Option<&'static str> {
        let entity = self.entities.get(key)?;
        let deployed = self.types.get(&entity.address.entity_type)?;
        if deployed.snapshots_disabled {
            return Some(
                "this version of the code does not replay exactly (see the node's log), so no \
                 snapshots of its entities are stored",
            );
        }
        let check = self.snapshot_check.as_ref();
        if check.is_some_and(|check| check.purpose != SnapshotPurpose::ReplayCheck) {
            return Some("another snapshot is being checked in this partition; try again");
        }
        if entity.last_sequence == SequenceNumber::default() {
            return Some("the entity has no events");
        }
        None
    }

    /// Takes no more snapshots of an entity whose code failed while it took one. Otherwise
    /// each further command would end in that fault and a replay.
    fn disable_snapshots_of(&mut self, key: EntityKey, fault: &GuestFault) {
        let Some(entity) = self.entities.get(key) else { return };
        tracing::warn!(entity = %entity.address, "no more snapshots until the next deployment");
        if let Some(deployed) = self.types.get_mut(&entity.address.entity_type) {
            deployed.disable_snapshots_of(&entity.address.id, fault);
        }
    }

    /// Adds a checked snapshot to the open batch.
    pub(super) fn store_snapshot<S>(
        &mut self,
        check: SnapshotCheck<G::Entity, C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let SnapshotCheck { purpose, address, version, sequence, state, caller, .. } = check;
        let key = self.entities.find_or_add(&address);
        let Some(entity) = self.entities.get_mut(key) else { return };
        // The entity may be deleted by a batch that the store doesn't show yet.
        if entity.deleted_through >= sequence {
            return refuse_snapshot(caller, "the entity was deleted", cx);
        }
        let batch = self.batches.open_number();
        entity.last_batch = batch;
        let deployed = self.types.get(&address.entity_type);
        let retention = deployed
            .and_then(|deployed| deployed.deployment.manifest.retention.events_behind_snapshot);
        // A replay in progress may have started from an older snapshot, and still need the
        // events. The next snapshot drops them.
        let events_needed = matches!(entity.activation, Activation::Replaying(_));
        // A rebuilt snapshot was compared with nothing, so it doesn't show that the code replays exactly.
        let drop_events_through = retention
            .filter(|_| !events_needed && purpose == SnapshotPurpose::Store)
            .map(|kept| SequenceNumber(sequence.get().saturating_sub(kept)))
            .filter(|through| through.get() > 0);
        let bytes = state.len() + address.id.as_str().len();
        let item = SnapshotItem { address, version, sequence, state, drop_events_through };
        self.batches.push(Item::Snapshot(item), bytes);
        if drop_events_through.is_some() && self.level >= FormatLevel::PRODUCERS {
            self.batches.push(Item::DropMark, 1);
        }
        self.counters.snapshots += 1;
        if let Some(caller) = caller {
            self.respond_after(batch, caller, Response::SnapshotStored(sequence), cx);
        }
    }
}
