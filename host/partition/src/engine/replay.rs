//! Replay: rebuilds an entity from its newest usable snapshot and the events after it.
//!
//! A replay applies a bounded number of events in each turn, so that other entities are served in
//! between. The limits of a guest call are made for one command, so the number of events in a call
//! follows the time that the last call took.

use stead_model::{Address, Event, SequenceNumber, TypeVersion};

use super::{
    EngineContext,
    instances::{InstanceId, Instances},
};
use crate::{EntityRecord, GuestFault, Guests, StoreFault, StoreReader};

/// The events in the first guest call of a replay.
pub const FIRST_CALL_EVENTS: usize = 16;
/// After a quick call, the next has this many times the events.
const CALL_GROWTH: usize = 4;

/// A replay in progress.
pub struct Replay<E> {
    pub instance: InstanceId,
    /// The entity's handle in the instance.
    pub handle: E,
    /// The next event to apply.
    next: SequenceNumber,
    /// The last event to apply.
    through: SequenceNumber,
    /// The event before the first replayed one: the last of the snapshot or of the deleted
    /// incarnation.
    pub started_after: SequenceNumber,
    /// The version that took the snapshot from which the replay started.
    pub snapshot_version: Option<TypeVersion>,
    /// Whether a snapshot was left out because another version took it.
    pub has_skipped_version: bool,
    /// Whether the entity was active, and only gets newer events.
    pub is_catch_up: bool,
    /// The events in the next guest call.
    call_events: usize,
    pub precautions: Precautions,
    /// The number of events applied so far.
    pub events: u64,
    /// Their bytes.
    pub bytes: u64,
    /// When the replay started, by the guests' clock.
    pub started_us: u64,
}

/// What the earlier attempts of an activation have shown.
#[derive(Debug, Clone, Copy, Default)]
pub struct Precautions {
    /// From this event on, each guest call applies one event.
    pub singly_from: Option<SequenceNumber>,
    /// The events alone give no state, so a snapshot of another version is needed.
    pub needs_any_snapshot: bool,
}

/// What to replay.
pub struct ReplayTarget<'a> {
    pub address: &'a Address,
    pub record: &'a EntityRecord,
    /// Newer snapshots are not used.
    pub snapshot_at_most: SequenceNumber,
    /// If set, snapshots of other versions are not used.
    pub snapshot_version: Option<TypeVersion>,
    /// The last event to apply.
    pub through: SequenceNumber,
}

/// The limits of one turn of a replay.
#[derive(Debug, Clone, Copy)]
pub struct ReplayLimits {
    pub events_max: usize,
    pub bytes_max: usize,
    /// No further guest call starts after this time.
    pub turn_ms_max: u64,
}

/// Why a replay failed.
#[derive(Debug)]
pub enum ReplayError {
    /// The guest failed. Its instance is discarded, unless the guest only returned too much.
    Guest(GuestFault),
    /// The guest failed while it applied events. After a fault, its instance is discarded.
    Apply(ApplyFailure),
    /// The component can't read what is stored.
    Incompatible(String),
    /// The store can't be read.
    Store(StoreFault),
    /// The instance was discarded meanwhile. The replay can be started again.
    InstanceDiscarded,
}

/// A failed call that was to apply events.
#[derive(Debug)]
pub struct ApplyFailure {
    pub first: SequenceNumber,
    /// The name of the first event.
    pub name: String,
    pub count: usize,
    pub cause: ApplyCause,
}

/// Why events were not applied.
#[derive(Debug)]
pub enum ApplyCause {
    /// The component has refused an event, for this reason.
    Refused(String),
    Fault(GuestFault),
}

impl ApplyFailure {
    /// Names the events, for messages.
    pub fn events(&self) -> String {
        match self.count {
            1 => format!("event {} ({})", self.first, self.name),
            count => format!("one of the {count} events from {} on", self.first),
        }
    }
}

impl std::fmt::Display for ApplyFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "its code can't apply {}: ", self.events())?;
        match &self.cause {
            ApplyCause::Refused(reason) => f.write_str(reason),
            ApplyCause::Fault(fault) => fault.fmt(f),
        }
    }
}

impl From<StoreFault> for ReplayError {
    fn from(fault: StoreFault) -> Self {
        Self::Store(fault)
    }
}

/// Starts a replay in an instance.
///
/// If the component refuses a snapshot or traps on it, an older one is tried, and at last the
/// events alone. After a trap, the replay continues in a new instance that the entity owns,
/// and the fault is added to `faults`. On failure, an instance that the entity owns is
/// discarded.
pub fn start<G: Guests, S: StoreReader, C>(
    instances: &mut Instances<G>,
    component: &G::Component,
    mut instance: InstanceId,
    target: &ReplayTarget<'_>,
    faults: &mut Vec<GuestFault>,
    cx: &mut EngineContext<'_, G, S, C>,
) -> Result<Replay<G::Entity>, ReplayError> {
    let started_us = cx.guests.clock_us();
    let mut has_skipped_version = false;
    let started = match restore(instances, component, &mut instance, target, faults, cx) {
        Ok(Restored::Snapshot(sequence, version, handle)) => Ok((sequence, Some(version), handle)),
        Ok(Restored::Nothing { skipped, has_other_version }) => {
            has_skipped_version = has_other_version;
            create(instances, instance, target, &skipped, cx)
                .map(|handle| (target.record.deleted_through, None, handle))
        }
        Err(error) => Err(error),
    };
    if started.is_err() {
        instances.discard_owned(instance);
    }
    started.map(|(started_after, snapshot_version, handle)| Replay {
        instance,
        handle,
        next: started_after.next(),
        through: target.through,
        started_after,
        snapshot_version,
        has_skipped_version,
        is_catch_up: false,
        call_events: FIRST_CALL_EVENTS,
        precautions: Precautions::default(),
        events: 0,
        bytes: 0,
        started_us,
    })
}

/// A snapshot that could not be used, and why.
type SkippedSnapshot = (SequenceNumber, String);

enum Restored<E> {
    Snapshot(SequenceNumber, TypeVersion, E),
    Nothing { skipped: Vec<SkippedSnapshot>, has_other_version: bool },
}

/// Restores the newest snapshot that the component can read.
fn restore<G: Guests, S: StoreReader, C>(
    instances: &mut Instances<G>,
    component: &G::Component,
    instance: &mut InstanceId,
    target: &ReplayTarget<'_>,
    faults: &mut Vec<GuestFault>,
    cx: &mut EngineContext<'_, G, S, C>,
) -> Result<Restored<G::Entity>, ReplayError> {
    let ReplayTarget { address, record, through, .. } = *target;
    let mut at_most = target.snapshot_at_most;
    let (mut skipped, mut has_other_version) = (Vec::new(), false);
    while at_most > record.deleted_through {
        let Some(snapshot) = cx.store.snapshot(address, at_most)? else { break };
        let sequence = snapshot.sequence;
        assert!(sequence <= at_most, "the store returned a snapshot above the limit");
        if sequence <= record.deleted_through {
            break;
        }
        at_most = SequenceNumber(sequence.get() - 1);
        if target.snapshot_version.is_some_and(|version| version != snapshot.version) {
            has_other_version = true;
            continue;
        }
        if sequence < through && record.first_stored > sequence.next() {
            skipped.push((sequence, "the events after it are no longer stored".into()));
            continue;
        }
        let guests = instances.get_mut(*instance).ok_or(ReplayError::InstanceDiscarded)?;
        match cx.guests.restore(guests, address, &snapshot.state) {
            Ok(Ok(handle)) => return Ok(Restored::Snapshot(sequence, snapshot.version, handle)),
            Ok(Err(reason)) => skipped.push((sequence, reason)),
            Err(fault) => {
                skipped.push((sequence, fault.to_string()));
                faults.push(fault);
                instances.discard(*instance);
                let created = instances.create_owned(cx.guests, component, address);
                *instance = created.map_err(ReplayError::Guest)?;
            }
        }
    }
    Ok(Restored::Nothing { skipped, has_other_version })
}

/// Creates the entity without a snapshot, if all its events are still stored.
fn create<G: Guests, S: StoreReader, C>(
    instances: &mut Instances<G>,
    instance: InstanceId,
    target: &ReplayTarget<'_>,
    skipped: &[SkippedSnapshot],
    cx: &mut EngineContext<'_, G, S, C>,
) -> Result<G::Entity, ReplayError> {
    let ReplayTarget { address, record, through, .. } = *target;
    for (sequence, reason) in skipped {
        tracing::warn!(entity = %address, %sequence, %reason, "skipped a snapshot");
    }
    let first = record.deleted_through.next();
    if record.first_stored > first && through >= first {
        let reason = skipped.first().map_or("there is no snapshot", |(_, reason)| reason);
        return Err(ReplayError::Incompatible(format!(
            "none of its snapshots can be restored ({reason}), and its events before {} are no \
             longer stored; deploy a version of the code that can restore the snapshot",
            record.first_stored
        )));
    }
    let guests = instances.get_mut(instance).ok_or(ReplayError::InstanceDiscarded)?;
    cx.guests.create(guests, address).map_err(|fault| {
        instances.discard(instance);
        ReplayError::Guest(fault)
    })
}

impl<E> Replay<E> {
    /// A replay that gives an active entity the events after `after`.
    pub fn catch_up(
        instance: InstanceId,
        handle: E,
        after: SequenceNumber,
        through: SequenceNumber,
    ) -> Self {
        Self {
            instance,
            handle,
            next: after.next(),
            through,
            started_after: after,
            snapshot_version: None,
            has_skipped_version: false,
            is_catch_up: true,
            call_events: FIRST_CALL_EVENTS,
            precautions: Precautions::default(),
            events: 0,
            bytes: 0,
            started_us: 0,
        }
    }

    pub fn with_precautions(self, precautions: Precautions) -> Self {
        Self { precautions, ..self }
    }

    /// Whether all events are applied.
    pub fn is_done(&self) -> bool {
        self.next > self.through
    }

    /// Applies the next events, for one turn.
    pub fn advance<G: Guests<Entity = E>, S: StoreReader, C>(
        &mut self,
        instances: &mut Instances<G>,
        address: &Address,
        limits: ReplayLimits,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Result<(), ReplayError> {
        if self.is_done() {
            return Ok(());
        }
        let guests = instances.get_mut(self.instance).ok_or(ReplayError::InstanceDiscarded)?;
        let ReplayLimits { events_max, bytes_max, turn_ms_max } = limits;
        let events = cx.store.events(address, self.next, self.through, events_max, bytes_max)?;
        if events.is_empty() {
            return Err(ReplayError::Store(StoreFault(format!(
                "event {} of {address} is missing from the store",
                self.next
            ))));
        }
        let started = (cx.clock)().get();
        let (mut left, mut call_started) = (events.as_slice(), started);
        while !left.is_empty() && call_started.saturating_sub(started) < turn_ms_max.max(1) {
            let (call, rest) = left.split_at(self.next_call_events().min(left.len()));
            let cause = match cx.guests.apply(guests, &mut self.handle, address, call) {
                Ok(Ok(())) => {
                    let now = (cx.clock)().get();
                    self.applied(call, now.saturating_sub(call_started), limits);
                    (left, call_started) = (rest, now);
                    continue;
                }
                Ok(Err(reason)) => ApplyCause::Refused(reason),
                Err(fault) => {
                    instances.discard(self.instance);
                    ApplyCause::Fault(fault)
                }
            };
            let name = call.first().map(|event| event.name.to_string()).unwrap_or_default();
            let failure = ApplyFailure { first: self.next, name, count: call.len(), cause };
            return Err(ReplayError::Apply(failure));
        }
        Ok(())
    }

    fn next_call_events(&self) -> usize {
        let Some(singly_from) = self.precautions.singly_from else { return self.call_events };
        let before = singly_from.get().saturating_sub(self.next.get());
        usize::try_from(before).unwrap_or(usize::MAX).clamp(1, self.call_events)
    }

    /// Counts the events of a call, and chooses the size of the next call so that it takes half a turn.
    fn applied(&mut self, call: &[Event], took_ms: u64, limits: ReplayLimits) {
        self.next = self.next.plus(call.len() as u64);
        self.events += call.len() as u64;
        self.bytes += call.iter().map(|event| event.size() as u64).sum::<u64>();
        let fitting = (call.len() as u64 * limits.turn_ms_max / 2).checked_div(took_ms);
        let fitting = fitting.and_then(|count| usize::try_from(count).ok()).unwrap_or(usize::MAX);
        let grown = self.call_events.saturating_mul(CALL_GROWTH);
        self.call_events = fitting.min(grown).min(limits.events_max).max(1);
    }
}
