//! Partitions in memory, and views that follow them.

use std::{
    collections::BTreeMap,
    path::Path,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::future::BoxFuture;
use stead_api::{
    CallError, FeedEvent, FeedPage, FeedQuery, StoredEvent, ViewError, ViewQuery, ViewStatus,
};
use stead_model::{
    Address, EntityType, EntryId, EventNames, FeedPosition, LogIndex, PartitionId, SequenceNumber,
    Term, TimestampMs, TypeVersion, ViewName,
};
use stead_views::{
    DeployedView, DeployedViews, FeedSource, PlantedBug, ViewOptions, ViewRules, Views,
};
use tokio::{sync::watch, task::JoinHandle};

/// How long a test waits for a view.
const TIMEOUT: Duration = Duration::from_secs(30);
const PARTITIONS: usize = 12;
/// The program that runs queries.
pub const QUERY_WORKER: &str = env!("CARGO_BIN_EXE_stead-query-worker");

/// The events of some partitions.
#[derive(Default)]
pub struct Feeds {
    partitions: watch::Sender<[Vec<FeedEvent>; PARTITIONS]>,
    sequences: Mutex<BTreeMap<String, u64>>,
    /// Whether pages have as many events as the view asks for. Otherwise they have few, so that transactions and
    /// stops fall between them.
    pub has_large_pages: AtomicBool,
    /// Whether no partition has a leader.
    pub is_unavailable: AtomicBool,
    /// Whether retention has dropped an event in each page that has events.
    pub has_drops: AtomicBool,
    /// The names of the events of all types. Without them, no event has an alias.
    pub event_names: Mutex<Option<EventNames>>,
}

impl Feeds {
    pub fn new() -> Arc<Self> {
        Arc::default()
    }

    /// Appends an event of an entity to its partition. Each event has a log entry of its own.
    pub fn add(&self, entity: &str, name: &str, data: &str) {
        let mut sequences = self.sequences.lock().expect("not poisoned");
        let sequence = sequences.entry(entity.into()).or_default();
        *sequence += 1;
        let partition = partition_of(entity);
        self.partitions.send_modify(|partitions| {
            let events = &mut partitions[partition];
            let entry = EntryId { term: Term(1), index: LogIndex(events.len() as u64 + 1) };
            events.push(FeedEvent {
                position: FeedPosition { entry, number: 1 },
                address: entity.parse().expect("an address"),
                event: StoredEvent {
                    sequence: SequenceNumber(*sequence),
                    name: name.into(),
                    recorded_at: TimestampMs(1_000),
                    version: TypeVersion(1),
                    body: data.into(),
                    cause: None,
                },
            });
        });
    }

    /// The number of events.
    pub fn events(&self) -> usize {
        self.partitions.borrow().iter().map(Vec::len).sum()
    }

    /// Replaces all events by others, as if a quorum was lost with them.
    pub fn lose_events(&self, remaining: usize) {
        self.partitions.send_modify(|partitions| {
            for events in partitions {
                events.truncate(remaining);
                for event in events {
                    event.position.entry.term = Term(2);
                }
            }
        });
    }
}

fn partition_of(entity: &str) -> usize {
    entity.bytes().map(usize::from).sum::<usize>() % PARTITIONS
}

impl FeedSource for Feeds {
    fn partitions(&self) -> Vec<PartitionId> {
        (0..PARTITIONS as u16).map(PartitionId).collect()
    }

    fn partition_of(&self, entity: &Address) -> PartitionId {
        PartitionId(partition_of(&entity.to_string()) as u16)
    }

    fn event_names(&self, _: &EntityType) -> Arc<EventNames> {
        let names = self.event_names.lock().expect("not poisoned").clone();
        Arc::new(names.unwrap_or_else(EventNames::of_undeployed_type))
    }

    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>> {
        Box::pin(async move {
            if self.is_unavailable.load(Ordering::Relaxed) {
                return Err(CallError::unavailable("there is no leader"));
            }
            let partition = usize::from(query.partition.get());
            let read = query.after.entry.index.get() as usize;
            let mut partitions = self.partitions.subscribe();
            let more = partitions.wait_for(|partitions| partitions[partition].len() > read);
            let _ = tokio::time::timeout(Duration::from_millis(query.wait_ms), more).await;
            let partitions = self.partitions.borrow();
            let events = &partitions[partition];
            let last = read.checked_sub(1).map(|last| events.get(last).map(|event| event.position));
            if last.is_some_and(|last| last != Some(query.after)) {
                return Ok(None);
            }
            let count_max = match self.has_large_pages.load(Ordering::Relaxed) {
                true => query.count_max as usize,
                false => 7,
            };
            let events: Vec<FeedEvent> = events[read..].iter().take(count_max).cloned().collect();
            let position = events.last().map_or(query.after, |event| event.position);
            let is_last = read + events.len() == partitions[partition].len();
            let has_drop = !events.is_empty() && self.has_drops.load(Ordering::Relaxed);
            let last_drop = if has_drop { position.entry } else { EntryId::default() };
            Ok(Some(FeedPage { events, position, is_last, last_drop }))
        })
    }
}

/// The views of a node.
pub struct Node {
    pub views: Arc<Views>,
    deployed: watch::Sender<DeployedViews>,
    task: JoinHandle<()>,
}

impl Node {
    /// Starts a node that has the view `v` in a version.
    pub fn start(directory: &Path, feeds: &Arc<Feeds>, version: u64, sql: &str) -> Self {
        Self::start_with_bug(directory, feeds, version, sql, None)
    }

    /// As [`Self::start`], with a planted bug.
    pub fn start_with_bug(
        directory: &Path,
        feeds: &Arc<Feeds>,
        version: u64,
        sql: &str,
        bug: Option<PlantedBug>,
    ) -> Self {
        let options = ViewOptions::new(Arc::new(|| Command::new(QUERY_WORKER)));
        let views = Views::new(directory.to_owned(), Arc::clone(feeds) as _, options);
        Self::run(views.with_planted_bug(bug), version, sql)
    }

    /// As [`Self::start`], with views that the caller has created.
    pub fn run(views: Views, version: u64, sql: &str) -> Self {
        let views = Arc::new(views);
        let deployed = watch::Sender::<DeployedViews>::default();
        let (running, receiver) = (Arc::clone(&views), deployed.subscribe());
        let task = tokio::spawn(running.run(receiver));
        let node = Self { views, deployed, task };
        node.deploy(version, sql);
        node
    }

    /// Stops the node, and waits until its files are closed.
    pub async fn stop(self) {
        self.task.abort();
        let _ = self.task.await;
        tokio::time::timeout(TIMEOUT, self.views.stop()).await.expect("the views stop");
    }

    pub fn deploy(&self, version: u64, sql: &str) {
        self.deploy_with(ViewRules::Second, version, sql);
    }

    pub fn deploy_with(&self, rules: ViewRules, version: u64, sql: &str) {
        let sql = rules.mark(sql).expect("a file");
        stead_views::check(&sql).expect("a valid view");
        let view = DeployedView { version: SequenceNumber(version), sql: sql.into() };
        self.deployed.send_modify(|deployed| drop(deployed.views.insert(name(), view)));
    }

    pub fn delete(&self) {
        self.deployed.send_modify(|deployed| {
            deployed.views.clear();
            deployed.deleted.insert(name());
        });
    }

    pub async fn query(&self, sql: &str) -> Result<String, ViewError> {
        self.query_after(&[], sql).await
    }

    /// Queries the view after it has the events of some entities.
    pub async fn query_after(&self, after: &[&str], sql: &str) -> Result<String, ViewError> {
        let after: Vec<Address> =
            after.iter().map(|entity| entity.parse().expect("an address")).collect();
        let query = ViewQuery::Sql { sql: sql.into(), parameters: Vec::new() };
        let rows = self.views.query(name(), query, &after).await?;
        Ok(String::from_utf8(rows).expect("UTF-8"))
    }

    /// Waits until a query has a result.
    #[track_caller]
    pub fn wait_for(&self, sql: &str, expected: &str) -> impl Future<Output = ()> {
        let caller = std::panic::Location::caller();
        async move {
            let mut last = None;
            let found = async {
                loop {
                    let result = self.query(sql).await;
                    if result.as_deref() == Ok(expected) {
                        return;
                    }
                    last = Some(result);
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            };
            let found = tokio::time::timeout(TIMEOUT, found).await;
            assert!(found.is_ok(), "{caller}: {last:?}");
        }
    }

    pub async fn wait_for_deletion(&self) {
        let deleted = async {
            while !self.views.status().is_empty() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, deleted).await.expect("the view is deleted");
    }

    /// Waits until the status of the view fulfils a condition.
    pub async fn wait_for_status(&self, condition: impl Fn(&ViewStatus) -> bool) -> ViewStatus {
        let found = async {
            loop {
                if let Some(status) = self.views.status().into_iter().find(&condition) {
                    return status;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let found = tokio::time::timeout(TIMEOUT, found).await;
        found.unwrap_or_else(|_| panic!("{:?}", self.views.status()))
    }
}

pub fn name() -> ViewName {
    "v".parse().expect("a name")
}
