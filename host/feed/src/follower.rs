//! Follows the feeds from a cursor, with one task for each partition.

use std::time::Duration;

use stead_api::{FeedPage, FeedQuery};
use stead_model::{FeedPosition, PartitionId};
use tokio::{
    sync::{OwnedSemaphorePermit, mpsc},
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

use crate::{
    cursor::{Cursor, CursorError},
    feed::{Feed, FeedError, LargePages, PositionLost},
};

/// How long a partition may have no events until it is asked again.
pub(crate) const WAIT_MS: u64 = 10_000;
/// The least time between two long polls that find nothing. A node that is stopping answers them at once.
pub(crate) const IDLE_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Returns the pages of each partition in order. A partition that can't be read doesn't delay the others.
///
/// It reads ahead by one page for each partition, and one more. Dropping it ends the reads.
pub struct Follower {
    cursor: Cursor,
    reads: mpsc::Receiver<Read>,
    _readers: JoinSet<()>,
}

/// The next page of a partition. It has no events if it only advances the position, or reports the end of the feed.
#[derive(Debug)]
pub struct FollowedPage {
    /// The partition.
    pub partition: PartitionId,
    /// The events.
    pub page: FeedPage,
    /// Keep this for as long as the events, if the feed has [large pages](Feed::large_pages).
    pub permit: Option<OwnedSemaphorePermit>,
}

type Read = Result<FollowedPage, FeedError>;

impl Feed {
    /// Follows the partitions of a cursor. The first page of each comes without waiting for events.
    ///
    /// # Errors
    /// If the cursor names a partition that the cluster doesn't have.
    pub fn follow(&self, cursor: Cursor) -> Result<Follower, CursorError> {
        let known = self.source.partitions();
        if let Some(unknown) = cursor.positions.keys().find(|id| known.binary_search(id).is_err()) {
            return Err(CursorError::UnknownPartition(*unknown));
        }
        let (sender, reads) = mpsc::channel(1);
        let reader = |(id, after)| read_partition(self.clone(), id, after, sender.clone());
        Ok(Follower { _readers: cursor.positions().map(reader).collect(), cursor, reads })
    }
}

impl Follower {
    /// Waits for the next page, through all temporary failures. Cancel safe.
    ///
    /// # Errors
    /// If the reader has to start again.
    pub async fn next(&mut self) -> Result<FollowedPage, PositionLost> {
        loop {
            match self.next_attempt().await {
                Ok(page) => return Ok(page),
                Err(FeedError::Lost(lost)) => return Err(lost),
                Err(FeedError::Unavailable(_)) => {}
            }
        }
    }

    /// Like [`Self::next`], but also returns temporary failures. When the partition works again, it has a page at once.
    ///
    /// # Errors
    /// See [`FeedError`].
    pub async fn next_attempt(&mut self) -> Result<FollowedPage, FeedError> {
        // The readers end only if the runtime is shutting down.
        let Some(read) = self.reads.recv().await else { return std::future::pending().await };
        read.inspect(|read| {
            let before = self.cursor.positions.insert(read.partition, read.page.position);
            assert!(before.is_some(), "only the partitions of the cursor are read");
        })
    }

    /// The cursor behind all pages that were returned.
    #[must_use]
    pub fn cursor(&self) -> &Cursor {
        &self.cursor
    }
}

/// Reads until nobody receives the pages. Waits while they are not received.
async fn read_partition(
    feed: Feed,
    partition: PartitionId,
    mut after: FeedPosition,
    reads: mpsc::Sender<Read>,
) {
    let (mut wait_ms, mut large_pages, mut retry) = (0, None, feed.retry);
    loop {
        let (mut query, mut permit) = (FeedQuery { wait_ms, ..feed.query(partition, after) }, None);
        if let Some(LargePages { count_max, permits }) = large_pages.take() {
            assert_eq!(wait_ms, 0, "a reader that waits for new events must not hold a permit");
            (query.count_max, permit) = (count_max, permits.acquire_owned().await.ok());
        }
        let started = Instant::now();
        let (read, delay) = match feed.read(query).await {
            Ok(page) => {
                let is_known = wait_ms > 0 && !page.has_news() && page.position == after;
                let is_full = page.events.len() as u64 >= feed.count_max;
                let is_end = if feed.confirms_end { page.is_last } else { !is_full };
                large_pages = feed.large_pages.clone().filter(|_| is_full && !page.is_last);
                let may_wait = (is_end || !feed.confirms_end) && large_pages.is_none();
                (after, wait_ms) = (page.position, if may_wait { WAIT_MS } else { 0 });
                retry.reset();
                if is_known {
                    sleep_until(started + IDLE_INTERVAL_MIN).await;
                    continue;
                }
                let delay = if is_end { feed.read_delay } else { Duration::ZERO };
                (Ok(FollowedPage { partition, page, permit }), delay)
            }
            Err(error) => {
                tracing::debug!(%partition, %error, "a feed can't be read");
                drop(permit);
                wait_ms = 0;
                (Err(error), retry.next_delay())
            }
        };
        if reads.send(read).await.is_err() {
            return;
        }
        // Even a sleep of no time lasts until the next millisecond.
        if !delay.is_zero() {
            sleep(delay).await;
        }
    }
}
