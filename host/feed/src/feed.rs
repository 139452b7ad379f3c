//! What a reader selects from the feeds and how fast it reads, and the read of one page.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use stead_api::{CallError, FeedPage, FeedQuery, Service};
use stead_model::{Backoff, EntityType, FeedPosition, PartitionCount, PartitionId};
use tokio::sync::Semaphore;

use crate::{
    cursor::Cursor,
    source::{FeedSource, ServiceFeeds},
};

/// The feeds of all partitions, with the options of one reader.
#[derive(Clone)]
pub struct Feed {
    /// Where the pages come from.
    pub source: Arc<dyn FeedSource>,
    /// Only events of entities of these types. All, if it is empty.
    pub types: BTreeSet<EntityType>,
    /// The most events in a page.
    pub count_max: u64,
    /// About the most bytes of events in a page. Nodes have a limit of their own.
    pub bytes_max: u64,
    /// Whether the leader has to respond, after a quorum has confirmed it.
    pub needs_read_index: bool,
    /// Whether a page may have events that retention has dropped, if the log still has them in memory.
    pub shows_dropped: bool,
    /// Whether a follower reads on until a page [is the last](FeedPage::is_last), which only the leader knows.
    /// Otherwise a page that isn't full counts as the end. That saves a read on other replicas.
    pub confirms_end: bool,
    /// How long a follower pauses at the end of a feed, so that many events cost few reads. Adds to the lag.
    pub read_delay: Duration,
    /// How long a follower pauses after failed reads.
    pub retry: Backoff,
    /// Lets a follower that is far behind read larger pages.
    pub large_pages: Option<LargePages>,
}

/// Pages that are larger than [`Feed::count_max`].
#[derive(Clone)]
pub struct LargePages {
    /// The most events in such a page.
    pub count_max: u64,
    /// Each such page holds a permit until it is dropped.
    pub permits: Arc<Semaphore>,
}

/// Why a page can't be read.
#[derive(Debug, thiserror::Error)]
pub enum FeedError {
    /// The partition can't be read at present. The position stays valid.
    #[error(transparent)]
    Unavailable(CallError),
    /// The reader can't continue.
    #[error(transparent)]
    Lost(PositionLost),
}

/// Events that a reader has got were lost with a quorum or by a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the log entry of position {position} in partition {partition} was lost with a quorum or by a restore; read the feed \
     from the beginning"
)]
pub struct PositionLost {
    /// The partition.
    pub partition: PartitionId,
    /// The reader's position in the partition.
    pub position: FeedPosition,
}

impl Feed {
    /// The events of all types, with options that suit most readers.
    #[must_use]
    pub fn new(source: Arc<dyn FeedSource>) -> Self {
        Self {
            source,
            types: BTreeSet::new(),
            count_max: 100,
            bytes_max: u64::MAX,
            needs_read_index: false,
            shows_dropped: false,
            confirms_end: true,
            read_delay: Duration::from_millis(5),
            retry: Backoff::from_millis(50, 5_000),
            large_pages: None,
        }
    }

    /// [`Self::new`] for a node's service.
    #[must_use]
    pub fn of_service(service: Arc<dyn Service>) -> Self {
        let count = PartitionCount::new(service.node_status().partitions);
        let count = count.expect("a node runs with a valid partition count");
        Self::new(Arc::new(ServiceFeeds { service, count }))
    }

    /// The cursor before all events.
    #[must_use]
    pub fn start(&self) -> Cursor {
        Cursor::at(FeedPosition::default(), self.source.partitions())
    }

    /// The cursor behind all events that some partitions have committed.
    ///
    /// # Errors
    /// If a partition has no leader, or a leader doesn't respond.
    pub async fn end(
        &self,
        partitions: impl IntoIterator<Item = PartitionId>,
    ) -> Result<Cursor, CallError> {
        let ends = partitions.into_iter().map(async |partition| {
            let end =
                FeedQuery { needs_read_index: true, ..self.query(partition, FeedPosition::END) };
            Ok((partition, self.source.feed(end).await?.unwrap_or_default().position))
        });
        join_all(ends).await.into_iter().collect()
    }

    /// Reads the events after a position once, without waiting for new ones.
    ///
    /// # Errors
    /// See [`FeedError`].
    pub async fn page(
        &self,
        partition: PartitionId,
        after: FeedPosition,
    ) -> Result<FeedPage, FeedError> {
        self.read(self.query(partition, after)).await
    }

    pub(crate) fn query(&self, partition: PartitionId, after: FeedPosition) -> FeedQuery {
        let Self { count_max, bytes_max, needs_read_index, shows_dropped, .. } = *self;
        assert!(count_max > 0, "pages without events would never advance");
        let types = self.types.clone();
        FeedQuery {
            partition,
            after,
            types,
            count_max,
            bytes_max,
            wait_ms: 0,
            needs_read_index,
            needs_drops: false,
            shows_dropped,
        }
    }

    pub(crate) async fn read(&self, query: FeedQuery) -> Result<FeedPage, FeedError> {
        let lost = PositionLost { partition: query.partition, position: query.after };
        self.source.feed(query).await.map_err(FeedError::Unavailable)?.ok_or(FeedError::Lost(lost))
    }
}
