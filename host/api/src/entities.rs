//! What operators see of an entity: its status, events and snapshot.

use std::ops::RangeInclusive;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::{
    Address, EntityId, EntityType, SequenceNumber, TimerFailure, TimestampMs, TraceId, TypeVersion,
};
use utoipa::ToSchema;

use crate::{CallError, Cause, EntityTimer, TracedCommand};

/// Inspects and administers entities.
pub trait EntityService {
    /// Lists at most `count_max` entities of a type, ordered by id, starting behind
    /// `after`.
    fn entities(
        &self,
        entity_type: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<EntityId>, CallError>>;

    /// Returns an entity's status.
    fn entity_status(&self, address: Address) -> BoxFuture<'_, Result<EntityStatus, CallError>>;

    /// Returns at most `count_max` events of an entity.
    fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<EventPage, CallError>>;

    /// Waits until the entity may have events after `after`. It may also return early:
    /// read the events, then wait again.
    fn wait_for_events(&self, address: Address, after: SequenceNumber) -> BoxFuture<'_, ()>;

    /// Returns at most `count_max` commands that belong to one of the traces, ordered by time.
    fn trace(
        &self,
        ids: Vec<TraceId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<TracedCommand>, CallError>>;

    /// Returns an entity's latest stored snapshot.
    fn snapshot(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Option<EntitySnapshot>, CallError>>;

    /// Takes a snapshot of an entity and waits until it is stored.
    fn take_snapshot(&self, address: Address) -> BoxFuture<'_, Result<EntitySnapshot, CallError>>;

    /// Replaces an entity's snapshot by one that is computed from all its events. Returns whether it had a snapshot.
    fn discard_snapshot(&self, address: Address) -> BoxFuture<'_, Result<bool, CallError>>;

    /// Returns an entity's timers, by name.
    fn timers(&self, address: Address) -> BoxFuture<'_, Result<Vec<EntityTimer>, CallError>>;

    /// Returns an entity's timers whose commands have failed.
    fn timer_failures(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Vec<TimerFailure>, CallError>>;

    /// Cancels a timer of an entity. Returns whether the entity had it.
    fn cancel_timer(
        &self,
        address: Address,
        name: String,
    ) -> BoxFuture<'_, Result<bool, CallError>>;
}

/// A stored event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredEvent {
    /// The event's sequence number.
    pub sequence: SequenceNumber,
    /// The kind of event.
    pub name: String,
    /// When the event was recorded, by the clock of the node that recorded it.
    pub recorded_at: TimestampMs,
    /// The version of the type that recorded the event.
    pub version: TypeVersion,
    /// The event's data.
    pub body: Vec<u8>,
    /// The command that caused the event.
    pub cause: Option<Cause>,
}

/// A page of an entity's events.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EventPage {
    /// The events, ordered by sequence number.
    pub events: Vec<StoredEvent>,
    /// The entity's last sequence number.
    pub last_sequence: SequenceNumber,
    /// The lowest sequence number that is still stored.
    pub first_stored: SequenceNumber,
    /// The entity's last sequence number when it was last deleted; 0 if it never was.
    /// Events up to here don't count towards the state.
    pub deleted_through: SequenceNumber,
}

/// A stored snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntitySnapshot {
    /// The sequence number of the last event in the snapshot.
    pub sequence: SequenceNumber,
    /// The version of the type that took the snapshot.
    pub version: TypeVersion,
    /// When the snapshot was stored.
    pub stored_at: TimestampMs,
    /// The state.
    pub state: Vec<u8>,
}

/// The status of an entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct EntityStatus {
    /// The entity.
    pub address: String,
    /// The entity's partition.
    pub partition: u16,
    /// Whether the entity is in memory.
    pub active: bool,
    /// The last sequence number; 0 if the entity has no events.
    #[schema(value_type = u64)]
    pub last_sequence: SequenceNumber,
    /// The sequence number of the latest snapshot.
    #[schema(value_type = Option<u64>)]
    pub snapshot_sequence: Option<SequenceNumber>,
    /// The number of requests in the entity's mailbox.
    pub queued_requests: u64,
    /// The number of events that the last activation replayed.
    pub last_replay_events: Option<u64>,
    /// How long that replay took, in microseconds.
    pub last_replay_us: Option<u64>,
    /// The linear memory of the entity's instance. Other entities may share the instance.
    pub instance_memory_bytes: Option<u64>,
    /// Whether the entity has an instance of its own, after its code failed.
    pub quarantined: bool,
    /// How long requests are refused because calls keep reaching their time limit.
    pub circuit_open_ms: Option<u64>,
    /// Why the entity can't be replayed, if so.
    pub replay_error: Option<String>,
    /// How a replay gave another state than the commands, if a check of the type found that.
    pub replay_mismatch: Option<String>,
}
