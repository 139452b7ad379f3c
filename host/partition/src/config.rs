//! The engine's limits and settings.

use std::sync::Arc;

use stead_model::{PartitionCount, PartitionId, RequestLimits, RoundTrip};

use crate::OutboxLimits;

/// The limits of one partition's engine. Times are in milliseconds.
#[derive(Debug, Clone)]
pub struct EngineConfig {
    /// The most requests in one entity's mailbox.
    pub mailbox_max: usize,
    /// The most requests in all mailboxes of the partition.
    pub queued_max: usize,
    /// The time after which a turn starts no further call. The last one may exceed it.
    pub turn_ms_max: u64,
    /// The most concurrent calls, in all partitions of the node, to entities of one type that have
    /// not completed a call since they were loaded or last timed out. It must be higher than the
    /// number of workers.
    pub unresponsive_calls_max: usize,
    /// The most responses that wait for a commit. At the limit, further requests stay in
    /// their mailboxes.
    pub held_responses_max: usize,
    /// The most outcomes in one batch.
    pub batch_items_max: usize,
    /// The size at which a batch takes no more outcomes, in bytes. The last one may exceed it.
    pub batch_bytes_max: usize,
    /// The most batches that are appended and not yet committed, apart from paced batches.
    pub in_flight_max: usize,
    /// The longest round trip between two nodes. The longer it is, the more batches, leadership
    /// confirmations and messages are in flight.
    pub round_trip: RoundTrip,
    /// The most entities in memory.
    pub active_max: usize,
    /// The partition's share of the node's memory for instances, in bytes. The partition may use
    /// more while the node has room.
    pub memory_bytes_max: usize,
    /// How long an unused entity stays in memory.
    pub idle_ms_max: u64,
    /// The most entities that are replayed at the same time.
    pub replays_max: usize,
    /// The most events that a replay applies in one guest call.
    pub replay_events_max: usize,
    /// The most bytes of events that a replay applies in one guest call.
    pub replay_bytes_max: usize,
    /// The most events that an activation replays instead of using a snapshot of another version.
    pub short_history_events_max: u64,
    /// The time between two steps of a snapshot's rebuild in the background.
    pub rebuild_interval_ms: u64,
    /// How long a failed activation is not retried.
    pub activation_retry_ms: u64,
    /// How long an entity that trapped has an instance of its own.
    pub quarantine_ms: u64,
    /// The largest snapshot that is stored, in bytes.
    pub snapshot_bytes_max: usize,
    /// How long replies are kept for retries.
    pub requests: RequestLimits,
    /// The partition.
    pub partition: PartitionId,
    /// The number of partitions.
    pub partitions: PartitionCount,
    /// The limits of effects that aren't completed.
    pub outbox: OutboxLimits,
    /// The prefix of incident numbers in the log. Callers get the same prefix.
    pub incident_prefix: Arc<str>,
    /// A bug to activate, so that tests can prove that they find it. Ignored without the
    /// feature `simulation`.
    pub planted_bug: Option<PlantedBug>,
}

/// A bug that tests must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlantedBug {
    /// Responses are sent before their batch is committed.
    ResponsesBeforeCommit,
    /// A retried command is handled again.
    RequestIdsIgnored,
    /// Entities stay in memory although the append of their last outcome failed.
    ActivationsSurviveFailedAppends,
    /// Replies to queries show uncommitted state.
    QueriesBeforeCommit,
    /// Entities are replayed from the store before their last batch is applied.
    StoreReadBeforeApply,
    /// Snapshots are stored without a check.
    SnapshotsUnchecked,
    /// Messages are sent before the outcome of their sender is committed.
    MessagesBeforeCommit,
    /// Effects are completed when their message is sent, not when it has a result.
    EffectsCompletedEarly,
    /// Replies to messages are deleted before the effect is completed.
    MessageRepliesDeletedEarly,
    /// The messages for events are recorded with the position that the subscription had before.
    SubscriptionPositionOutdated,
    /// A subscription's position is recorded one log entry before the messages for the events up to it.
    SubscriptionPositionEarly,
    /// A new leader skips the first event after a subscription's position.
    EventSkippedAfterFailover,
    /// The outbox sends the events that the store has parked behind a dead letter.
    ParkedEventsSent,
    /// A pipelined message is handled although its predecessor was not accepted.
    PredecessorIgnored,
    /// The response to a request of a deleted entity reaches its successor.
    LateResponsesHandled,
    /// A retried command is handled again if it was rejected.
    StoredRejectionsIgnored,
    /// A command of a run overtakes its predecessor, which waits for its entity.
    RunsOvertake,
    /// The numbers of producers stay raised although their append failed.
    ProducersSurviveFailedAppends,
}

impl EngineConfig {
    /// Whether a bug is active. Always false in the product, where the compiler removes the
    /// bug's code.
    pub(crate) fn has_bug(&self, bug: PlantedBug) -> bool {
        cfg!(any(test, feature = "simulation")) && self.planted_bug == Some(bug)
    }

    /// How many times more messages are in flight than in one room: once more for each 25 ms of the
    /// round trip. The factor is small, because all of these messages may be for one mailbox.
    pub(crate) fn message_window_factor(&self) -> usize {
        usize::try_from(1 + self.round_trip.0.as_millis() / 25).unwrap_or(usize::MAX).min(4)
    }
}

impl Default for EngineConfig {
    fn default() -> Self {
        Self {
            mailbox_max: 1_024,
            queued_max: 16_384,
            turn_ms_max: 10,
            unresponsive_calls_max: 8,
            held_responses_max: 16_384,
            batch_items_max: 512,
            batch_bytes_max: 4 << 20,
            in_flight_max: 2,
            round_trip: RoundTrip::default(),
            active_max: 32_768,
            memory_bytes_max: 256 << 20,
            idle_ms_max: 10 * 60 * 1_000,
            replays_max: 4,
            replay_events_max: 1_024,
            replay_bytes_max: 1 << 20,
            short_history_events_max: 2_000,
            rebuild_interval_ms: 100,
            activation_retry_ms: 5_000,
            quarantine_ms: 60_000,
            snapshot_bytes_max: 4 << 20,
            requests: RequestLimits::default(),
            partition: PartitionId(0),
            partitions: PartitionCount::default(),
            outbox: OutboxLimits { effects_max: 16_384, bytes_max: 16 << 20 },
            incident_prefix: "incident".into(),
            planted_bug: None,
        }
    }
}
