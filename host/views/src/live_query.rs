//! Live queries: the rows of a query, and again after each change.
//!
//! All clients that follow the same query share one task. It runs the query again when the view has applied more
//! events. Clients get the latest rows. A slow one skips results, and holds at most one old result.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{StreamExt, future::BoxFuture, stream};
use parking_lot::Mutex;
use stead_api::{LiveQuery, LiveRows, ViewError, ViewQuery};
use stead_model::ViewName;
use tokio::{
    sync::{Semaphore, watch},
    time::Instant,
};

use crate::read_your_writes::AppliedPositions;

/// The most different queries that are followed on a node.
const FOLLOWED_QUERIES_MAX: usize = 256;
/// The largest result of a live query.
const RESULT_BYTES_MAX: usize = 1 << 20;
/// The most live queries that run at once, and how long others wait. The node's other slots are for ordinary queries.
const RUNNING_MAX: usize = 2;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);
/// The least time between two runs of a query.
const INTERVAL_MIN: Duration = Duration::from_millis(50);
/// A query waits this many times as long as it has run, so that it takes a tenth of the time at most.
const WAIT_FACTOR: u32 = 9;
/// How often a query is retried if the node is busy or the view is not available, and how long each retry waits.
const RETRIES_MAX: u32 = 10;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The latest result: `None` until the first run has ended.
type Latest = Option<Result<bytes::Bytes, ViewError>>;

/// The views that live queries read.
pub trait QueriedViews: Send + Sync + 'static {
    /// Runs a query once.
    fn rows(&self, view: ViewName, query: ViewQuery) -> BoxFuture<'_, Result<Vec<u8>, ViewError>>;

    /// What the copy that answers queries has applied. The channel closes if another copy replaces it.
    fn applied(&self, view: &ViewName) -> Option<watch::Receiver<AppliedPositions>>;
}

/// The queries that clients of a node follow.
pub struct LiveQueries {
    latest: Mutex<BTreeMap<LiveQuery, Arc<watch::Sender<Latest>>>>,
    running: Semaphore,
}

impl Default for LiveQueries {
    fn default() -> Self {
        Self { latest: Mutex::default(), running: Semaphore::new(RUNNING_MAX) }
    }
}

impl LiveQueries {
    /// Ends a query that no client follows.
    fn remove_unused(&self, query: &LiveQuery) -> bool {
        let mut queries = self.latest.lock();
        let is_unused = queries.get(query).is_none_or(|latest| latest.receiver_count() == 0);
        if is_unused {
            queries.remove(query);
        }
        is_unused
    }

    /// Follows a query. The first rows are the latest result.
    pub async fn follow(
        self: &Arc<Self>,
        views: Arc<dyn QueriedViews>,
        mut query: LiveQuery,
    ) -> Result<LiveRows, ViewError> {
        // Stable: of equal names, the first counts.
        query.arguments.sort_by(|one, other| one.0.cmp(&other.0));
        let mut latest = self.subscribe(views, &query)?;
        let stopped = |_| ViewError::Unavailable("the view is being stopped".into());
        let first = latest.wait_for(Option::is_some).await.map_err(stopped)?.clone();
        let first = first.transpose()?;
        let rows = stream::unfold(Some((latest, first)), async |following| {
            let (mut latest, first) = following?;
            let rows = match first {
                Some(rows) => Ok(rows),
                None => {
                    latest.changed().await.ok()?;
                    latest.borrow_and_update().clone()?
                }
            };
            let next = rows.is_ok().then_some((latest, None));
            Some((rows, next))
        });
        Ok(rows.boxed())
    }

    fn subscribe(
        self: &Arc<Self>,
        views: Arc<dyn QueriedViews>,
        query: &LiveQuery,
    ) -> Result<watch::Receiver<Latest>, ViewError> {
        let mut queries = self.latest.lock();
        if let Some(latest) = queries.get(query) {
            return Ok(latest.subscribe());
        }
        if queries.len() >= FOLLOWED_QUERIES_MAX {
            let reason = "different queries are already followed on this node";
            return Err(ViewError::Unavailable(format!("{FOLLOWED_QUERIES_MAX} {reason}")));
        }
        let (latest, receiver) = watch::channel(None);
        let latest = Arc::new(latest);
        queries.insert(query.clone(), Arc::clone(&latest));
        tokio::spawn(run(Arc::clone(self), views, query.clone(), latest));
        Ok(receiver)
    }
}

async fn run_once(views: &dyn QueriedViews, query: &LiveQuery) -> Result<bytes::Bytes, ViewError> {
    let LiveQuery { view, name, arguments } = query.clone();
    let rows = views.rows(view, ViewQuery::Named { name, arguments }).await?;
    if rows.len() > RESULT_BYTES_MAX {
        let reason = format!("the result of a live query has at most {RESULT_BYTES_MAX} bytes");
        return Err(ViewError::ResultTooLarge(reason));
    }
    Ok(rows.into())
}

/// Runs a query whenever its view has changed, until no client follows it or it fails.
async fn run(
    queries: Arc<LiveQueries>,
    views: Arc<dyn QueriedViews>,
    query: LiveQuery,
    latest: Arc<watch::Sender<Latest>>,
) {
    let mut retries = 0;
    loop {
        let slot = tokio::time::timeout(QUEUE_TIMEOUT, queries.running.acquire()).await;
        if queries.remove_unused(&query) {
            return;
        }
        // Subscribed before the query runs, so that no change is missed.
        let (applied, started) = (views.applied(&query.view), Instant::now());
        let result = match slot {
            Ok(Ok(_slot)) => run_once(&*views, &query).await,
            _ => Err(ViewError::Busy),
        };
        let is_temporary = matches!(result, Err(ViewError::Busy | ViewError::Unavailable(_)));
        if is_temporary && latest.borrow().is_some() && retries < RETRIES_MAX {
            retries += 1;
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        }
        retries = 0;
        let is_end = result.is_err();
        if is_end {
            // A client that comes now starts the query again.
            queries.latest.lock().remove(&query);
        }
        let result = Some(result);
        latest.send_if_modified(|latest| {
            let is_changed = *latest != result;
            *latest = result;
            is_changed
        });
        if is_end {
            return;
        }
        tokio::time::sleep((started.elapsed() * WAIT_FACTOR).max(INTERVAL_MIN)).await;
        if let Some(mut applied) = applied {
            tokio::select! {
                // Also returns when another copy replaces this one: the channel closes.
                _ = applied.changed() => {}
                () = latest.closed() => {}
            }
        }
    }
}
