//! Read your writes: a query can wait until its view has the events that some entities have.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::future::try_join_all;
use stead_api::{FeedPage, ViewError};
use stead_feed::{Feed, FeedError};
use stead_model::{Address, FeedPosition, PartitionId};
use tokio::{
    sync::{Semaphore, watch},
    time::Instant,
};

/// How long a query waits for events.
pub const WAIT_MAX: Duration = Duration::from_secs(5);
/// The most pages in memory. Each has some megabytes at most.
const PAGES_MAX: usize = 8;

/// What a copy has applied of each partition. Empty until its database is open.
pub type AppliedPositions = BTreeMap<PartitionId, FeedPosition>;

/// Finds the latest events of entities, for all queries on a node.
pub struct LatestEvents {
    pages: Semaphore,
}

impl Default for LatestEvents {
    fn default() -> Self {
        Self { pages: Semaphore::new(PAGES_MAX) }
    }
}

impl LatestEvents {
    /// Waits until a copy has applied all events that the entities' partitions have now. `feed` has the events
    /// that the view handles.
    pub async fn wait(
        &self,
        applied: &watch::Receiver<AppliedPositions>,
        feed: &Feed,
        entities: &[Address],
        deadline: Instant,
    ) -> Result<(), ViewError> {
        let feed = &Feed { needs_read_index: true, ..feed.clone() };
        let handled = entities.iter().filter(|entity| feed.types.contains(&entity.entity_type));
        let partitions: BTreeSet<PartitionId> =
            handled.map(|entity| feed.source.partition_of(entity)).collect();
        let waits =
            partitions.into_iter().map(|id| self.wait_for_partition(applied.clone(), feed, id));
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
        feed: &Feed,
        partition: PartitionId,
    ) -> Result<(), ViewError> {
        // The copy ends if the node stops.
        let stopped = |_| ViewError::Unavailable("the view is being stopped".into());
        let position = |applied: &AppliedPositions| applied.get(&partition).copied();
        let is_open = |applied: &AppliedPositions| position(applied).is_some();
        let mut after = position(&*applied.wait_for(is_open).await.map_err(stopped)?);
        let mut last = None;
        loop {
            let page = self.read(partition, after.unwrap_or_default(), feed).await?;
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
        feed: &Feed,
    ) -> Result<FeedPage, ViewError> {
        let _permit = self.pages.acquire().await.map_err(|_| ViewError::Busy)?;
        feed.page(partition, after).await.map_err(|error| match error {
            FeedError::Unavailable(error) => ViewError::Unavailable(error.to_string()),
            FeedError::Lost(_) => ViewError::Unavailable("the view has to be built again".into()),
        })
    }
}
