//! Requests to entities: one type from the HTTP ingress to the partition engine.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Address, EffectId, Origin, Principal, RequestId, TraceContext};

/// A request to one entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntityRequest {
    /// Handle a command.
    Command(Command),
    /// Answer a query.
    Query(Query),
    /// Store a snapshot now, whatever the snapshot policy says.
    TakeSnapshot(Address),
    /// Replace the entity's snapshot by one that is computed from all its events.
    DiscardSnapshot(Address),
    /// Return the entity's timers whose commands have failed.
    TimerFailures(Address),
    /// Return the entity's activation status, without activating it.
    Inspect(Address),
    /// Cancel the timer with this name.
    CancelTimer(Address, Box<str>),
    /// Drop a dead letter that this entity sent, or send it again.
    ResolveDeadLetter {
        /// The sender.
        from: Address,
        /// The dead letter.
        id: EffectId,
        /// Whether it is sent again.
        is_retried: bool,
    },
}

impl EntityRequest {
    /// The entity.
    #[must_use]
    pub fn address(&self) -> &Address {
        match self {
            Self::Command(command) => &command.address,
            Self::Query(query) => &query.address,
            Self::TakeSnapshot(address)
            | Self::DiscardSnapshot(address)
            | Self::TimerFailures(address)
            | Self::Inspect(address)
            | Self::CancelTimer(address, _)
            | Self::ResolveDeadLetter { from: address, .. } => address,
        }
    }
}

/// A command to an entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// The entity.
    pub address: Address,
    /// The command's name, as the type describes it.
    pub name: Arc<str>,
    /// The argument.
    pub body: Bytes,
    /// The idempotency key.
    pub request_id: RequestId,
    /// Where it comes from.
    pub origin: Origin,
    /// The trace to which it belongs. `None` if it starts one.
    pub trace: Option<TraceContext>,
    /// The client, if the type authenticates its callers.
    pub principal: Option<Arc<Principal>>,
}

/// A query to an entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The entity.
    pub address: Address,
    /// The query's name, as the type describes it.
    pub name: Arc<str>,
    /// The argument.
    pub body: Bytes,
    /// The client, if the type authenticates its callers.
    pub principal: Option<Arc<Principal>>,
}
