//! Provides the views of a node with the feeds of all partitions.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures::future::BoxFuture;
use stead_api::{CallError, FeedPage, FeedQuery};
use stead_model::{Address, EntityType, EventNames, PartitionCount, PartitionId};
use stead_node::{Deployments, SandboxGuests};
use stead_views::FeedSource;
use tokio::time::Instant;

use crate::{core::Core, standby::Gate};

/// How long a standby waits for a cut with the primary's latest events.
const CUT_TIMEOUT: Duration = Duration::from_secs(4);
const CUT_POLL_INTERVAL: Duration = Duration::from_millis(10);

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
            if query.needs_read_index {
                wait_for_next_cut(&core.gate, query.partition).await?;
            }
            core.feed(query).await
        })
    }
}

/// On a standby, waits for a cut that the primary has taken after this call. It takes the place of a read index.
async fn wait_for_next_cut(gate: &Gate, partition: PartitionId) -> Result<(), CallError> {
    let start = Instant::now();
    while gate.is_following() {
        let waited = start.elapsed();
        let age = gate.followed(partition).and_then(|position| position.age);
        if age.is_some_and(|age| age < waited) {
            break;
        }
        if waited >= CUT_TIMEOUT {
            return Err(CallError::unavailable(
                "this standby has not got the primary's latest events; see `stead standby status`, \
                 or repeat the query without Stead-After",
            ));
        }
        tokio::time::sleep(CUT_POLL_INTERVAL).await;
    }
    Ok(())
}
