//! A fake [`Service`](stead_api::Service), whose replies are closures.

mod batches;
mod calls;
mod cluster;
mod collections;
mod entities;
mod readers;
mod standby;
mod types;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex, RwLock},
    time::Instant,
};

use futures::future::BoxFuture;
use stead_api::{
    CallError, CommandReply, DeployedType, EntitySnapshot, StandbyStatus, StoredEvent,
};
use stead_model::{
    Address, Command, ComponentHash, Description, EventKind, Operation, Query, SequenceNumber,
    TimestampMs, TypeVersion,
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
    collections: collections::Collections,
    standby: Mutex<StandbyStatus>,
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
            collections: Default::default(),
            standby: Mutex::default(),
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

    pub fn set_standby(&self, status: StandbyStatus) {
        *self.0.standby.lock().unwrap() = status;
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

/// A deployed collection with this table `[collection]`.
pub fn collection(name: &str, settings: serde_json::Value) -> Arc<DeployedType> {
    let manifest = serde_json::json!({"type": name, "collection": settings});
    deployed(manifest, stead_model::collection::description())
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
