//! The interface through which the engine reads the partition's store.

use std::sync::Arc;

use bytes::Bytes;
use stead_model::{
    Address, Effect, EffectId, EntityType, EntryId, Event, EventQueueId, FeedPosition,
    ProducerName, ProducerState, RecordedEvent, Rejection, RequestDigest, RequestId,
    SequenceNumber, SubscriptionCursor, SubscriptionId, Term, TimerId, TimerPosition,
    TimerSchedule, TimestampMs, TraceContext, TypeVersion,
};

/// Reads what has been applied to the partition's store. Only [`Self::feed`] may show more.
pub trait StoreReader {
    /// An entity's sequence numbers; `None` if the entity has never recorded an outcome.
    fn entity(&self, address: &Address) -> Result<Option<EntityRecord>, StoreFault>;

    /// The newest snapshot of the entity's current incarnation, at or below a sequence
    /// number.
    fn snapshot(
        &self,
        address: &Address,
        at_most: SequenceNumber,
    ) -> Result<Option<StoredSnapshot>, StoreFault>;

    /// Events from `from` to `to`, both included, in order: as many as fit in both limits,
    /// but at least one. Fails if an event in between is missing or damaged.
    fn events(
        &self,
        address: &Address,
        from: SequenceNumber,
        to: SequenceNumber,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<Event>, StoreFault>;

    /// The version of the type that recorded an event; `None` if the event is not stored.
    fn event_version(
        &self,
        address: &Address,
        sequence: SequenceNumber,
    ) -> Result<Option<TypeVersion>, StoreFault>;

    /// The reply recorded under a request id. An expired reply may still be returned; the
    /// engine checks `expires_at`.
    fn reply(
        &self,
        address: &Address,
        request_id: &RequestId,
    ) -> Result<Option<RecordedReply>, StoreFault>;

    /// The effects after `after` that aren't completed, in order: as many as fit in both limits, but
    /// at least one.
    fn pending_effects(
        &self,
        after: EffectId,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<PendingEffect>, StoreFault>;

    /// The timers from a position on that are due at `now`, in order, and the position of the next
    /// timer. Returns as many as fit in both limits, but at least one.
    fn due_timers(
        &self,
        from: &TimerPosition,
        now: TimestampMs,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<(Vec<DueTimer>, Option<TimerPosition>), StoreFault>;

    /// The schedule of an entity's timer. `None` if there is no such timer, or if it doesn't repeat.
    fn timer_schedule(
        &self,
        address: &Address,
        name: &str,
    ) -> Result<Option<TimerSchedule>, StoreFault>;

    /// Whether an entity has a marked deletion after it requested an effect.
    fn is_deleted_after(&self, address: &Address, effect: EffectId) -> Result<bool, StoreFault>;

    /// All producers.
    fn producers(&self) -> Result<Vec<(ProducerName, ProducerState)>, StoreFault>;

    /// The event queues whose new events the store parks.
    fn blocked_queues(&self) -> Result<Vec<EventQueueId>, StoreFault>;

    /// Where a subscription continues reading the feed.
    fn subscription_cursor(
        &self,
        subscription: &SubscriptionId,
    ) -> Result<SubscriptionCursor, StoreFault>;

    /// The events of a type after a position, in the order of the log: as many as fit in both limits, but at least
    /// one. A reader near the end of the feed also gets the events that are committed and not yet applied.
    fn feed(
        &self,
        after: FeedPosition,
        entity_type: &EntityType,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<FeedPage, StoreFault>;
}

/// A part of the partition's feed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedPage {
    /// The events, in order.
    pub events: Vec<FeedEvent>,
    /// Where to continue.
    pub position: FeedPosition,
    /// Whether there are no further events at present.
    pub is_last: bool,
    /// The latest log entry that has dropped an event of the type after the reader's position. The default if there is none.
    pub last_drop: EntryId,
    /// Whether the feed was read up to the last committed entry, and not only up to the last applied entry.
    pub is_from_log: bool,
}

/// An event of the feed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedEvent {
    /// The event.
    pub recorded: RecordedEvent,
    /// The version of the type that recorded the event.
    pub version: TypeVersion,
    /// The term of the event's log entry.
    pub term: Term,
    /// The trace context of what the event causes.
    pub trace: TraceContext,
}

/// A timer whose command must be handled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DueTimer {
    /// The entity.
    pub address: Address,
    /// Identifies the command.
    pub id: TimerId,
    /// Its place among the store's timers.
    pub position: TimerPosition,
    /// The schedule of a repeating timer.
    pub schedule: Option<TimerSchedule>,
    /// The name of the command.
    pub command: Arc<str>,
    /// The argument.
    pub body: Bytes,
    /// The trace to which the command belongs. `None` if it starts one.
    pub trace: Option<TraceContext>,
}

/// An effect that isn't completed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingEffect {
    /// Identifies the effect.
    pub id: EffectId,
    /// The entity that requested it.
    pub from: Address,
    /// The trace context of the request that it sends.
    pub trace: TraceContext,
    /// The effect.
    pub effect: Effect,
    /// Set for a message that an event causes through a subscription.
    pub subscription: Option<SubscriptionId>,
}

/// An entity's sequence numbers in the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntityRecord {
    /// The number of the last event.
    pub last_sequence: SequenceNumber,
    /// The last event of earlier, deleted incarnations; 0 if there were none. Only later
    /// events make up the state.
    pub deleted_through: SequenceNumber,
    /// The lowest event number that is still stored.
    pub first_stored: SequenceNumber,
}

impl EntityRecord {
    /// The record of an entity that has never recorded an outcome.
    pub(crate) const EMPTY: Self = Self {
        last_sequence: SequenceNumber(0),
        deleted_through: SequenceNumber(0),
        first_stored: SequenceNumber(1),
    };

    /// The number of events that make up the state. `None` if some are no longer stored.
    pub(crate) fn complete_history(&self) -> Option<u64> {
        (self.first_stored <= self.deleted_through.next())
            .then(|| self.last_sequence.get() - self.deleted_through.get())
    }
}

/// A stored snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSnapshot {
    /// The last event that the snapshot includes.
    pub sequence: SequenceNumber,
    /// The version of the type that created the snapshot.
    pub version: TypeVersion,
    /// The entity's state.
    pub state: Vec<u8>,
}

/// The reply to a command, recorded for retries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedReply {
    /// The digest of the command.
    pub digest: RequestDigest,
    /// The reply, or the rejection that a caller gets instead.
    pub reply: Result<Vec<u8>, Rejection>,
    /// The entity's last sequence number after the command.
    pub sequence: SequenceNumber,
    /// When the reply expires. A caller may then use its request id for another command.
    pub expires_at: TimestampMs,
}

/// The store could not be read. The text names the file and the problem.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoreFault(pub String);
