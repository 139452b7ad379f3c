//! Responses to entity requests.

use std::sync::Arc;

use stead_model::{Rejection, SequenceNumber};

use crate::GuestFault;

/// The response to a [`Request`](crate::Request).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The reply to a command, whose outcome is durable.
    Reply {
        /// The reply.
        body: Vec<u8>,
        /// The entity's last sequence number after the command.
        sequence: SequenceNumber,
        /// Whether the outcome was recorded, and when.
        origin: ReplyOrigin,
    },
    /// The partition has handled the producer's number before, and that is durable.
    Duplicate,
    /// The command names a new producer, and the partition has this many, which is its limit.
    TooManyProducers(usize),
    /// The reply to a query. The state that it shows is durable.
    QueryReply(Vec<u8>),
    /// The store lacks events that a [`LocalQuery`](crate::LocalQuery) requires.
    Behind,
    /// The snapshot at this sequence number is durable.
    SnapshotStored(SequenceNumber),
    /// No snapshot was stored, and why.
    SnapshotRefused(String),
    /// An [`Operation`](crate::Operation) has run, and its changes are durable.
    OperationDone {
        /// Whether its result is correct only if this node still leads the partition.
        needs_read_index: bool,
    },
    /// The entity rejected the command or query.
    Rejected(Rejection),
    /// No such type is deployed.
    UnknownType,
    /// The type has no such command or query.
    UnknownName {
        /// The names that the type has.
        known: Vec<String>,
    },
    /// The entity's mailbox is full, or too many requests wait in the partition.
    MailboxFull,
    /// Calls keep reaching their time limit. The entity was not called.
    CircuitOpen {
        /// Which entities are not called.
        scope: CircuitScope,
        /// When to retry, in milliseconds.
        retry_after_ms: u64,
    },
    /// The deadline passed before the entity started the request.
    DeadlinePassed,
    /// The request id was used for another command to this entity.
    RequestIdReused,
    /// The entity's code failed; nothing was recorded.
    Fault {
        /// The number of the incident in the node's log.
        incident: IncidentNumber,
        /// What happened.
        fault: GuestFault,
    },
    /// The entity can't be activated, and why.
    ActivationFailed(String),
    /// The disk is full. The command was not recorded.
    DiskFull(String),
    /// The log failed after the outcome was appended. The command may be recorded.
    OutcomeUnknown(String),
    /// Why the partition accepts no requests now. The command was not recorded.
    Unavailable(String),
}

impl Response {
    /// The size of the answer to a command. `None` if the command has no answer, so that a run must not go on.
    pub(crate) fn answer_bytes(&self) -> Option<usize> {
        match self {
            Self::Reply { body, .. } => Some(body.len()),
            Self::Rejected(rejection) => Some(rejection.size()),
            Self::Duplicate => Some(0),
            _ => None,
        }
    }

    /// Whether the response is correct only if this node still leads the partition.
    ///
    /// The commit of a newly recorded outcome proves that. All other responses that show
    /// an entity's state need a read index.
    #[must_use]
    pub fn needs_read_index(&self) -> bool {
        match self {
            Self::Reply { origin, .. } => *origin != ReplyOrigin::Recorded,
            Self::OperationDone { needs_read_index } => *needs_read_index,
            Self::QueryReply(_)
            | Self::Duplicate
            | Self::TooManyProducers(_)
            | Self::Rejected(_)
            | Self::RequestIdReused
            | Self::CircuitOpen { .. }
            | Self::Fault { .. }
            | Self::ActivationFailed(_)
            | Self::SnapshotRefused(_) => true,
            Self::SnapshotStored(_)
            | Self::Behind
            | Self::UnknownType
            | Self::UnknownName { .. }
            | Self::MailboxFull
            | Self::DeadlinePassed
            | Self::DiskFull(_)
            | Self::OutcomeUnknown(_)
            | Self::Unavailable(_) => false,
        }
    }
}

/// Which entities are not called because calls keep reaching their time limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CircuitScope {
    /// This entity.
    Entity,
    /// All entities of the type, first those that have not completed a call since they were loaded or
    /// last timed out.
    Type,
}

/// Whether the outcome behind a reply was recorded, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplyOrigin {
    /// Recorded and committed by this request.
    Recorded,
    /// Recorded by an earlier attempt under the same request id.
    Replayed,
    /// Not recorded: the command changed nothing.
    Unrecorded,
}

/// The number of a guest fault, counted by each engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IncidentNumber(pub u64);

/// What the engine knows about one entity.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ActivationStatus {
    /// The entity is in memory.
    pub active: bool,
    /// The last sequence number in memory, uncommitted events included.
    pub last_sequence: Option<SequenceNumber>,
    /// The number of requests in the mailbox.
    pub queued: usize,
    /// How many events the last activation replayed.
    pub last_replay_events: Option<u64>,
    /// How long that replay took, in microseconds.
    pub last_replay_us: Option<u64>,
    /// The linear memory of the entity's instance. Other entities may share it.
    pub instance_memory_bytes: Option<u64>,
    /// The entity has an instance of its own because its code failed.
    pub quarantined: bool,
    /// How long requests are refused because calls keep reaching their time limit.
    pub circuit_open_ms: Option<u64>,
    /// Why the entity can't be activated.
    pub activation_error: Option<String>,
    /// How a replay gave another state, if a check of the type found that.
    pub replay_mismatch: Option<Arc<str>>,
}
