//! Read your writes: a query can wait until its view has the events that some entities have.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::try_join_all;
use stead_api::{FeedPage, FeedQuery, ViewError};
use stead_model::{Address, EntityType, FeedPosition, PartitionId};
use tokio::{
    sync::{Semaphore, watch},
    time::Instant,
};

use crate::feed_consumer::FeedSource;

/// How long a query waits for events.
pub const WAIT_MAX: Duration = Duration::from_secs(5);
/// The most events in one page.
const PAGE_EVENTS_MAX: u64 = 100;
/// The most pages in memory. Each has some megabytes at most.
const PAGES_MAX: usize = 8;

/// What a copy has applied of each partition. Empty until its database is open.
pub type AppliedPositions = BTreeMap<PartitionId, FeedPosition>;

/// Finds the latest events of entities, for all queries on a node.
pub struct LatestEvents {
    source: Arc<dyn FeedSource>,
    pages: Semaphore,
}

impl LatestEvents {
    pub fn new(source: Arc<dyn FeedSource>) -> Self {
        Self { source, pages: Semaphore::new(PAGES_MAX) }
    }

    /// Waits until a copy has applied all events that the entities' partitions have now. `types` are the types
    /// whose events the view handles.
    pub async fn wait(
        &self,
        applied: &watch::Receiver<AppliedPositions>,
        types: &BTreeSet<EntityType>,
        entities: &[Address],
        deadline: Instant,
    ) -> Result<(), ViewError> {
        let handled = entities.iter().filter(|entity| types.contains(&entity.entity_type));
        let partitions: BTreeSet<PartitionId> =
            handled.map(|entity| self.source.partition_of(entity)).collect();
        let waits =
            partitions.into_iter().map(|id| self.wait_for_partition(applied.clone(), types, id));
        match tokio::time::timeout_at(deadline, try_join_all(waits)).await {
            Ok(waited) => waited.map(drop),
            Err(_) => {
                let seconds = WAIT_MAX.as_secs();
                let reason = format!("the view did not get the latest events within {seconds} s");
                Err(ViewError::Unavailable(reason))
            }
        }
    }

    async fn wait_for_partition(
        &self,
        mut applied: watch::Receiver<AppliedPositions>,
        types: &BTreeSet<EntityType>,
        partition: PartitionId,
    ) -> Result<(), ViewError> {
        // The copy ends if the node stops.
        let stopped = |_| ViewError::Unavailable("the view is being stopped".into());
        let position = |applied: &AppliedPositions| applied.get(&partition).copied();
        let is_open = |applied: &AppliedPositions| position(applied).is_some();
        let mut after = position(&*applied.wait_for(is_open).await.map_err(stopped)?);
        let mut last = None;
        loop {
            let page = self.read(partition, after.unwrap_or_default(), types).await?;
            last = page.events.last().map(|event| event.position).or(last);
            if page.is_last {
                break;
            }
            // The copy may have applied more events meanwhile than were read here.
            after = position(&applied.borrow()).max(Some(page.position));
        }
        applied.wait_for(|applied| position(applied) >= last).await.map_err(stopped)?;
        Ok(())
    }

    /// Reads events from the leader.
    async fn read(
        &self,
        partition: PartitionId,
        after: FeedPosition,
        types: &BTreeSet<EntityType>,
    ) -> Result<FeedPage, ViewError> {
        let query = FeedQuery {
            partition,
            after,
            types: types.clone(),
            count_max: PAGE_EVENTS_MAX,
            bytes_max: u64::MAX,
            wait_ms: 0,
            needs_read_index: true,
        };
        let _permit = self.pages.acquire().await.map_err(|_| ViewError::Busy)?;
        let page = self.source.feed(query).await;
        let page = page.map_err(|error| ViewError::Unavailable(error.to_string()))?;
        page.ok_or_else(|| ViewError::Unavailable("the view has to be built again".into()))
    }
}
