//! Causes: what an entity's event, and everything in a trace, was caused by.

use serde::{Deserialize, Serialize};
use stead_model::{SequenceNumber, TimestampMs};
use utoipa::ToSchema;

use crate::EntityTimer;

/// Who sent a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SenderKind {
    /// A client of the HTTP API.
    Client,
    /// An entity, by a message.
    Entity,
    /// The entity's own timer.
    Timer,
    /// The response to a message or HTTP request of the entity.
    Response,
}

/// The command that caused an outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Cause {
    /// The command's name.
    pub command: String,
    /// Who sent it.
    pub sender: SenderKind,
    /// The address of the sending entity, or the name of the timer.
    pub from: Option<String>,
    /// The command's idempotency key.
    pub request_id: String,
    /// The trace to which the command belongs.
    pub trace_id: String,
}

/// A command that belongs to a trace, and its outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct TracedCommand {
    /// Identifies the command within the trace.
    pub span_id: String,
    /// The command that caused this one. The first one may name a span of the client.
    pub parent_id: Option<String>,
    /// The address of the entity that handled it.
    pub entity: String,
    /// The command.
    pub cause: Cause,
    /// When the outcome was recorded.
    #[schema(value_type = u64)]
    pub recorded_at: TimestampMs,
    /// The sequence number of the first event.
    #[schema(value_type = u64)]
    pub first_sequence: SequenceNumber,
    /// The names of the events.
    pub events: Vec<String>,
    /// The code of the rejection, if the entity rejected a message.
    pub rejection: Option<String>,
    /// Messages and HTTP requests that have no result yet.
    pub pending: Vec<PendingRequest>,
    /// Timers that it has set, and that still exist.
    pub timers: Vec<EntityTimer>,
}

/// A message or HTTP request without a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct PendingRequest {
    /// The address of the receiver, or the URL.
    pub to: String,
    /// The command or the HTTP method.
    pub operation: String,
    /// The last error, if it is a dead letter.
    pub dead_letter: Option<String>,
}
