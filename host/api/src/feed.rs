//! The feed of a partition: all its committed events, in the order of its log.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::{Address, EntityType, FeedPosition, PartitionId};

use crate::{CallError, StoredEvent};

/// Reads the feeds of partitions.
pub trait FeedService {
    /// Returns events of a partition in the order of its log. `None` if the position was lost with a
    /// quorum, so that the reader has to start again.
    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>>;
}

/// Selects a part of a feed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedQuery {
    /// The partition.
    pub partition: PartitionId,
    /// Only events after this position.
    pub after: FeedPosition,
    /// Only events of entities of these types. All, if it is empty.
    pub types: BTreeSet<EntityType>,
    /// The most events to return.
    pub count_max: u64,
    /// About the most bytes of events to return. Nodes have a limit of their own.
    pub bytes_max: u64,
    /// How long to wait for an event if there is none.
    pub wait_ms: u64,
    /// Whether the leader has to respond, after a quorum has confirmed it. Other replicas may lack the latest
    /// events.
    pub needs_read_index: bool,
}

/// An event in a feed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedEvent {
    /// Where to continue after this event.
    pub position: FeedPosition,
    /// The entity.
    pub address: Address,
    /// The event.
    pub event: StoredEvent,
}

/// A part of a feed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage {
    /// The events, in order. Events that were dropped are missing.
    pub events: Vec<FeedEvent>,
    /// Where to continue.
    pub position: FeedPosition,
    /// Whether there are no further events at present.
    pub is_last: bool,
}
