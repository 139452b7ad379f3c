//! Reads the feeds of all partitions, and applies their events to the database of a view.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use stead_api::FeedPage;
use stead_feed::{Feed, FollowedPage, KnownDrops, PositionLost};
use stead_model::{Backoff, PartitionId};
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

use crate::{
    blocking_handle::BlockingHandle,
    database::{DatabaseError, NamesByType, ViewDatabase},
    read_your_writes::AppliedPositions,
};

/// The most pages that one transaction applies.
const TRANSACTION_PAGES_MAX: usize = 16;
/// How long a transaction waits for pages of further partitions. A longer delay saves processor time under load, and adds
/// to the lag.
const TRANSACTION_DELAY: Duration = Duration::from_millis(1);
/// The delays after errors of the storage.
const RETRY: Backoff = Backoff::from_millis(50, 5_000);
/// How long a view waits until its node has loaded a type, before that is a problem. Compiling may take this long.
const VERSION_WAIT: Duration = Duration::from_secs(30);
const VERSION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The problem of a copy that [has a gap](Progress::has_gap).
const GAP: &str = "retention has dropped events before this view read them; raise `events-behind-snapshot` of their type";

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
    /// Whether retention has dropped events before this copy read them, since the copy was opened.
    pub has_gap: bool,
}

/// Reads the events of some types.
pub struct FeedConsumer {
    /// The events of the types that the view handles.
    pub feed: Feed,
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
        let partitions = self.feed.source.partitions();
        let cursor = partitions.iter().map(|id| (*id, database.get().position(*id))).collect();
        let mut follower = self.feed.follow(cursor).expect("the partitions are those of the feed");
        let mut known_drops = KnownDrops::of_positions(follower.cursor().positions());
        report(&database.get(), progress, None);
        self.announce(&database.get(), &partitions);
        let mut behind: BTreeSet<PartitionId> = partitions.into_iter().collect();
        loop {
            let (mut pages, mut permits) = (Vec::new(), Vec::new());
            let mut next = Some(follower.next().await);
            let end = Instant::now() + TRANSACTION_DELAY;
            while let Some(read) = next {
                let FollowedPage { partition, page, permit } = match read {
                    Ok(read) => read,
                    Err(PositionLost { partition, .. }) => {
                        let reason = "lost events that this view has applied";
                        return request_rebuild(
                            progress,
                            format!("partition {partition} {reason}"),
                        );
                    }
                };
                if known_drops.pass(partition, &page) {
                    report_gap(progress, partition);
                }
                if page.is_last {
                    behind.remove(&partition);
                }
                pages.push((partition, page));
                permits.push(permit);
                next = match pages.len() < TRANSACTION_PAGES_MAX {
                    true => timeout_at(end, follower.next()).await.ok(),
                    false => None,
                };
            }
            let read: Vec<PartitionId> = pages.iter().map(|(partition, _)| *partition).collect();
            match apply(&mut database, pages, || self.event_names(), progress).await {
                Ok(()) => {}
                Err(End::Return) => return,
                Err(End::Wait) => {
                    drop((follower, permits));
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
        let Feed { source, types, .. } = &self.feed;
        types.iter().map(|one| (one.clone(), source.event_names(one))).collect()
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
    let (mut from, mut retry, begin) = (0, RETRY, Instant::now());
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
                tokio::time::sleep(retry.next_delay()).await;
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
        progress.problem = error.or_else(failure).or_else(|| progress.has_gap.then(|| GAP.into()));
        false
    });
}

fn report_gap(progress: &watch::Sender<Progress>, partition: PartitionId) {
    progress.send_if_modified(|progress| {
        if !std::mem::replace(&mut progress.has_gap, true) {
            tracing::warn!(%partition, "{GAP}");
        }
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
