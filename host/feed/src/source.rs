//! Where the pages of the feeds come from.

use std::sync::Arc;

use futures::future::BoxFuture;
use stead_api::{CallError, FeedPage, FeedQuery, Service};
use stead_model::{Address, EntityType, EventNames, PartitionCount, PartitionId};

/// Reads the feeds of the cluster's partitions.
pub trait FeedSource: Send + Sync + 'static {
    /// All partitions, in ascending order.
    fn partitions(&self) -> Vec<PartitionId>;

    /// The partition of an entity.
    fn partition_of(&self, entity: &Address) -> PartitionId;

    /// The names of a type's events, as far as this node knows them.
    fn event_names(&self, entity_type: &EntityType) -> Arc<EventNames>;

    /// Returns events of a partition. `None` if the position was lost with a quorum.
    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>>;
}

/// The feeds of a node's [`Service`].
pub(crate) struct ServiceFeeds {
    pub service: Arc<dyn Service>,
    pub count: PartitionCount,
}

impl FeedSource for ServiceFeeds {
    fn partitions(&self) -> Vec<PartitionId> {
        self.count.all().collect()
    }

    fn partition_of(&self, entity: &Address) -> PartitionId {
        self.count.partition_of(entity)
    }

    fn event_names(&self, entity_type: &EntityType) -> Arc<EventNames> {
        self.service.event_names(entity_type)
    }

    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>> {
        self.service.feed(query)
    }
}
