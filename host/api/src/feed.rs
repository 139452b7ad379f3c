//! The feed of a partition: all its committed events, in the order of its log.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::{Address, EntityType, EntryId, FeedPosition, PartitionId};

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
    /// Whether the reader relies on [`FeedPage::last_drop`]. The read then fails below format level 8.
    pub needs_drops: bool,
    /// Whether the page may have events that retention has dropped, if the log still has them in memory.
    pub shows_dropped: bool,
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
    /// The latest log entry whose retention has dropped an event of the selected types after the query's position, in
    /// this page or beyond it. The default if there is none. Drops below format level 8 are unknown.
    pub last_drop: EntryId,
}

impl FeedPage {
    /// Whether the page has events, or tells of dropped ones. A read that waits ends with such a page.
    #[must_use]
    pub fn has_news(&self) -> bool {
        !self.events.is_empty() || self.last_drop != EntryId::default()
    }
}
