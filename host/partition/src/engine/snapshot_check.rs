//! The check of a snapshot, before it is stored: does replay give the same state?
//!
//! A snapshot replaces events, so it must agree with them. The engine replays the entity a
//! second time, in a scratch instance and from the snapshot before. The new snapshot is
//! stored only if the replayed entity gives the same bytes, and if restoring the snapshot
//! gives them again.
//!
//! That finds snapshots that can't be restored, state changed without an event, and code that
//! doesn't replay exactly. It costs one more application of each event. Code that returns the
//! same wrong snapshot every time is not found; it harms only its own entities.

use stead_model::{Address, EntityType, Rejection, SequenceNumber, TypeVersion};

use super::{
    Engine, EngineContext,
    entities::Basis,
    replay::{self, ApplyCause, Precautions, Replay, ReplayError, ReplayTarget},
};
use crate::{BatchNumber, EntityRecord, GuestFault, Guests, PlantedBug, Response, StoreReader};

/// What a snapshot is taken for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotPurpose {
    /// To be stored if it passes the check.
    Store,
    /// To be checked, but not stored; see `replay_check.rs`.
    ReplayCheck,
    /// To be computed from the events, and stored; see `snapshot_rebuild.rs`.
    Rebuild,
    /// The same, because an operator distrusts the stored snapshot.
    Replace,
}

impl SnapshotPurpose {
    fn is_rebuild(self) -> bool {
        matches!(self, Self::Rebuild | Self::Replace)
    }
}

/// A snapshot that is being checked.
pub struct SnapshotCheck<E, C> {
    pub purpose: SnapshotPurpose,
    pub address: Address,
    pub version: TypeVersion,
    /// The last event that the snapshot includes.
    pub sequence: SequenceNumber,
    /// Empty until a rebuild has computed it.
    pub state: Vec<u8>,
    /// What the entity's state follows from. The second replay starts from the same.
    pub basis: Basis,
    /// The batch that must be applied before the store has all events.
    pub needs_batch: BatchNumber,
    /// Who requested the snapshot, if anyone.
    pub caller: Option<C>,
    /// The second replay, once it has started.
    pub scratch: Option<Replay<E>>,
    /// What a failed attempt of the second replay has shown.
    pub precautions: Precautions,
}

/// What the author of the code should do after a mismatch.
const MISMATCH_ADVICE: &str = "State must depend on the events alone, and a snapshot on the state \
    alone: look for clocks and random numbers in code that applies events, for state that changes \
    without an event, and for hash maps, whose order differs between runs";

enum CheckError {
    /// The snapshot is no longer needed.
    Obsolete(&'static str),
    /// The check could not be completed, and the code is not at fault.
    Inconclusive(String),
    /// The entity is too large or too slow for a limit. Other entities of its type may not be.
    Limit(String),
    /// The code doesn't replay exactly.
    Mismatch(String),
}

impl From<ReplayError> for CheckError {
    fn from(error: ReplayError) -> Self {
        match error {
            ReplayError::Guest(fault) => fault.into(),
            ReplayError::Apply(failure) => match &failure.cause {
                ApplyCause::Fault(fault) => Self::of_fault(fault, failure.to_string()),
                ApplyCause::Refused(_) => Self::Mismatch(failure.to_string()),
            },
            ReplayError::Incompatible(reason) => Self::Mismatch(reason),
            ReplayError::Store(fault) => Self::Inconclusive(fault.to_string()),
            ReplayError::InstanceDiscarded => {
                Self::Inconclusive("the scratch instance was discarded".into())
            }
        }
    }
}

impl From<GuestFault> for CheckError {
    fn from(fault: GuestFault) -> Self {
        Self::of_fault(&fault, format!("the second replay failed: {fault}"))
    }
}

impl CheckError {
    fn of_fault(fault: &GuestFault, reason: String) -> Self {
        match fault {
            GuestFault::Host(_) => Self::Inconclusive(reason),
            fault if fault.is_limit() => Self::Limit(reason),
            _ => Self::Mismatch(reason),
        }
    }
}

impl<G: Guests, C> Engine<G, C> {
    /// Whether the check in progress can continue.
    pub(super) fn snapshot_check_is_ready(&self) -> bool {
        let check = self.snapshot_check.as_ref();
        check.is_some_and(|check| self.batches.is_applied(check.needs_batch))
    }

    /// Whether the check of a requested snapshot waits for the store.
    pub(super) fn snapshot_caller_awaits_store(&self) -> bool {
        let check = self.snapshot_check.as_ref();
        check.is_some_and(|check| {
            check.caller.is_some() && !self.batches.is_applied(check.needs_batch)
        })
    }

    /// Advances the check by one turn, and stores the snapshot if it passes.
    pub(super) fn advance_snapshot_check<S: StoreReader>(
        &mut self,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        if !self.snapshot_check_is_ready() || !self.has_capacity() {
            return;
        }
        let Some(check) = self.snapshot_check.take() else { return };
        if let Some(unfinished) = self.advance_check(check, cx) {
            self.snapshot_check = Some(unfinished);
        }
    }

    /// Advances a check by one turn. Returns the check unless it has ended.
    pub(super) fn advance_check<S: StoreReader>(
        &mut self,
        mut check: SnapshotCheck<G::Entity, C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Option<SnapshotCheck<G::Entity, C>> {
        let result = match self.check_snapshot(&mut check, cx) {
            Ok(false) => return Some(check),
            result => result,
        };
        self.discard_scratch(&check);
        match (result, check.purpose) {
            (Ok(_), SnapshotPurpose::Store) => self.store_snapshot(check, cx),
            (Ok(_), SnapshotPurpose::ReplayCheck) => {}
            (Ok(_), SnapshotPurpose::Rebuild | SnapshotPurpose::Replace) => {
                self.store_rebuilt_snapshot(check, cx)
            }
            (Err(CheckError::Obsolete(reason)), _) => refuse_snapshot(check.caller, reason, cx),
            (
                Err(CheckError::Limit(reason) | CheckError::Mismatch(reason)),
                SnapshotPurpose::Rebuild,
            ) => self.rebuild_failed(check, &reason, cx),
            (
                Err(CheckError::Limit(reason) | CheckError::Mismatch(reason)),
                SnapshotPurpose::Replace,
            ) => keep_snapshot(check.caller, &reason, cx),
            (Err(CheckError::Inconclusive(reason) | CheckError::Limit(reason)), _) => {
                tracing::warn!(entity = %check.address, %reason, "no snapshot stored");
                refuse_snapshot(check.caller, reason, cx);
            }
            (Err(CheckError::Mismatch(reason)), _) => self.snapshot_mismatch(check, &reason, cx),
        }
        None
    }

    /// Returns whether the check is complete.
    fn check_snapshot<S: StoreReader>(
        &mut self,
        check: &mut SnapshotCheck<G::Entity, C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Result<bool, CheckError> {
        let record = self.record_for_check(check, cx)?;
        let scratch = match check.scratch.take() {
            Some(scratch) => scratch,
            None => self.start_scratch_replay(check, &record, cx)?,
        };
        let scratch = check.scratch.insert(scratch);
        let limits = self.replay_limits();
        match scratch.advance(&mut self.instances, &check.address, limits, cx) {
            // Single events may be within the limits. If not, that attempt finds the event to blame.
            Err(ReplayError::Apply(failure))
                if failure.count > 1 && check.precautions.singly_from.is_none() =>
            {
                check.precautions.singly_from = Some(failure.first);
                self.instances.discard(scratch.instance);
                check.scratch = None;
                return Ok(false);
            }
            result => result?,
        }
        if !scratch.is_done() {
            return Ok(false);
        }
        let is_rebuild = check.purpose.is_rebuild();
        if self.config.has_bug(PlantedBug::SnapshotsUnchecked) && !is_rebuild {
            return Ok(true);
        }
        let instance = self.instances.get_mut(scratch.instance);
        let instance = instance.ok_or(ReplayError::InstanceDiscarded)?;
        let from_replay = cx.guests.snapshot(instance, &mut scratch.handle, &check.address)?;
        if is_rebuild {
            check_size(&from_replay, self.config.snapshot_bytes_max).map_err(CheckError::Limit)?;
            check.state.clone_from(&from_replay);
        }
        check_restore(cx.guests, instance, &check.address, &check.state)?;
        if from_replay != check.state {
            return Err(CheckError::Mismatch("the same events gave other bytes".into()));
        }
        Ok(true)
    }

    /// The entity's record, if the snapshot is still needed.
    fn record_for_check<S: StoreReader>(
        &self,
        check: &SnapshotCheck<G::Entity, C>,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Result<EntityRecord, CheckError> {
        let Some(deployed) = self.types.get(&check.address.entity_type) else {
            return Err(CheckError::Obsolete("the type was undeployed"));
        };
        if deployed.deployment.version != check.version {
            return Err(CheckError::Obsolete("another version was deployed"));
        }
        let record = cx.store.entity(&check.address).map_err(ReplayError::Store)?;
        record
            .filter(|record| record.deleted_through < check.sequence)
            .ok_or(CheckError::Obsolete("the entity was deleted"))
    }

    fn start_scratch_replay<S: StoreReader>(
        &mut self,
        check: &SnapshotCheck<G::Entity, C>,
        record: &EntityRecord,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Result<Replay<G::Entity>, CheckError> {
        let Some(deployed) = self.types.get(&check.address.entity_type) else {
            return Err(CheckError::Obsolete("the type was undeployed"));
        };
        let component = &deployed.deployment.component;
        let instance = self.instances.create_owned(cx.guests, component, &check.address)?;
        let target = ReplayTarget {
            address: &check.address,
            record,
            snapshot_at_most: match check.purpose {
                SnapshotPurpose::Replace => SequenceNumber::default(),
                _ => check.sequence,
            },
            snapshot_version: (check.basis != Basis::InheritedSnapshot).then_some(check.version),
            through: check.sequence,
        };
        // If an older snapshot can't be restored, that says nothing about this one.
        let ignored_faults = &mut Vec::new();
        let instances = &mut self.instances;
        let replay = replay::start(instances, component, instance, &target, ignored_faults, cx)?;
        Ok(replay.with_precautions(check.precautions))
    }

    pub(super) fn discard_scratch(&mut self, check: &SnapshotCheck<G::Entity, C>) {
        if let Some(scratch) = &check.scratch {
            self.instances.discard(scratch.instance);
        }
    }

    /// Trusts the journal: drops the entity from memory, so that it is replayed, and disables
    /// snapshots for this version of the type.
    fn snapshot_mismatch<S: StoreReader>(
        &mut self,
        check: SnapshotCheck<G::Entity, C>,
        reason: &str,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        self.counters.snapshot_mismatches += 1;
        let SnapshotCheck { address, version, sequence, .. } = &check;
        tracing::error!(
            entity = %address,
            %version,
            %sequence,
            %reason,
            "replay is not exact: snapshots of this version are disabled. {MISMATCH_ADVICE}"
        );
        if let Some(deployed) = self.types.get_mut(&address.entity_type) {
            deployed.snapshots_disabled = true;
            let mismatch = format!(
                "a replay of {address} through event {sequence} gave another state than its \
                 commands ({reason}). {MISMATCH_ADVICE}"
            );
            deployed.replay_mismatch = Some(mismatch.into());
        }
        if let Some(key) = self.entities.find(&check.address) {
            self.passivate(key, cx);
            self.wake(key);
        }
        refuse_snapshot(check.caller, format!("the state can't be replayed exactly: {reason}"), cx);
    }

    /// Aborts the check in progress if it is of an entity of this type.
    pub(super) fn abort_snapshot_check_of<S>(
        &mut self,
        entity_type: &EntityType,
        reason: &'static str,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        self.abort_rebuilds_of(entity_type);
        let check = self.snapshot_check.as_ref();
        if check.is_some_and(|check| check.address.entity_type == *entity_type) {
            self.abort_snapshot_check(reason, cx);
        }
    }

    /// Aborts the check in progress. Its snapshot is not stored.
    pub(super) fn abort_snapshot_check<S>(
        &mut self,
        reason: &'static str,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        if let Some(check) = self.snapshot_check.take() {
            self.discard_scratch(&check);
            refuse_snapshot(check.caller, reason, cx);
        }
    }
}

/// Fails if a snapshot is too large to be stored.
pub(super) fn check_size(snapshot: &[u8], bytes_max: usize) -> Result<(), String> {
    match snapshot.len() {
        bytes if bytes > bytes_max => {
            Err(format!("the snapshot has {bytes} bytes; the limit is {bytes_max}"))
        }
        _ => Ok(()),
    }
}

/// Compares a snapshot with that of an entity restored from the snapshot.
fn check_restore<G: Guests>(
    guests: &mut G,
    instance: &mut G::Instance,
    address: &Address,
    snapshot: &[u8],
) -> Result<(), CheckError> {
    let mut restored = guests.restore(instance, address, snapshot)?.map_err(|reason| {
        CheckError::Mismatch(format!("the code can't restore its own snapshot: {reason}"))
    })?;
    if guests.snapshot(instance, &mut restored, address)? != snapshot {
        return Err(CheckError::Mismatch("a restored snapshot gives other bytes".into()));
    }
    Ok(())
}

/// Tells an operator why a snapshot can't be discarded. A retry would not help.
pub(super) fn keep_snapshot<G, S, C>(
    caller: Option<C>,
    reason: &str,
    cx: &mut EngineContext<'_, G, S, C>,
) {
    let (code, message) = ("snapshot-needed".into(), format!("the snapshot stays: {reason}"));
    if let Some(caller) = caller {
        cx.respond(
            caller,
            Response::Rejected(Rejection { status: 409, code, message, details: None }),
        );
    }
}

/// Tells the caller, if there is one, that no snapshot was stored.
pub(super) fn refuse_snapshot<G, S, C>(
    caller: Option<C>,
    reason: impl Into<String>,
    cx: &mut EngineContext<'_, G, S, C>,
) {
    if let Some(caller) = caller {
        cx.respond(caller, Response::SnapshotRefused(reason.into()));
    }
}
