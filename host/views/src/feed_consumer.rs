//! Reads the feeds of all partitions, and applies their events to the database of a view.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use stead_api::{CallError, FeedPage, FeedQuery};
use stead_model::{Address, EntityType, EventNames, FeedPosition, PartitionId};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch},
    task::JoinSet,
    time::Instant,
};

use crate::{
    blocking_handle::BlockingHandle,
    database::{DatabaseError, NamesByType, ViewDatabase},
    read_your_writes::AppliedPositions,
};

/// The most events that are read from a partition at once, if the view is far behind, and otherwise.
const PAGE_EVENTS_MAX: u64 = 1_000;
const SMALL_PAGE_EVENTS_MAX: u64 = 100;
/// The most pages that one transaction applies.
const TRANSACTION_PAGES_MAX: usize = 16;
/// How long a partition may have no events until it is asked again.
const WAIT_MS: u64 = 10_000;
/// How long a transaction waits for pages of further partitions, and a reader for further events. Longer delays
/// save processor time under load, and add to the lag.
const TRANSACTION_DELAY: Duration = Duration::from_millis(1);
const READ_DELAY: Duration = Duration::from_millis(5);
/// The delay after an error. It doubles each time.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
/// How long a view waits until its node has loaded a type, before that is a problem. Compiling may take this long.
const VERSION_WAIT: Duration = Duration::from_secs(30);
const VERSION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Reads the feeds of the cluster's partitions.
pub trait FeedSource: Send + Sync + 'static {
    /// All partitions.
    fn partitions(&self) -> Vec<PartitionId>;

    /// The partition of an entity.
    fn partition_of(&self, entity: &Address) -> PartitionId;

    /// The names of a type's events, as far as this node knows them.
    fn event_names(&self, entity_type: &EntityType) -> Arc<EventNames>;

    /// Returns events of a partition. `None` if the position was lost with a quorum.
    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>>;
}

/// The state of a copy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// Whether the copy has once read all events.
    pub is_complete: bool,
    /// Whether the copy has to be built again.
    pub needs_rebuild: bool,
    /// How many events were applied.
    pub events: u64,
    /// How many entities are ignored.
    pub failed_entities: u64,
    /// Why there is no progress, or an event that could not be applied.
    pub problem: Option<String>,
}

/// What a partition's reader found.
enum Read {
    /// Events. A large page holds a permit until it is applied.
    Page(FeedPage, Option<OwnedSemaphorePermit>),
    /// Events that the view has applied were lost with a quorum.
    PositionLost,
}

/// Reads the events of some types.
pub struct FeedConsumer {
    /// The feeds.
    pub source: Arc<dyn FeedSource>,
    /// The types of the entities.
    pub types: BTreeSet<EntityType>,
    /// Limits the large pages in memory, for all views of the node.
    pub large_pages: Arc<Semaphore>,
    /// What the database has, for queries that wait.
    pub applied: watch::Sender<AppliedPositions>,
}

impl FeedConsumer {
    /// Applies events to a database. Returns if the database has to be opened again, or if the copy has to be
    /// built again.
    pub async fn run(
        &self,
        mut database: BlockingHandle<ViewDatabase>,
        progress: &watch::Sender<Progress>,
    ) {
        let partitions = self.source.partitions();
        let (sender, mut reads) = mpsc::channel(1);
        // The readers end with this function.
        let mut readers = JoinSet::new();
        for partition in &partitions {
            let reader = FeedReader {
                source: Arc::clone(&self.source),
                partition: *partition,
                types: self.types.clone(),
                after: database.get().position(*partition),
                large_pages: Arc::clone(&self.large_pages),
            };
            readers.spawn(reader.run(sender.clone()));
        }
        drop(sender);
        report(&database.get(), progress, None);
        self.announce(&database.get(), &partitions);
        let mut behind: BTreeSet<PartitionId> = partitions.into_iter().collect();
        while let Some(first) = reads.recv().await {
            let (mut pages, mut permits) = (Vec::new(), Vec::new());
            let (mut next, end) = (Some(first), Instant::now() + TRANSACTION_DELAY);
            while let Some((partition, read)) = next {
                match read {
                    Read::Page(page, permit) => {
                        pages.push((partition, page));
                        permits.push(permit);
                    }
                    Read::PositionLost => {
                        let reason = "lost events that this view has applied";
                        return request_rebuild(
                            progress,
                            format!("partition {partition} {reason}"),
                        );
                    }
                }
                next = match pages.len() < TRANSACTION_PAGES_MAX {
                    true => tokio::time::timeout_at(end, reads.recv()).await.ok().flatten(),
                    false => None,
                };
            }
            for (partition, page) in &pages {
                if page.is_last {
                    behind.remove(partition);
                }
            }
            let read: Vec<PartitionId> = pages.iter().map(|(partition, _)| *partition).collect();
            match apply(&mut database, pages, || self.event_names(), progress).await {
                Ok(()) => {}
                Err(End::Return) => return,
                Err(End::Wait) => {
                    drop((reads, readers, permits));
                    return std::future::pending().await;
                }
            }
            drop(permits);
            self.announce(&database.get(), &read);
            if behind.is_empty() && !progress.borrow().is_complete {
                // Fails if the runtime is shutting down.
                let Ok(result) = database.run(|database| database.set_complete()).await else {
                    return;
                };
                if let Err(error) = result {
                    // The view is complete all the same, and would only wait after a restart.
                    tracing::warn!(%error, "the state of a view can't be stored");
                }
                progress.send_modify(|progress| progress.is_complete = true);
            }
        }
    }

    fn event_names(&self) -> NamesByType {
        self.types.iter().map(|source| (source.clone(), self.source.event_names(source))).collect()
    }

    /// Lets queries see what was applied of these partitions.
    fn announce(&self, database: &ViewDatabase, partitions: &[PartitionId]) {
        let positions =
            partitions.iter().map(|partition| (*partition, database.position(*partition)));
        self.applied.send_modify(|applied| applied.extend(positions));
    }
}

/// Why no further events can be applied.
enum End {
    /// [`FeedConsumer::run`] has to return.
    Return,
    /// Only another version of the view can continue.
    Wait,
}

/// Applies pages, and retries until the storage works.
async fn apply(
    database: &mut BlockingHandle<ViewDatabase>,
    pages: Vec<(PartitionId, FeedPage)>,
    event_names: impl Fn() -> NamesByType,
    progress: &watch::Sender<Progress>,
) -> Result<(), End> {
    let pages = Arc::new(pages);
    let (mut from, mut delay, begin) = (0, RETRY_DELAY_MIN, Instant::now());
    loop {
        let (pages, names) = (Arc::clone(&pages), event_names());
        let work = database.run(move |database| database.apply(&pages, from, &names));
        // Fails if SQLite's binding panics, or the runtime is shutting down.
        let done = work.await.inspect_err(|error| request_rebuild(progress, error.to_string()));
        match done.map_err(|_| End::Return)? {
            Ok(next) => {
                report(&database.get(), progress, None);
                match next {
                    Some(next) => from = next,
                    None => return Ok(()),
                }
            }
            Err(DatabaseError::ChangedByOther | DatabaseError::Stopped) => return Err(End::Return),
            Err(error @ DatabaseError::Damaged(_)) => {
                request_rebuild(progress, error.to_string());
                return Err(End::Return);
            }
            Err(error @ DatabaseError::TooManyFailures(_)) => {
                report(&database.get(), progress, Some(error.to_string()));
                return Err(End::Wait);
            }
            Err(error @ DatabaseError::UnknownVersion(..)) => {
                if begin.elapsed() >= VERSION_WAIT {
                    report(&database.get(), progress, Some(error.to_string()));
                }
                tokio::time::sleep(VERSION_POLL_INTERVAL).await;
            }
            Err(error @ DatabaseError::Storage(_)) => {
                report(&database.get(), progress, Some(error.to_string()));
                tokio::time::sleep(delay).await;
                delay = (delay * 2).min(RETRY_DELAY_MAX);
            }
        }
    }
}

fn report(database: &ViewDatabase, progress: &watch::Sender<Progress>, error: Option<String>) {
    let failure = || {
        let (entity, failure) = database.failures().first_key_value()?;
        let (event, sequence, reason) = (&failure.event, failure.sequence, &failure.reason);
        Some(format!("event {sequence} of {entity}, {event}, could not be applied: {reason}"))
    };
    if let Some(error) = &error
        && progress.borrow().problem.as_ref() != Some(error)
    {
        tracing::error!(error, "a view makes no progress");
    }
    // No task waits for these fields, so the change is not announced.
    progress.send_if_modified(|progress| {
        progress.events = database.events();
        progress.failed_entities = database.failures().len() as u64;
        progress.problem = error.or_else(failure);
        false
    });
}

fn request_rebuild(progress: &watch::Sender<Progress>, reason: String) {
    tracing::warn!(reason, "a view is built again");
    progress.send_modify(|progress| {
        progress.needs_rebuild = true;
        progress.problem = Some(reason);
    });
}

/// Reads the feed of one partition.
struct FeedReader {
    source: Arc<dyn FeedSource>,
    partition: PartitionId,
    types: BTreeSet<EntityType>,
    after: FeedPosition,
    large_pages: Arc<Semaphore>,
}

impl FeedReader {
    /// Reads until nobody receives the pages. Waits while they are not received.
    async fn run(mut self, pages: mpsc::Sender<(PartitionId, Read)>) {
        let (mut is_current, mut is_far_behind, mut delay) = (false, false, RETRY_DELAY_MIN);
        loop {
            let permit = match is_far_behind {
                true => Arc::clone(&self.large_pages).acquire_owned().await.ok(),
                false => None,
            };
            let query = FeedQuery {
                partition: self.partition,
                after: self.after,
                types: self.types.clone(),
                count_max: if is_far_behind { PAGE_EVENTS_MAX } else { SMALL_PAGE_EVENTS_MAX },
                bytes_max: u64::MAX,
                wait_ms: if is_current { WAIT_MS } else { 0 },
                needs_read_index: false,
            };
            let read = match self.source.feed(query).await {
                Ok(Some(page)) => {
                    // Not after the last page: a reader that waits for new events must not hold a permit.
                    is_far_behind =
                        !page.is_last && page.events.len() as u64 >= SMALL_PAGE_EVENTS_MAX;
                    let is_known =
                        is_current && page.events.is_empty() && page.position == self.after;
                    (self.after, is_current, delay) =
                        (page.position, page.is_last, RETRY_DELAY_MIN);
                    if is_known {
                        continue;
                    }
                    Read::Page(page, permit)
                }
                Ok(None) => Read::PositionLost,
                Err(error) => {
                    drop(permit);
                    is_far_behind = false;
                    tracing::debug!(partition = %self.partition, %error, "a view can't read a partition");
                    tokio::time::sleep(delay).await;
                    delay = (delay * 2).min(RETRY_DELAY_MAX);
                    continue;
                }
            };
            let is_end = matches!(read, Read::PositionLost);
            if pages.send((self.partition, read)).await.is_err() || is_end {
                return;
            }
            if is_current {
                tokio::time::sleep(READ_DELAY).await;
            }
        }
    }
}
