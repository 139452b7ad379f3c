//! Log entries and their items.

use std::sync::Arc;

use crate::{
    Address, Effect, EffectId, EntryId, Event, EventMessage, Lifecycle, LogIndex, MessageStream,
    PartitionId, ProducerName, ProducerState, Rejection, RequestDigest, RequestId, Sender,
    SequenceNumber, SubscriptionCursor, SubscriptionId, Term, TimestampMs, TraceContext,
    TypeVersion,
};

/// An entry of a partition's log: the batch of one engine turn, with outcomes of many entities.
///
/// Every replica applies the entry to its store. Applying is deterministic: equal stores stay
/// equal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The partition.
    pub partition: PartitionId,
    /// The term of the leader that appended the entry.
    pub term: Term,
    /// The index in the partition's log.
    pub index: LogIndex,
    /// When the entry was appended, by the leader's clock. Replies expire by this time, never by a
    /// replica's own clock.
    pub appended_at: TimestampMs,
    /// The items, in order.
    pub items: Vec<Item>,
}

impl Entry {
    /// The term and the index.
    #[must_use]
    pub fn id(&self) -> EntryId {
        EntryId { term: self.term, index: self.index }
    }
}

/// An item of a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Item {
    /// The outcome of a command.
    Outcome(OutcomeItem),
    /// A snapshot of an entity.
    Snapshot(SnapshotItem),
    /// The group's new Raft membership, as consensus encodes it.
    Membership(Vec<u8>),
    /// Effects of this partition that were carried out.
    CompletedEffects(Vec<EffectId>),
    /// All effects of a stream in log entries before this one are completed. So their messages never
    /// arrive again, and the replies to them can be deleted.
    CompletedStream(MessageStream, EntryId),
    /// A message is not sent any more, because its receiver keeps failing.
    DeadLetter {
        /// The effect.
        id: EffectId,
        /// The last error.
        reason: Box<str>,
        /// Set if the receiver has handled the message, and the sender failed to take the response:
        /// the response, as a message of the sender to itself. It replaces the effect.
        response: Option<Effect>,
    },
    /// An operator has dropped a dead letter, or wants it to be sent again.
    ResolvedDeadLetter {
        /// The dead letter.
        id: EffectId,
        /// Whether it is sent again, under a new id.
        is_retried: bool,
    },
    /// The result of a deferred command. It replaces the reply to the acceptance.
    DeferredResult {
        /// The entity.
        address: Address,
        /// The id under which the command was accepted.
        request_id: Box<str>,
        /// The encoded result.
        result: Vec<u8>,
        /// Until when it is kept.
        expires_at: TimestampMs,
    },
    /// An operator has cancelled a timer of an entity.
    CancelledTimer(Address, Box<str>),
    /// A subscription has read a part of the partition's feed. The messages become effects of this entry.
    SubscribedEvents {
        /// The subscription.
        subscription: SubscriptionId,
        /// Where it continues reading.
        cursor: SubscriptionCursor,
        /// The messages for the events before.
        messages: Vec<EventMessage>,
    },

    // Since `FormatLevel::DELETIONS`:
    /// Directly follows an outcome that deletes its entity. The feed shows the deletion, and the entity gets no
    /// responses to earlier requests. After a purge, the earlier answers to callers are forgotten.
    DeletionMark,
    /// The rejection of a command that has a caller's key.
    Rejection(RejectionItem),
    /// When a timer with a time zone is due. It follows the outcome that has set the timer, or handled its command.
    /// Replicas don't compute this time, because their databases of zones may differ.
    TimerDue {
        /// The entity.
        address: Address,
        /// The timer's name.
        name: Box<str>,
        /// `None` if the schedule has no further time.
        due: Option<TimestampMs>,
    },

    /// Since `FormatLevel::PRODUCERS`. Directly follows a snapshot that drops events. The store records the drop, so
    /// that readers of the feed can learn of a gap.
    DropMark,

    // Since `FormatLevel::PRODUCERS`:
    /// The state of a producer after this entry. `None` if an operator has deleted the producer.
    Producer(ProducerName, Option<ProducerState>),
}

impl Item {
    /// The outcomes among the items of an entry, each with whether it has a [deletion mark](Self::DeletionMark).
    pub fn outcomes(items: &[Self]) -> impl Iterator<Item = (&OutcomeItem, bool)> {
        items.iter().enumerate().filter_map(|(index, item)| match item {
            Self::Outcome(outcome) => Some((outcome, Self::is_marked(items, index))),
            _ => None,
        })
    }

    /// Whether a [deletion mark](Self::DeletionMark) follows an item.
    #[must_use]
    pub fn is_marked(items: &[Self], index: usize) -> bool {
        matches!(items.get(index + 1), Some(Self::DeletionMark))
    }
}

/// A rejection that is kept for retries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectionItem {
    /// The entity.
    pub address: Address,
    /// The caller's key.
    pub key: Box<str>,
    /// The digest of the command.
    pub digest: RequestDigest,
    /// Until when the rejection is kept.
    pub expires_at: TimestampMs,
    /// The rejection.
    pub rejection: Rejection,
}

/// The outcome of one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutcomeItem {
    /// The entity.
    pub address: Address,
    /// The version of the type that handled the command.
    pub version: TypeVersion,
    /// The command's idempotency key.
    pub request_id: RequestId,
    /// Why the entity got the command.
    pub cause: Cause,
    /// The digest of the command. It reveals another command under the same key.
    pub digest: RequestDigest,
    /// Until when the reply is kept for retries.
    pub reply_expires_at: TimestampMs,
    /// The number of the first event. Without events, the number that the entity's next event will
    /// get.
    pub first_sequence: SequenceNumber,
    /// The events, numbered from `first_sequence`.
    pub events: Vec<Event>,
    /// The reply to the caller.
    pub reply: Vec<u8>,
    /// Whether the command deleted the entity.
    pub lifecycle: Lifecycle,
    /// The effects to carry out after the commit.
    pub effects: Vec<Effect>,
}

impl OutcomeItem {
    /// The entity's last sequence number after the command.
    #[must_use]
    pub fn last_sequence(&self) -> SequenceNumber {
        let after = self.first_sequence.plus(self.events.len() as u64);
        SequenceNumber(after.get() - 1)
    }

    /// The trace context of the requests that the outcome's effects send.
    #[must_use]
    pub fn effect_trace(&self) -> TraceContext {
        self.cause.effect_trace(&self.address, &self.request_id)
    }
}

/// Where a command came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cause {
    /// The command's name.
    pub command: Arc<str>,
    /// Who sent the command.
    pub sender: Sender,
    /// The trace to which it belongs. `None` if it starts one.
    pub trace: Option<TraceContext>,
}

impl Cause {
    /// A client's command that starts a trace.
    #[must_use]
    pub fn client(command: &str) -> Self {
        Self { command: command.into(), sender: Sender::Client, trace: None }
    }

    /// The trace of the command, which `address` got with this id.
    #[must_use]
    pub fn trace_context(&self, address: &Address, request_id: &RequestId) -> TraceContext {
        self.trace.unwrap_or_else(|| TraceContext::start(address, request_id))
    }

    /// The trace context of the requests that the command sends.
    #[must_use]
    pub fn effect_trace(&self, address: &Address, request_id: &RequestId) -> TraceContext {
        self.trace_context(address, request_id).child(address, request_id)
    }
}

/// A snapshot of one entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotItem {
    /// The entity.
    pub address: Address,
    /// The version of the type that created the snapshot.
    pub version: TypeVersion,
    /// The last event that the snapshot includes.
    pub sequence: SequenceNumber,
    /// The entity's state.
    pub state: Vec<u8>,
    /// Events up to this number are dropped when the snapshot is stored, as the type's retention
    /// demands. `None` keeps all events.
    pub drop_events_through: Option<SequenceNumber>,
}
