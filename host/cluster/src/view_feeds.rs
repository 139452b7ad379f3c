//! Provides the views of a node with the feeds of all partitions.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use stead_api::{CallError, FeedPage, FeedQuery};
use stead_model::{Address, EntityType, EventNames, PartitionCount, PartitionId};
use stead_node::{Deployments, SandboxGuests};
use stead_views::FeedSource;

use crate::core::Core;

/// The feeds, as this node reads them. The node owns its views, so they must not own the node.
pub(crate) struct ViewFeeds {
    pub core: Weak<Core<SandboxGuests>>,
    pub deployments: Weak<Deployments>,
    pub count: PartitionCount,
}

impl FeedSource for ViewFeeds {
    fn partitions(&self) -> Vec<PartitionId> {
        self.count.all().collect()
    }

    fn partition_of(&self, entity: &Address) -> PartitionId {
        self.count.partition_of(entity)
    }

    fn event_names(&self, entity_type: &EntityType) -> Arc<EventNames> {
        let names = self.deployments.upgrade().map(|types| types.event_names(entity_type));
        names.unwrap_or_default()
    }

    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>> {
        Box::pin(async move {
            let core = self
                .core
                .upgrade()
                .ok_or_else(|| CallError::unavailable("the node is stopping"))?;
            core.feed(query).await
        })
    }
}
