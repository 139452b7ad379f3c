//! The views on a node: starts, replaces, deletes and queries its copies.
//!
//! A copy that has to be replaced, because the view has a new version or because events were lost, is queried
//! until the new one has read all events. Each copy has a file of its own: SQLite doesn't allow that a file is
//! deleted and created again while a connection is open.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use stead_api::{LiveQuery, LiveRows, ViewError, ViewParameter, ViewQuery, ViewState, ViewStatus};
use stead_feed::{Feed, FeedSource, LargePages};
use stead_model::{Address, Backoff, EntityType, NodeId, SequenceNumber, ViewName};
use tokio::{
    sync::{Notify, Semaphore, watch},
    task::JoinHandle,
    time::Instant,
};
use tokio_util::task::TaskTracker;

use crate::{
    PlantedBug, authorizer,
    blocking_handle::BlockingHandle,
    database::{DatabaseError, StoredView, ViewDatabase},
    definition::ViewDefinition,
    feed_consumer::{FeedConsumer, Progress},
    live_query::{LiveQueries, QueriedViews},
    named_query::NamedQuery,
    options::{ViewLimits, ViewOptions},
    query::QueryError,
    query_pool::QueryPool,
    query_worker::QueryRequest,
    read_your_writes::{AppliedPositions, LatestEvents, WAIT_MAX},
    rules::ViewRules,
    transfer::{CopyPart, CopyRequest, CopySource, Exports, Import},
};

/// The delay before a copy that can't be opened is tried again.
const OPEN_DELAY: Duration = Duration::from_secs(5);
/// The delays before a copy is built again after failed attempts.
const REBUILD: Backoff = Backoff::from_millis(5_000, 600_000);
/// The most events that are read from a partition at once, if a view is far behind. Each such page has some megabytes at most.
const LARGE_PAGE_EVENTS_MAX: u64 = 1_000;

/// A view in the cluster's metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeployedView {
    /// Grows with each deployment.
    pub version: SequenceNumber,
    /// The content of the view's file, [marked](ViewRules::mark) with its rules.
    pub sql: Arc<str>,
}

/// The views in the cluster's metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeployedViews {
    /// The views, by name.
    pub views: BTreeMap<ViewName, DeployedView>,
    /// Views that were deleted. A node that was down meanwhile still has their files.
    pub deleted: BTreeSet<ViewName>,
}

/// The views on a node.
pub struct Views {
    directory: PathBuf,
    /// The events of all types. All copies share its limit on large pages.
    feed: Feed,
    other_nodes: Option<Arc<dyn CopySource>>,
    exports: Arc<Exports>,
    copies: Mutex<BTreeMap<ViewName, Copies>>,
    /// Notified when the copies may have to change.
    changed: Arc<Notify>,
    queries: Arc<QueryPool>,
    latest_events: LatestEvents,
    live_queries: Arc<LiveQueries>,
    /// All tasks that use the files of the copies.
    tasks: TaskTracker,
    planted_bug: Option<PlantedBug>,
}

/// The copies of one view.
#[derive(Clone, Default)]
struct Copies {
    /// Answers queries.
    serving: Option<Arc<ViewCopy>>,
    /// Replaces `serving` as soon as it has read all events.
    next: Option<Arc<ViewCopy>>,
    /// How often `next` had to be built again.
    rebuilds: u32,
}

/// A copy of a view, which applies events until it is dropped.
struct ViewCopy {
    version: SequenceNumber,
    sql: Arc<str>,
    path: PathBuf,
    definition: Arc<ViewDefinition>,
    queries: Arc<QueryPool>,
    query_slots: Semaphore,
    /// The damage that a query has found. Applying events reads only a part of the database, and may never find it.
    damage: OnceLock<String>,
    progress: watch::Receiver<Progress>,
    applied: watch::Receiver<AppliedPositions>,
    task: JoinHandle<()>,
    is_stopped: Arc<AtomicBool>,
}

impl Drop for ViewCopy {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Views {
    /// Creates the views of a node, with their databases in a directory.
    #[must_use]
    pub fn new(directory: PathBuf, source: Arc<dyn FeedSource>, options: ViewOptions) -> Self {
        let limits = ViewLimits::within(options.memory_bytes_max);
        if let Err(error) = authorizer::limit_process_memory(limits.apply_bytes_max) {
            tracing::error!(%error, "the memory of views can't be limited");
        }
        // As many as queries, so that their number follows the memory, too.
        let permits = Arc::new(Semaphore::new(limits.queries_max));
        let large_pages = Some(LargePages { count_max: LARGE_PAGE_EVENTS_MAX, permits });
        Self {
            directory,
            latest_events: LatestEvents::default(),
            feed: Feed { large_pages, shows_dropped: true, ..Feed::new(source) },
            other_nodes: None,
            exports: Arc::default(),
            copies: Mutex::default(),
            changed: Arc::default(),
            queries: Arc::new(QueryPool::new(options.query_command, limits)),
            live_queries: Arc::default(),
            tasks: TaskTracker::new(),
            planted_bug: None,
        }
    }

    /// Lets a view that this node doesn't have start from the copy of another node.
    #[must_use]
    pub fn with_other_nodes(self, other_nodes: Arc<dyn CopySource>) -> Self {
        Self { other_nodes: Some(other_nodes), ..self }
    }

    /// Returns a part of a view's database to another node.
    pub async fn copy_part(&self, to: NodeId, request: CopyRequest) -> CopyPart {
        let copy = self.serving(&request.view).ok();
        match copy.filter(|copy| copy.version == request.version && !copy.needs_rebuild()) {
            Some(copy) => self.exports.part(to, request, &copy.path).await,
            None => CopyPart::Absent,
        }
    }

    /// Activates a bug.
    #[cfg(feature = "simulation")]
    #[must_use]
    pub fn with_planted_bug(self, planted_bug: Option<PlantedBug>) -> Self {
        Self { planted_bug, ..self }
    }

    /// Keeps a copy of each deployed view, for as long as the node runs.
    pub async fn run(self: Arc<Self>, mut deployed: watch::Receiver<DeployedViews>) {
        loop {
            let deployed_now = deployed.borrow_and_update().clone();
            let (views, before) = (Arc::clone(&self), self.copies.lock().clone());
            let update = move || views.update(&before, &deployed_now);
            match self.tasks.spawn_blocking(update).await {
                Ok(copies) => *self.copies.lock() = copies,
                Err(error) if error.is_panic() => tracing::error!(%error, "views can't be updated"),
                // The runtime is shutting down.
                Err(_) => return,
            }
            tokio::select! {
                changed = deployed.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                () = self.changed.notified() => {}
            }
        }
    }

    /// The types whose events the copies of a view apply.
    ///
    /// # Errors
    /// If the view is unknown.
    pub fn sources(&self, name: &ViewName) -> Result<Vec<EntityType>, ViewError> {
        let views = self.copies.lock();
        let unknown = || ViewError::UnknownView {
            name: name.clone(),
            known: views.keys().map(ToString::to_string).collect(),
        };
        let Copies { serving, next, .. } = views.get(name).ok_or_else(unknown)?;
        Ok(serving
            .iter()
            .chain(next)
            .flat_map(|copy| copy.definition.handlers.keys().cloned())
            .collect())
    }

    /// Starts and replaces copies, and deletes the files of those that are not queried any more. Blocks.
    fn update(
        &self,
        before: &BTreeMap<ViewName, Copies>,
        deployed: &DeployedViews,
    ) -> BTreeMap<ViewName, Copies> {
        for name in deployed.deleted.iter().filter(|name| !deployed.views.contains_key(name)) {
            let directory = self.directory.join(name.as_str());
            remove_files(&directory, |_| false);
            let _ = std::fs::remove_dir(directory);
        }
        let copies = deployed.views.iter().map(|(name, view)| {
            let directory = self.directory.join(name.as_str());
            let known = before.get(name);
            let copies = match known {
                Some(copies) => copies.clone(),
                None => self.open_complete(&directory),
            };
            let copies = self.replace(copies, known.is_none(), &directory, name, view);
            // The copies from before may still be queried. Their files are deleted by the next update.
            let used = [known, Some(&copies)];
            remove_files(&directory, |path| {
                used.iter().flatten().any(|copies| copies.has_file(path))
            });
            (name.clone(), copies)
        });
        copies.collect()
    }

    /// Opens the copy that was queried before the node was restarted.
    fn open_complete(&self, directory: &Path) -> Copies {
        let serving = files(directory).into_iter().rev().find_map(|file| {
            let StoredView { definition, is_complete } = ViewDatabase::describe(&file.path).ok()?;
            is_complete.then(|| self.start(file, definition.into(), Duration::ZERO, None)).flatten()
        });
        Copies { serving, ..Copies::default() }
    }

    /// Starts the next copy if one is needed, and lets it serve once it has read all events.
    fn replace(
        &self,
        mut copies: Copies,
        is_start: bool,
        directory: &Path,
        name: &ViewName,
        view: &DeployedView,
    ) -> Copies {
        let is_usable = |copy: &ViewCopy| {
            let is_same = copy.version == view.version && copy.sql == view.sql;
            is_same && !copy.needs_rebuild()
        };
        if let Some(unusable) = copies.next.take_if(|next| !is_usable(next)) {
            let has_failed = unusable.progress.borrow().needs_rebuild;
            copies.rebuilds = if has_failed { copies.rebuilds + 1 } else { 0 };
        }
        if copies.next.as_ref().is_some_and(|next| next.progress.borrow().is_complete) {
            copies = Copies { serving: copies.next.take(), ..Copies::default() };
            // Deletes the files of the replaced copy.
            self.changed.notify_one();
        }
        if copies.next.is_none() && !copies.serving.as_deref().is_some_and(is_usable) {
            // After a start, an unfinished copy is continued. Later, such a file is from a failed attempt.
            let existing = if is_start { files(directory) } else { Vec::new() };
            let unfinished = existing.into_iter().rev().find(|file| {
                let stored = ViewDatabase::describe(&file.path).ok();
                let is_same = stored.is_some_and(|stored| *stored.definition == *view.sql);
                file.version == view.version && is_same && !copies.has_file(&file.path)
            });
            // What has spoilt an earlier copy may have spoilt those of the other nodes, too.
            let is_first = unfinished.is_none()
                && copies.rebuilds == 0
                && copies.serving.as_ref().is_none_or(|serving| serving.version != view.version);
            let source = self.other_nodes.clone().filter(|_| is_first);
            let import =
                source.map(|source| Import { source, view: name.clone(), version: view.version });
            let file = unfinished.unwrap_or_else(|| CopyFile::new(directory, view.version));
            let delay =
                copies.rebuilds.checked_sub(1).map_or(Duration::ZERO, |nth| REBUILD.delay(nth));
            copies.next = self.start(file, Arc::clone(&view.sql), delay, import);
        }
        copies
    }

    fn start(
        &self,
        file: CopyFile,
        sql: Arc<str>,
        delay: Duration,
        import: Option<Import>,
    ) -> Option<Arc<ViewCopy>> {
        let CopyFile { version, path, .. } = file;
        let definition = match ViewDefinition::parse(&sql) {
            Ok(definition) => Arc::new(definition),
            Err(error) => {
                // The node that deployed the file has checked it, perhaps with another version of SQLite.
                tracing::error!(%error, path = %path.display(), "a view can't be built");
                return None;
            }
        };
        let (sender, progress) = watch::channel(Progress::default());
        let (applied_sender, applied) = watch::channel(AppliedPositions::default());
        let is_stopped = Arc::<AtomicBool>::default();
        let task = CopyTask {
            path: path.clone(),
            sql: Arc::clone(&sql),
            definition: Arc::clone(&definition),
            consumer: FeedConsumer { feed: self.feed_of(&definition), applied: applied_sender },
            progress: sender,
            changed: Arc::clone(&self.changed),
            is_stopped: Arc::clone(&is_stopped),
            tasks: self.tasks.clone(),
            planted_bug: self.planted_bug,
        };
        let (queries, task) =
            (Arc::clone(&self.queries), self.tasks.spawn(task.run(delay, import)));
        Some(Arc::new(ViewCopy {
            version,
            sql,
            path,
            definition,
            queries,
            query_slots: self.queries.view_slots(),
            damage: OnceLock::new(),
            progress,
            applied,
            task,
            is_stopped,
        }))
    }

    /// The events of the types that a view handles.
    fn feed_of(&self, definition: &ViewDefinition) -> Feed {
        // A feed without types has all events.
        assert!(!definition.handlers.is_empty(), "a checked view reads events");
        Feed { types: definition.handlers.keys().cloned().collect(), ..self.feed.clone() }
    }

    /// Checks the content of a view's file before it is deployed.
    ///
    /// # Errors
    /// If the file is invalid, or needs too much time or memory.
    pub async fn check(&self, text: String) -> Result<(), ViewError> {
        self.queries.check(text).await
    }

    /// Stops all copies, and waits until their databases are closed. [`Self::run`] must have ended.
    pub async fn stop(&self) {
        for Copies { serving, next, .. } in std::mem::take(&mut *self.copies.lock()).into_values() {
            // Dropping is not enough: running queries share the copy.
            serving.into_iter().chain(next).for_each(|copy| copy.stop());
        }
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Returns the status of all views.
    #[must_use]
    pub fn status(&self) -> Vec<ViewStatus> {
        self.copies.lock().iter().filter_map(|(name, copies)| copies.status(name)).collect()
    }

    /// Returns how many entities the copy that answers queries ignores.
    #[must_use]
    pub fn ignored_entities(&self, name: &ViewName) -> u64 {
        self.serving(name).map_or(0, |copy| copy.progress.borrow().failed_entities)
    }

    /// Queries a view. Returns the rows as a JSON array of objects. They include all events that the entities in
    /// `after` have now.
    ///
    /// # Errors
    /// See [`ViewError`].
    pub async fn query(
        &self,
        name: ViewName,
        query: ViewQuery,
        after: &[Address],
    ) -> Result<Vec<u8>, ViewError> {
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            let copy = self.serving(&name)?;
            let result = self.query_copy(&copy, &query, after, deadline).await;
            let is_replaced = || self.serving(&name).is_ok_and(|now| !Arc::ptr_eq(&now, &copy));
            // The files of the copy may have been deleted before the query began.
            if !matches!(result, Err(ViewError::Unavailable(_))) || !is_replaced() {
                return result;
            }
        }
    }

    async fn query_copy(
        &self,
        copy: &ViewCopy,
        query: &ViewQuery,
        after: &[Address],
        deadline: Instant,
    ) -> Result<Vec<u8>, ViewError> {
        let (sql, parameters) = copy.statement(query)?;
        if !after.is_empty() {
            if copy.needs_rebuild() {
                return Err(ViewError::Unavailable("the view is being built again".into()));
            }
            let feed = self.feed_of(&copy.definition);
            self.latest_events.wait(&copy.applied, &feed, after, deadline).await?;
        }
        let request = QueryRequest::new(&copy.path, sql, parameters);
        let response = self.queries.query(request, &copy.query_slots).await;
        if let Err(QueryError::Damaged(reason)) = &response
            && copy.damage.set(reason.clone()).is_ok()
        {
            tracing::warn!(reason, path = %copy.path.display(), "a query can't read its copy of a view");
            self.changed.notify_one();
        }
        Ok(response?.into())
    }

    /// Follows a query that its view defines. The first rows are the latest result.
    ///
    /// # Errors
    /// If the query fails now. If it fails later, the error is the last item. A node that is busy for a while only
    /// delays the rows.
    pub async fn follow(self: &Arc<Self>, query: LiveQuery) -> Result<LiveRows, ViewError> {
        self.live_queries.follow(Arc::<Self>::clone(self), query).await
    }

    fn serving(&self, name: &ViewName) -> Result<Arc<ViewCopy>, ViewError> {
        let copies = self.copies.lock();
        let Some(view) = copies.get(name) else {
            let known = copies.keys().map(ToString::to_string).collect();
            return Err(ViewError::UnknownView { name: name.clone(), known });
        };
        view.serving.clone().ok_or_else(|| {
            let next = view.next.as_ref();
            let events = next.map_or(0, |next| next.progress.borrow().events);
            ViewError::Building { events }
        })
    }
}

impl QueriedViews for Views {
    fn rows(&self, view: ViewName, query: ViewQuery) -> BoxFuture<'_, Result<Vec<u8>, ViewError>> {
        Box::pin(self.query(view, query, &[]))
    }

    fn applied(&self, name: &ViewName) -> Option<watch::Receiver<AppliedPositions>> {
        let mut applied = self.serving(name).ok()?.applied.clone();
        applied.mark_unchanged();
        Some(applied)
    }
}

impl Copies {
    /// Whether a file is the database of one of the copies, or one of its journals.
    fn has_file(&self, path: &Path) -> bool {
        let path = path.as_os_str().as_encoded_bytes();
        let copies = [&self.serving, &self.next].into_iter().flatten();
        copies.into_iter().any(|copy| path.starts_with(copy.path.as_os_str().as_encoded_bytes()))
    }

    fn status(&self, name: &ViewName) -> Option<ViewStatus> {
        let copy = self.serving.as_ref().or(self.next.as_ref())?;
        let progress = copy.progress.borrow().clone();
        let next = self.next.as_ref().filter(|_| self.serving.is_some());
        let next_problem = next.and_then(|next| next.progress.borrow().problem.clone());
        let next_problem = next_problem.map(|problem| format!("the new version: {problem}"));
        let damage = copy.damage.get().map(|reason| format!("the copy is damaged: {reason}"));
        let state = if self.serving.is_some() { ViewState::Ready } else { ViewState::Building };
        let newest = self.next.as_ref().unwrap_or(copy);
        Some(ViewStatus {
            name: name.clone(),
            version: copy.version,
            state,
            next_version: next.map(|next| next.version),
            queries: copy.definition.queries.iter().map(query_pattern).collect(),
            events: progress.events,
            failed_entities: progress.failed_entities,
            source_events: newest.source_events(),
            source_fields: newest.definition.source_fields.clone(),
            follows_aliases: newest.definition.rules == ViewRules::Second,
            warnings: newest.definition.warnings(),
            problem: next_problem.or(damage).or(progress.problem),
        })
    }
}

impl ViewCopy {
    fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.task.abort();
        self.queries.retire_processes();
    }

    fn needs_rebuild(&self) -> bool {
        self.progress.borrow().needs_rebuild || self.damage.get().is_some()
    }

    /// The events that the copy applies, each as `TYPE/EVENT`.
    fn source_events(&self) -> Vec<String> {
        let events = self.definition.handlers.iter().flat_map(|(entity_type, events)| {
            events.keys().map(move |event| format!("{entity_type}/{event}"))
        });
        events.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The statement of a query, and the values of its parameters.
    fn statement(
        &self,
        query: &ViewQuery,
    ) -> Result<(String, Vec<(String, ViewParameter)>), ViewError> {
        match query {
            ViewQuery::Sql { sql, parameters } => Ok((sql.clone(), parameters.clone())),
            ViewQuery::Named { name, arguments } => {
                let queries = &self.definition.queries;
                let Some(query) = queries.get(name) else {
                    let known = queries.keys().cloned().collect();
                    return Err(ViewError::UnknownQuery { name: name.clone(), known });
                };
                Ok((query.statement.sql.clone(), query.parameters(arguments)?))
            }
        }
    }
}

/// The name of a query, and the parameters that its callers must give.
fn query_pattern((name, query): (&String, &NamedQuery)) -> String {
    let required = query.parameters.iter().filter(|parameter| parameter.default.is_none());
    let required: Vec<_> =
        required.map(|one| format!("{}={}", one.name, one.name.to_uppercase())).collect();
    let separator = if required.is_empty() { "" } else { "?" };
    format!("{name}{separator}{}", required.join("&"))
}

/// Builds a copy, and keeps it up to date.
struct CopyTask {
    path: PathBuf,
    sql: Arc<str>,
    definition: Arc<ViewDefinition>,
    consumer: FeedConsumer,
    progress: watch::Sender<Progress>,
    changed: Arc<Notify>,
    is_stopped: Arc<AtomicBool>,
    tasks: TaskTracker,
    planted_bug: Option<PlantedBug>,
}

impl CopyTask {
    async fn run(self, delay: Duration, import: Option<Import>) {
        let mut seen = self.progress.subscribe();
        let notify = async {
            while seen.changed().await.is_ok() {
                self.changed.notify_one();
            }
        };
        let follow = async {
            tokio::time::sleep(delay).await;
            if let Some(import) = import {
                import.run(&self.path).await;
            }
            while !self.progress.borrow().needs_rebuild {
                match self.open().await {
                    Ok(database) => self.consumer.run(database, &self.progress).await,
                    Err(error) => {
                        let problem = Some(error.to_string());
                        tracing::error!(%error, "the database of a view can't be opened");
                        let needs_rebuild = matches!(error, DatabaseError::Damaged(_));
                        let progress = Progress { needs_rebuild, problem, ..Progress::default() };
                        self.progress.send_replace(progress);
                        tokio::time::sleep(OPEN_DELAY).await;
                    }
                }
            }
        };
        // Never returns. Dropping the `ViewCopy` aborts this task.
        tokio::join!(notify, follow);
    }

    async fn open(&self) -> Result<BlockingHandle<ViewDatabase>, DatabaseError> {
        let (path, sql) = (self.path.clone(), Arc::clone(&self.sql));
        let (definition, is_stopped) = (Arc::clone(&self.definition), Arc::clone(&self.is_stopped));
        let (tasks, planted_bug) = (self.tasks.clone(), self.planted_bug);
        let open = move || {
            if let Some(directory) = path.parent()
                && let Err(error) = std::fs::create_dir_all(directory)
            {
                let directory = directory.display();
                tracing::error!(%error, %directory, "a directory can't be created");
            }
            let database = ViewDatabase::open(&path, &sql, &definition, is_stopped, planted_bug)?;
            Ok(BlockingHandle::new(database, &tasks))
        };
        // Fails if the runtime is shutting down.
        self.tasks.spawn_blocking(open).await.unwrap_or(Err(DatabaseError::Stopped))
    }
}

/// The database file of a copy, named by its version and the time of its creation.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CopyFile {
    version: SequenceNumber,
    created_at_ms: u64,
    path: PathBuf,
}

impl CopyFile {
    fn new(directory: &Path, version: SequenceNumber) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let created_at_ms = u64::try_from(now).unwrap_or(u64::MAX);
        let path = directory.join(format!("{version}-{created_at_ms}.sqlite"));
        Self { version, created_at_ms, path }
    }
}

/// The database files in a view's directory, the newest one last.
fn files(directory: &Path) -> Vec<CopyFile> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let files = entries.filter_map(|entry| {
        let path = entry.path();
        let name = path.file_name()?.to_str()?.strip_suffix(".sqlite")?;
        let (version, created_at_ms) = name.split_once('-')?;
        let (version, created_at_ms) = (version.parse().ok()?, created_at_ms.parse().ok()?);
        Some(CopyFile { version: SequenceNumber(version), created_at_ms, path })
    });
    let mut files: Vec<CopyFile> = files.collect();
    files.sort();
    files
}

fn remove_files(directory: &Path, is_used: impl Fn(&Path) -> bool) {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    // Each database before its journal. Without the journal, a query would see old rows.
    paths.sort();
    for path in paths {
        if !is_used(&path)
            && let Err(error) = std::fs::remove_file(&path)
        {
            tracing::warn!(%error, path = %path.display(), "a file of a view can't be deleted");
        }
    }
}
