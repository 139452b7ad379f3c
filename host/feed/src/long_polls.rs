//! Waits for events after a cursor, for readers of single pages.
//!
//! A long poll that is abandoned keeps waiting on the leader. A reader whose events come from one partition would
//! abandon a poll in all others for each page. So a poll outlives its reader, and later readers join it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, Shared},
    stream::FuturesUnordered,
};
use parking_lot::Mutex;
use stead_api::FeedQuery;
use stead_model::{EntityType, FeedPosition, PartitionId};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    cursor::Cursor,
    feed::Feed,
    follower::{IDLE_INTERVAL_MIN, WAIT_MS},
};

/// How long the readers pause if a partition can't be read.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Ends with whether its readers should read again.
type Poll = Shared<BoxFuture<'static, bool>>;
type PollKey = (PartitionId, BTreeSet<EntityType>);

/// The polls in progress, each with the position after which it waits. Cheap to clone.
#[derive(Clone, Default)]
pub struct LongPolls(Arc<Mutex<BTreeMap<PollKey, (FeedPosition, Poll)>>>);

impl LongPolls {
    /// Waits until a feed may have events after a cursor. Cancel safe.
    pub async fn wait(&self, feed: &Feed, cursor: &Cursor) {
        let wait = |(partition, _)| self.wait_in(feed, feed.checked_query(cursor, partition));
        cursor.positions().map(wait).collect::<FuturesUnordered<_>>().next().await;
        sleep(feed.read_delay).await;
    }

    async fn wait_in(&self, feed: &Feed, query: FeedQuery) {
        while !self.join(feed, &query).await {}
    }

    /// A poll that ends with the first event after the query's position, or earlier.
    fn join(&self, feed: &Feed, query: &FeedQuery) -> Poll {
        let (key, after) = ((query.partition, query.types.clone()), query.after);
        let mut polls = self.0.lock();
        if let Some((_, poll)) = polls.get(&key).filter(|(start, _)| *start <= after) {
            return poll.clone();
        }
        let (all, own_key, read) = (self.clone(), key.clone(), poll(feed.clone(), query.clone()));
        let task = tokio::spawn(async move {
            let should_read = read.await;
            let mut polls = all.0.lock();
            if polls.get(&own_key).is_some_and(|(start, _)| *start == after) {
                polls.remove(&own_key);
            }
            should_read
        });
        let poll = task.map(|ended| ended.unwrap_or(true)).boxed().shared();
        polls.insert(key, (after, poll.clone()));
        poll
    }
}

/// Waits for an event, for some seconds at most. Returns whether the readers should read again.
async fn poll(feed: Feed, query: FeedQuery) -> bool {
    let started = Instant::now();
    match feed.read(FeedQuery { count_max: 1, wait_ms: WAIT_MS, ..query }).await {
        Ok(page) if page.has_news() => return true,
        Ok(_) => sleep_until(started + IDLE_INTERVAL_MIN).await,
        Err(_) => {
            sleep(RETRY_DELAY).await;
            return true;
        }
    }
    false
}
