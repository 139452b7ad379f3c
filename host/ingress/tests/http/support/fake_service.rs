//! A fake [`Service`](stead_api::Service), whose replies are closures.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    ops::RangeInclusive,
    sync::{Arc, Mutex, RwLock},
    time::{Duration, Instant},
};

use futures::{StreamExt, future::BoxFuture, stream};
use stead_api::{
    Acknowledgement, BackupRequest, BackupResponse, CallError, CallService, ClusterChangeError,
    ClusterService, ClusterStatus, CommandReply, ComponentInfo, CreatedCluster, DeadLetter,
    DeferredCommand, DeployError, DeployedType, DrainResponse, EntityService, EntitySnapshot,
    EntityStatus, EntityTimer, EventPage, FeedEvent, FeedPage, FeedQuery, FeedService, LeasedEvent,
    LiveQuery, LiveRows, NodeCounters, NodeStatus, ProblemsBySubscription, QuorumRecoveryReport,
    QuorumRecoveryRequest, StatusService, StoredEvent, SubscriptionService, SubscriptionStatus,
    TracedCommand, TypeService, VersionInfo, ViewError, ViewQuery, ViewService, ViewStatus,
};
use stead_model::{
    Address, Command, ComponentHash, Description, EffectId, EntityId, EntityType, EntryId,
    EventKind, EventNames, FeedPosition, LogIndex, Manifest, NodeId, Operation, Query, Rejection,
    RequestId, SequenceNumber, SubscriptionChange, SubscriptionId, Term, TimerFailure, TimestampMs,
    TraceId, TypeVersion, ViewName,
};
use tokio::sync::watch;

type OnCommand =
    dyn Fn(Command) -> BoxFuture<'static, Result<CommandReply, CallError>> + Send + Sync;
type OnQuery = dyn Fn(Query) -> BoxFuture<'static, Result<Vec<u8>, CallError>> + Send + Sync;

/// A fake service. By default commands and queries reply with their own argument.
#[derive(Clone)]
pub struct FakeService(Arc<Inner>);

struct Inner {
    types: RwLock<Arc<Vec<Arc<DeployedType>>>>,
    on_command: RwLock<Arc<OnCommand>>,
    on_query: RwLock<Arc<OnQuery>>,
    keeps_commands: bool,
    commands: Mutex<Vec<(Command, Instant)>>,
    queries: Mutex<Vec<Query>>,
    events: watch::Sender<BTreeMap<String, Vec<StoredEvent>>>,
    snapshots: Mutex<BTreeMap<String, EntitySnapshot>>,
    ready: Mutex<bool>,
    types_synced: Mutex<bool>,
    other_leader: Mutex<Option<SocketAddr>>,
    /// How often the result of `order-5` was asked for.
    stopping_calls: Mutex<u32>,
}

impl FakeService {
    /// How often the result of `order-5` was asked for.
    pub fn stopping_calls(&self) -> u32 {
        *self.0.stopping_calls.lock().unwrap()
    }

    /// A service with the type `cart`.
    pub fn new() -> Self {
        Self::keeping_commands(true)
    }

    /// A benchmark sends too many commands to keep.
    pub fn keeping_commands(keeps_commands: bool) -> Self {
        Self(Arc::new(Inner {
            keeps_commands,
            types: RwLock::new(Arc::new(vec![cart()])),
            on_command: RwLock::new(Arc::new(|call| Box::pin(async { Ok(echo(call)) }))),
            on_query: RwLock::new(Arc::new(|call| Box::pin(async move { Ok(call.body.to_vec()) }))),
            commands: Mutex::default(),
            queries: Mutex::default(),
            events: watch::Sender::default(),
            snapshots: Mutex::default(),
            ready: Mutex::new(true),
            types_synced: Mutex::new(true),
            other_leader: Mutex::default(),
            stopping_calls: Mutex::default(),
        }))
    }

    /// A service in which every call fails with this error.
    pub fn failing(error: CallError) -> Self {
        let service = Self::new();
        let for_query = error.clone();
        service.on_command(move |_| {
            let error = error.clone();
            async { Err(error) }
        });
        service.on_query(move |_| {
            let error = for_query.clone();
            async { Err(error) }
        });
        service
    }

    pub fn on_command<F>(&self, handle: impl Fn(Command) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<CommandReply, CallError>> + Send + 'static,
    {
        *self.0.on_command.write().unwrap() = Arc::new(move |call| Box::pin(handle(call)));
    }

    pub fn on_query<F>(&self, handle: impl Fn(Query) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<Vec<u8>, CallError>> + Send + 'static,
    {
        *self.0.on_query.write().unwrap() = Arc::new(move |call| Box::pin(handle(call)));
    }

    pub fn set_types(&self, types: Vec<Arc<DeployedType>>) {
        *self.0.types.write().unwrap() = Arc::new(types);
    }

    pub fn set_ready(&self, ready: bool) {
        *self.0.ready.lock().unwrap() = ready;
    }

    pub fn set_types_synced(&self, synced: bool) {
        *self.0.types_synced.lock().unwrap() = synced;
    }

    /// Sets the address of another node that leads all entities.
    pub fn set_other_leader(&self, leader: Option<SocketAddr>) {
        *self.0.other_leader.lock().unwrap() = leader;
    }

    pub fn record(&self, address: &str, name: &str, body: &[u8]) {
        self.0.events.send_modify(|events| {
            let history = events.entry(address.into()).or_default();
            let sequence = SequenceNumber(history.len() as u64 + 1);
            let (at, version) = (TimestampMs(1_000 + sequence.get()), TypeVersion(1));
            let (name, body) = (name.into(), body.to_vec());
            history.push(StoredEvent {
                sequence,
                name,
                recorded_at: at,
                version,
                body,
                cause: None,
            });
        });
    }

    pub fn put_snapshot(&self, address: &str, state: &[u8]) {
        let (sequence, version, at) = (SequenceNumber(7), TypeVersion(1), TimestampMs(5));
        let snapshot = EntitySnapshot { sequence, version, stored_at: at, state: state.to_vec() };
        self.0.snapshots.lock().unwrap().insert(address.into(), snapshot);
    }

    /// The commands received so far: address, name and argument.
    pub fn commands(&self) -> Vec<(String, String, String)> {
        let commands = self.0.commands.lock().unwrap();
        commands.iter().map(|(c, _)| call_summary(&c.address, &c.name, &c.body)).collect()
    }

    /// The commands received so far, with their deadlines.
    pub fn command_calls(&self) -> Vec<(Command, Instant)> {
        self.0.commands.lock().unwrap().clone()
    }

    /// The queries received so far: address, name and argument.
    pub fn queries(&self) -> Vec<(String, String, String)> {
        let queries = self.0.queries.lock().unwrap();
        queries.iter().map(|q| call_summary(&q.address, &q.name, &q.body)).collect()
    }
}

fn call_summary(address: &Address, name: &str, body: &[u8]) -> (String, String, String) {
    (address.to_string(), name.to_owned(), String::from_utf8_lossy(body).into_owned())
}

/// A reply with the command's own argument.
pub fn echo(command: Command) -> CommandReply {
    let (body, request) = (command.body.to_vec(), command.request_id);
    let sequence = SequenceNumber(3);
    CommandReply { body, sequence, request, replayed: false }
}

/// Describes a command or query with this content type and schema.
pub fn operation(name: &str, request_type: &str, schema: Option<&str>) -> Operation {
    Operation {
        name: name.into(),
        summary: String::new(),
        request_type: request_type.into(),
        request_schema: schema.map(Into::into),
        reply_type: "application/json".into(),
        reply_schema: None,
    }
}

/// A deployed type.
pub fn deployed(manifest: serde_json::Value, description: Description) -> Arc<DeployedType> {
    Arc::new(DeployedType {
        manifest: serde_json::from_value(manifest).expect("a manifest"),
        version: TypeVersion(1),
        component: ComponentHash([7; 32]),
        subscription_controls: Default::default(),
        component_bytes: 10,
        deployed_at: TimestampMs(1),
        description,
    })
}

/// The type `cart`, with various commands, queries, events and custom routes.
pub fn cart() -> Arc<DeployedType> {
    let item = r#"{"type": "object", "properties": {
        "sku": {"type": "string"}, "quantity": {"type": "integer"}}}"#;
    let total = r#"{"type": "object", "properties": {
        "limit": {"type": "integer"}, "exact": {"type": "boolean"},
        "tags": {"type": "array", "items": {"type": "string"}}}}"#;
    let mut picture = operation("picture", "", None);
    picture.reply_type = "image/png".into();
    let description = Description {
        commands: vec![
            operation("add-item", "application/json", Some(item)),
            operation("checkout", "", None),
            operation("import", "text/csv", None),
        ],
        queries: vec![
            operation("total", "application/json", Some(total)),
            operation("search", "text/plain", None),
            picture,
        ],
        events: vec![
            event_kind("item-added", "application/json"),
            event_kind("imported", "text/csv"),
        ],
        state_schema: Some("{}".into()),
        ..Description::default()
    };
    let route = |method: &str, path: &str, kind: &str, name: &str| serde_json::json!({"method": method, "path": path, kind: name});
    let manifest = serde_json::json!({"type": "cart", "route": [
        route("POST", "/carts/{id}/items", "command", "add-item"),
        route("PUT", "/carts/{id}/items/{sku}", "command", "add-item"),
        route("PATCH", "/carts/{id}/items/{sku}/{quantity}", "command", "add-item"),
        route("DELETE", "/carts/{id}", "command", "checkout"),
        route("GET", "/carts/{id}", "query", "total"),
        route("GET", "/carts/{id}/top/{limit}", "query", "total"),
    ]});
    deployed(manifest, description)
}

fn event_kind(name: &str, content_type: &str) -> EventKind {
    EventKind {
        name: name.into(),
        summary: String::new(),
        content_type: content_type.into(),
        schema: None,
    }
}

impl CallService for FakeService {
    fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommandReply, CallError>> {
        Box::pin(async move {
            if self.0.keeps_commands {
                self.0.commands.lock().unwrap().push((command.clone(), deadline));
            }
            let handle = Arc::clone(&self.0.on_command.read().unwrap());
            handle(command).await
        })
    }

    fn query(&self, query: Query, _: Instant) -> BoxFuture<'_, Result<Vec<u8>, CallError>> {
        Box::pin(async move {
            self.0.queries.lock().unwrap().push(query.clone());
            let handle = Arc::clone(&self.0.on_query.read().unwrap());
            handle(query).await
        })
    }

    fn other_leader(&self, _: &Address) -> Option<SocketAddr> {
        *self.0.other_leader.lock().unwrap()
    }

    /// `order-1` has a reply, `order-2` is rejected, and `order-3` is pending. So is `order-5`, on a node that
    /// stops and doesn't wait.
    fn deferred_command(
        &self,
        _: Address,
        request_id: RequestId,
        wait_ms: u64,
    ) -> BoxFuture<'_, Result<Option<DeferredCommand>, CallError>> {
        Box::pin(async move {
            let rejection = Rejection {
                status: 409,
                code: "sold-out".into(),
                message: "It is sold out.".into(),
                details: None,
            };
            Ok(match request_id.to_string().as_str() {
                "order-1" => Some(DeferredCommand::Finished(Ok(b"7".to_vec()))),
                "order-2" => Some(DeferredCommand::Finished(Err(rejection))),
                "order-3" => {
                    tokio::time::sleep(Duration::from_millis(wait_ms)).await;
                    Some(DeferredCommand::Pending)
                }
                "order-5" => {
                    *self.0.stopping_calls.lock().unwrap() += 1;
                    Some(DeferredCommand::Pending)
                }
                _ => None,
            })
        })
    }
}

impl TypeService for FakeService {
    fn types(&self) -> Arc<Vec<Arc<DeployedType>>> {
        Arc::clone(&self.0.types.read().unwrap())
    }

    fn check_types_synced(&self) -> Result<(), CallError> {
        match *self.0.types_synced.lock().unwrap() {
            true => Ok(()),
            false => Err(CallError::Unavailable { reason: "not yet".into(), retry_after_ms: 900 }),
        }
    }

    fn versions(&self, entity_type: &EntityType) -> Result<Vec<VersionInfo>, DeployError> {
        if entity_type.as_str() != "cart" {
            return Err(DeployError::UnknownType(entity_type.clone()));
        }
        Ok([1, 2].map(version).into())
    }

    fn event_names(&self, _: &EntityType) -> Arc<EventNames> {
        Arc::new(EventNames::of_undeployed_type())
    }

    fn upload(&self, component: bytes::Bytes) -> BoxFuture<'_, Result<ComponentInfo, DeployError>> {
        Box::pin(async move {
            if component.starts_with(b"garbage") {
                return Err(DeployError::Component("it is no WebAssembly".into()));
            }
            let bytes = component.len() as u64;
            let description = cart().description.clone();
            Ok(ComponentInfo { component: ComponentHash([7; 32]), bytes, description })
        })
    }

    fn deploy(
        &self,
        component: ComponentHash,
        manifest: Manifest,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>> {
        Box::pin(async move {
            if component != ComponentHash([7; 32]) {
                return Err(DeployError::UnknownComponent(component));
            }
            if manifest.routes.iter().any(|route| route.path.starts_with("/taken/")) {
                let owner = EntityType::new("owner").expect("a type");
                return Err(DeployError::RouteTaken { path: "/taken/{id}".into(), owner });
            }
            let manifest = serde_json::to_value(manifest).expect("JSON");
            let new = deployed(manifest, cart().description.clone());
            self.set_types(vec![cart(), Arc::clone(&new)]);
            Ok(new)
        })
    }

    fn rollback(
        &self,
        entity_type: EntityType,
        version: TypeVersion,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>> {
        Box::pin(async move {
            match (entity_type.as_str(), version) {
                ("cart", TypeVersion(1 | 2)) => Ok(cart()),
                ("cart", _) => Err(DeployError::UnknownVersion(entity_type, version)),
                _ => Err(DeployError::UnknownType(entity_type)),
            }
        })
    }

    fn undeploy(&self, entity_type: EntityType) -> BoxFuture<'_, Result<(), DeployError>> {
        Box::pin(async move {
            match entity_type.as_str() {
                "cart" => Ok(()),
                "stopping" => Err(DeployError::Stopping),
                _ => Err(DeployError::UnknownType(entity_type)),
            }
        })
    }
}

impl EntityService for FakeService {
    fn entities(
        &self,
        _: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<EntityId>, CallError>> {
        Box::pin(async move {
            let ids = (0..250).map(|n| EntityId::new(&format!("id {n:03}")).expect("an id"));
            Ok(ids
                .filter(|id| after.as_ref().is_none_or(|after| id > after))
                .take(count_max)
                .collect())
        })
    }

    fn entity_status(&self, address: Address) -> BoxFuture<'_, Result<EntityStatus, CallError>> {
        Box::pin(async move {
            if address.entity_type.as_str() != "cart" {
                return Err(CallError::UnknownType(address.entity_type));
            }
            Ok(EntityStatus {
                address: address.to_string(),
                partition: 9,
                active: true,
                last_sequence: SequenceNumber(3),
                snapshot_sequence: None,
                queued_requests: 0,
                last_replay_events: None,
                last_replay_us: None,
                instance_memory_bytes: None,
                quarantined: false,
                circuit_open_ms: None,
                replay_error: None,
                replay_mismatch: None,
            })
        })
    }

    fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<EventPage, CallError>> {
        Box::pin(async move {
            if address.entity_type.as_str() != "cart" {
                return Err(CallError::UnknownType(address.entity_type));
            }
            if address.id.as_str() == "broken" && *range.start() > 1 {
                return Err(CallError::ReplayFailed { reason: "it is broken".into() });
            }
            let events = self.0.events.borrow();
            let history = events.get(&address.to_string()).cloned().unwrap_or_default();
            let last = SequenceNumber(history.len() as u64);
            let within = history.into_iter().filter(|event| range.contains(&event.sequence.get()));
            Ok(EventPage {
                events: within.take(count_max).collect(),
                last_sequence: last,
                first_stored: SequenceNumber(1),
                deleted_through: SequenceNumber(0),
            })
        })
    }

    fn wait_for_events(&self, address: Address, after: SequenceNumber) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut events = self.0.events.subscribe();
            let grown = events.wait_for(|events| {
                events.get(&address.to_string()).is_some_and(|h| h.len() as u64 > after.get())
            });
            let _ = tokio::time::timeout(Duration::from_secs(1), grown).await;
        })
    }

    fn trace(
        &self,
        _: Vec<TraceId>,
        _: usize,
    ) -> BoxFuture<'_, Result<Vec<TracedCommand>, CallError>> {
        Box::pin(async move { Ok(Vec::new()) })
    }

    fn snapshot(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Option<EntitySnapshot>, CallError>> {
        Box::pin(
            async move { Ok(self.0.snapshots.lock().unwrap().get(&address.to_string()).cloned()) },
        )
    }

    fn take_snapshot(&self, address: Address) -> BoxFuture<'_, Result<EntitySnapshot, CallError>> {
        Box::pin(async move {
            self.put_snapshot(&address.to_string(), br#"{"taken":true}"#);
            Ok(self.snapshot(address).await?.expect("it was just taken"))
        })
    }

    fn discard_snapshot(&self, address: Address) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move { Ok(self.snapshot(address).await?.is_some()) })
    }

    fn timers(&self, _: Address) -> BoxFuture<'_, Result<Vec<EntityTimer>, CallError>> {
        Box::pin(async move {
            let timer = EntityTimer {
                name: "remind".into(),
                due: TimestampMs(5),
                every_ms: None,
                cron: None,
                command: "add".into(),
            };
            Ok(vec![timer])
        })
    }

    fn timer_failures(&self, _: Address) -> BoxFuture<'_, Result<Vec<TimerFailure>, CallError>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn cancel_timer(
        &self,
        address: Address,
        name: String,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(
            async move { Ok(self.timers(address).await?.iter().any(|timer| timer.name == name)) },
        )
    }
}

impl FeedService for FakeService {
    /// The events of `cart/1`, as if each had a log entry of its own. Entries of term 9 are lost.
    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>> {
        Box::pin(async move {
            if query.after.entry.term == Term(9) {
                return Ok(None);
            }
            if query.after == FeedPosition::END {
                let all =
                    FeedQuery { after: FeedPosition::default(), count_max: u64::MAX, ..query };
                return Ok(self
                    .feed(all)
                    .await?
                    .map(|page| FeedPage { events: Vec::new(), ..page }));
            }
            let (address, after): (Address, _) =
                ("cart/1".parse().expect("an address"), query.after.entry.index);
            let is_wanted = query.types.is_empty() || query.types.contains(&address.entity_type);
            let has_more = |events: &BTreeMap<String, Vec<StoredEvent>>| {
                is_wanted && events.get("cart/1").is_some_and(|all| all.len() as u64 > after.get())
            };
            let mut events = self.0.events.subscribe();
            let wait = Duration::from_millis(query.wait_ms);
            let _ = tokio::time::timeout(wait, events.wait_for(has_more)).await;
            let mut page = FeedPage { position: query.after, is_last: true, ..FeedPage::default() };
            for event in self.0.events.borrow().get("cart/1").into_iter().flatten() {
                let index = LogIndex(event.sequence.get());
                if !is_wanted || index <= after {
                    continue;
                }
                if page.events.len() as u64 == query.count_max {
                    page.is_last = false;
                    break;
                }
                page.position = FeedPosition { entry: EntryId { term: Term(1), index }, number: 1 };
                let (position, address, event) = (page.position, address.clone(), event.clone());
                page.events.push(FeedEvent { position, address, event });
            }
            Ok(Some(page))
        })
    }
}

impl SubscriptionService for FakeService {
    fn subscriptions(&self) -> BoxFuture<'_, Result<Vec<SubscriptionStatus>, CallError>> {
        Box::pin(async move { Ok(Vec::new()) })
    }

    fn subscription_problems(&self) -> BoxFuture<'_, ProblemsBySubscription> {
        Box::pin(async { ProblemsBySubscription::new() })
    }

    fn change_subscription(
        &self,
        entity_type: EntityType,
        name: String,
        change: SubscriptionChange,
    ) -> BoxFuture<'_, Result<(), DeployError>> {
        let (id, _) = (SubscriptionId::new(&entity_type, &name), change);
        Box::pin(async { Err(DeployError::UnknownSubscription(id)) })
    }

    fn dead_letters(
        &self,
        _: Option<SubscriptionId>,
        _: usize,
    ) -> BoxFuture<'_, Result<Vec<DeadLetter>, CallError>> {
        Box::pin(async move { Ok(Vec::new()) })
    }

    fn resolve_dead_letter(
        &self,
        _: Address,
        _: EffectId,
        _: bool,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move { Ok(true) })
    }

    fn lease_events(
        &self,
        _: SubscriptionId,
        _: usize,
    ) -> BoxFuture<'_, Result<Vec<LeasedEvent>, CallError>> {
        Box::pin(async { Err(CallError::unavailable("this node has no consumer groups")) })
    }

    fn acknowledge(
        &self,
        _: SubscriptionId,
        _: Vec<Acknowledgement>,
    ) -> BoxFuture<'_, Result<u64, CallError>> {
        Box::pin(async { Err(CallError::unavailable("this node has no consumer groups")) })
    }
}

impl ViewService for FakeService {
    /// The file `bad` is refused.
    fn deploy_view(
        &self,
        _: ViewName,
        sql: String,
    ) -> BoxFuture<'_, Result<SequenceNumber, ViewError>> {
        Box::pin(async move {
            match sql.as_str() {
                "bad" => Err(ViewError::Definition { line: 7, reason: "it is bad".into() }),
                _ => Ok(SequenceNumber(3)),
            }
        })
    }

    fn delete_view(&self, name: ViewName) -> BoxFuture<'_, Result<(), ViewError>> {
        Box::pin(async move { Err(ViewError::UnknownView { name, known: Vec::new() }) })
    }

    fn views(&self) -> Vec<ViewStatus> {
        Vec::new()
    }

    fn ignored_entities(&self, _: &ViewName) -> u64 {
        0
    }

    fn view_sources(&self, _: &ViewName) -> Result<Vec<EntityType>, ViewError> {
        Ok(Vec::new())
    }

    /// The view `orders` returns the query itself as a text, and the view `after` returns the entities in `after`.
    /// The view `rows` has one row.
    fn query_view(
        &self,
        name: ViewName,
        query: ViewQuery,
        after: Vec<Address>,
    ) -> BoxFuture<'_, Result<Vec<u8>, ViewError>> {
        Box::pin(async move {
            match name.as_str() {
                "orders" => Ok(serde_json::to_vec(&format!("{query:?}")).expect("text")),
                "after" => Ok(serde_json::to_vec(&format!("{after:?}")).expect("text")),
                "rows" => Ok(br#"[{"a":1}]"#.to_vec()),
                "new" => Err(ViewError::Building { events: 3 }),
                _ => Err(ViewError::UnknownView { name, known: vec!["orders".into()] }),
            }
        })
    }

    /// Followers of the view `orders` get the number of arguments, and then an error. Followers of `quiet` get nothing more.
    fn follow_view(&self, query: LiveQuery) -> BoxFuture<'_, Result<LiveRows, ViewError>> {
        Box::pin(async move {
            let LiveQuery { view, name, arguments } = query;
            let first = stream::iter([Ok(format!("[{name:?},{}]", arguments.len()).into())]);
            match view.as_str() {
                "orders" => {
                    let end = ViewError::UnknownQuery { name, known: Vec::new() };
                    Ok(first.chain(stream::iter([Err(end)])).boxed())
                }
                "quiet" => Ok(first.chain(stream::pending()).boxed()),
                _ => Err(ViewError::UnknownView { name: view, known: Vec::new() }),
            }
        })
    }
}

impl StatusService for FakeService {
    fn node_status(&self) -> NodeStatus {
        let ready = *self.0.ready.lock().unwrap();
        NodeStatus {
            node: "0".repeat(32),
            version: "0.1.0".into(),
            ready,
            problems: if ready { vec![] } else { vec!["the disk is full".into()] },
            started_at: TimestampMs(1),
            recovery_ms: 0,
            recovery_entries: 0,
            partitions: 64,
            types: 1,
            active_entities: 0,
            queued_requests: 0,
            pending_messages: 0,
            guest_memory_bytes: 0,
            journal_bytes: 0,
            commands: 0,
            queries: 0,
            events: 0,
            rejections: 0,
            faults: 0,
            activations: 0,
            replayed_events: 0,
            snapshots: 0,
            log_entries: 2,
            log_fsyncs: 0,
            cpu_time_us: 0,
            ..NodeStatus::default()
        }
    }

    fn counters(&self) -> BoxFuture<'_, BTreeMap<String, Option<NodeCounters>>> {
        Box::pin(async move {
            let counters = NodeCounters { log_entries: 2, ..NodeCounters::default() };
            BTreeMap::from([(self.node_status().node, Some(counters))])
        })
    }

    fn cluster_status(&self) -> BoxFuture<'_, ClusterStatus> {
        Box::pin(async move { ClusterStatus::default() })
    }

    fn awaits_replicas(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }
}

impl ClusterService for FakeService {
    fn create_cluster(&self) -> BoxFuture<'_, Result<CreatedCluster, ClusterChangeError>> {
        Box::pin(async { Err(ClusterChangeError::not_clustered()) })
    }

    fn drain(
        &self,
        _: NodeId,
        _: bool,
    ) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move { Err(ClusterChangeError::not_clustered()) })
    }

    fn undrain(&self, _: NodeId) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move { Err(ClusterChangeError::not_clustered()) })
    }

    fn recover_quorum(
        &self,
        _: QuorumRecoveryRequest,
    ) -> BoxFuture<'_, Result<QuorumRecoveryReport, ClusterChangeError>> {
        Box::pin(async move { Err(ClusterChangeError::not_clustered()) })
    }

    fn set_blocked_nodes(&self, _: BTreeSet<NodeId>) -> Result<(), ClusterChangeError> {
        Err(ClusterChangeError::not_clustered())
    }

    fn backup(&self, _: BackupRequest) -> BoxFuture<'_, Result<BackupResponse, CallError>> {
        Box::pin(async { Err(CallError::unavailable("this node has no journal")) })
    }
}

fn version(number: u32) -> VersionInfo {
    VersionInfo {
        has_authentication: false,
        version: TypeVersion(number),
        component: ComponentHash([7; 32]),
        deployed_at: TimestampMs(1),
        current: number == 2,
    }
}
