//! Requests to entities: one type from the HTTP ingress to the partition engine.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Address, Origin, Principal, ProducerName, ProducerSequence, RequestId, TraceContext};

/// A request that waits in the mailbox of one entity.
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
}

impl EntityRequest {
    /// The entity.
    #[must_use]
    pub fn address(&self) -> &Address {
        match self {
            Self::Command(command) => &command.address,
            Self::Query(query) => &query.address,
            Self::TakeSnapshot(address) | Self::DiscardSnapshot(address) => address,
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

impl Command {
    /// The producer and its number for this command, if a producer has sent it.
    #[must_use]
    pub fn producer(&self) -> Option<(&ProducerName, ProducerSequence)> {
        match (&self.origin, &self.request_id) {
            (Origin::Producer(name), RequestId::Produced(_, sequence)) => Some((name, *sequence)),
            _ => None,
        }
    }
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
