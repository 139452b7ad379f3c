//! Calls to entities: requests, replies and errors.

use std::{
    borrow::Cow,
    net::SocketAddr,
    time::{Duration, Instant},
};

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::{
    Address, Command, EntityType, NodeId, Query, Rejection, RequestId, SequenceNumber,
};

/// Calls entities, on the nodes that lead them.
pub trait CallService {
    /// Sends a command to its entity and returns the reply once the outcome is
    /// committed. Responds within the deadline.
    fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommandReply, CallError>>;

    /// Sends a query to its entity. Responds within the deadline.
    fn query(&self, query: Query, deadline: Instant) -> BoxFuture<'_, Result<Vec<u8>, CallError>>;

    /// Answers a query from a replica in this node's region. Asks the leader if no such replica is
    /// fresh enough. Responds within the deadline.
    fn local_query(
        &self,
        query: Query,
        freshness: Freshness,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<LocalReply, CallError>>;

    /// Returns the ingress address of the node that leads an entity, if that is another node. A
    /// loopback address is valid only for clients on this machine.
    fn other_leader(&self, address: &Address) -> Option<SocketAddr>;

    /// Returns what became of a deferred command. Waits for its result, for `wait_ms` at most. `None` if no
    /// such command was accepted, or its result isn't kept any more.
    fn deferred_command(
        &self,
        address: Address,
        request_id: RequestId,
        wait_ms: u64,
    ) -> BoxFuture<'_, Result<Option<DeferredCommand>, CallError>>;
}

/// The reply to a command whose outcome is committed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandReply {
    /// The reply.
    pub body: Vec<u8>,
    /// The entity's last sequence number after the command.
    pub sequence: SequenceNumber,
    /// The id under which the outcome is recorded.
    pub request: RequestId,
    /// Whether this is the recorded reply to an earlier call with the same request id.
    pub replayed: bool,
}

/// What the caller of a local read requires of the state. The default accepts any committed state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Freshness {
    /// The highest [staleness](LocalReply::staleness). `None` also accepts an unknown staleness.
    pub staleness_max: Option<Duration>,
    /// The state includes the entity's events up to this number: [`CommandReply::sequence`], to read
    /// one's own writes.
    pub sequence_min: SequenceNumber,
    /// The state also includes the deletion after that event. A deletion has no number of its own.
    pub is_after_deletion: bool,
}

/// The entity's answer to a local read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalReply {
    /// The reply or the rejection. Both show the entity's state.
    pub result: Result<Vec<u8>, Rejection>,
    /// The state includes every command that was acknowledged more than this long before the query was
    /// sent. Zero if the read was linearizable, `None` if the replica knows no bound.
    pub staleness: Option<Duration>,
}

/// What became of a command that the client didn't wait for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeferredCommand {
    /// It is stored, and will be handled.
    Pending,
    /// The entity has replied or rejected it.
    Finished(Result<Vec<u8>, Rejection>),
}

/// Why a call has no reply. [`Self::possible_record`] tells what it says about a command's outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum CallError {
    /// The entity rejected the call. Nothing was recorded.
    #[error("rejected: {}", .0.message)]
    Rejected(Rejection),
    /// The type is not deployed.
    #[error("no entity type {0} is deployed")]
    UnknownType(EntityType),
    /// The type has no such command or query.
    #[error("{entity_type} has no {kind} {name:?}; it has {}", known.join(", "))]
    UnknownOperation {
        /// The type.
        entity_type: EntityType,
        /// "command" or "query".
        kind: Cow<'static, str>,
        /// The name that the caller used.
        name: String,
        /// The names that the type has.
        known: Vec<String>,
    },
    /// The request id was used before, with another command or argument.
    #[error("the idempotency key {0} was used for another request to this entity")]
    KeyReused(RequestId),
    /// Back-pressure: a queue on the way to the entity is full.
    #[error("too many requests are queued for this entity or its partition")]
    MailboxFull {
        /// When to retry, in milliseconds.
        retry_after_ms: u64,
    },
    /// The node or partition can't serve the call now: it is starting or stopping, has
    /// no leader, or can't write.
    #[error("not available: {reason}")]
    Unavailable {
        /// The reason, a sentence.
        reason: String,
        /// When to retry, in milliseconds.
        retry_after_ms: u64,
    },
    /// Calls keep reaching their time limit, so the entity was not called.
    #[error("the entity was not called: {reason}")]
    CircuitOpen {
        /// Whose calls reach their time limit.
        reason: String,
        /// When to retry, in milliseconds.
        retry_after_ms: u64,
    },
    /// The disk is full.
    #[error("the disk is full: {reason}")]
    DiskFull {
        /// What could not be written.
        reason: String,
        /// When to retry, in milliseconds.
        retry_after_ms: u64,
    },
    /// The deadline passed or the append failed while the outcome was being committed.
    /// It may or may not be recorded; a retry with the same request id returns it.
    #[error("the outcome is unknown; retry with the idempotency key {request}")]
    OutcomeUnknown {
        /// The request id for the retry.
        request: RequestId,
        /// What happened.
        reason: String,
    },
    /// The deadline passed while the call was queued.
    #[error("the deadline passed before the entity could handle the request")]
    DeadlinePassed,
    /// The entity's code failed. Nothing was recorded.
    #[error("the entity's code failed ({incident}): {reason}")]
    Guest {
        /// Identifies the failure in the node's log.
        incident: String,
        /// What happened.
        reason: String,
    },
    /// The deployed code can't replay the entity's events.
    #[error("the entity can't be replayed: {reason}")]
    ReplayFailed {
        /// What happened.
        reason: String,
    },
    /// Several leaders crashed while they handled the request: their processes, or their engines of
    /// the partition. The request may be the cause, so it isn't sent again. A command may or may not
    /// be recorded. The nodes are in the order of the crashes. One that restarted can be there twice.
    #[error(
        "the nodes {} crashed, or stopped serving the partition, one after the other while they \
         handled this request; it may be the cause, so it isn't sent again; see the logs of these \
         nodes before you repeat it; a command may or may not be recorded",
        .0.iter().map(|node| node.short()).collect::<Vec<_>>().join(", ")
    )]
    LeadersCrashed(Vec<NodeId>),
    /// The leader's engine of the partition crashed while the request was in progress. A command may
    /// or may not be recorded. The router converts this to `OutcomeUnknown` or `LeadersCrashed`.
    #[error("the partition's engine crashed while the request was in progress")]
    EngineCrashed,
    /// This cluster is a standby, or no longer the primary. This attempt recorded nothing.
    #[error(
        "this cluster is not the primary, and only the primary can answer this request; {}",
        primary.as_ref().map_or_else(
            || "the primary's address is not known here".into(),
            |url| format!("send the request to {url}")
        )
    )]
    NotPrimary {
        /// The base URL of the primary's ingress, if known.
        primary: Option<String>,
    },
    /// The command names a new producer, and its partition keeps no further one. Nothing was recorded.
    #[error(
        "the partition has {0} producers, which is the limit `requests.producers-max`; `stead producers` lists them, and \
         deletes those that are no longer used"
    )]
    TooManyProducers(u64),
}

/// What may be recorded under the request id of a command that failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PossibleRecord {
    /// Nothing: the partition's leader has looked the request id up.
    Nothing,
    /// The outcome of an earlier attempt. This attempt was refused, perhaps before its request id
    /// was looked up.
    EarlierAttempt,
    /// The outcome of this attempt or of an earlier one.
    AnyAttempt,
}

/// When a refused caller should retry, in milliseconds.
const RETRY_AFTER_MS: u64 = 1_000;

impl CallError {
    /// What may be recorded under the command's request id.
    #[must_use]
    pub fn possible_record(&self) -> PossibleRecord {
        match self {
            Self::Rejected(_)
            | Self::KeyReused(_)
            | Self::TooManyProducers(_)
            | Self::Guest { .. }
            | Self::ReplayFailed { .. } => PossibleRecord::Nothing,
            Self::UnknownType(_)
            | Self::UnknownOperation { .. }
            | Self::MailboxFull { .. }
            | Self::Unavailable { .. }
            | Self::CircuitOpen { .. }
            | Self::DiskFull { .. }
            | Self::NotPrimary { .. }
            | Self::DeadlinePassed => PossibleRecord::EarlierAttempt,
            Self::OutcomeUnknown { .. } | Self::LeadersCrashed { .. } | Self::EngineCrashed => {
                PossibleRecord::AnyAttempt
            }
        }
    }

    /// [`Self::Unavailable`] with the usual retry delay.
    #[must_use]
    pub fn unavailable(reason: impl Into<String>) -> Self {
        Self::Unavailable { reason: reason.into(), retry_after_ms: RETRY_AFTER_MS }
    }

    /// [`Self::MailboxFull`] with the usual retry delay.
    #[must_use]
    pub fn mailbox_full() -> Self {
        Self::MailboxFull { retry_after_ms: RETRY_AFTER_MS }
    }

    /// [`Self::DiskFull`] with the usual retry delay.
    #[must_use]
    pub fn disk_full(reason: impl Into<String>) -> Self {
        Self::DiskFull { reason: reason.into(), retry_after_ms: RETRY_AFTER_MS }
    }
}
