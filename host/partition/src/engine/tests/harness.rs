//! Runs an engine with a log and a store, whose progress the test controls.

use std::{collections::VecDeque, rc::Rc, sync::Arc};

use bytes::Bytes;
use stead_model::{
    Address, Attempt, Command, Description, EntityRequest, FormatLevel, Item, Manifest, Operation,
    Origin, Query, RequestId, Term, TimestampMs, TypeVersion,
};

use super::{
    memory_store::MemoryStore,
    native_guests::{Code, NativeGuests},
};
use crate::{
    Action, AppendError, BatchNumber, Deployment, Engine, EngineConfig, EngineContext, Input,
    RequestEnvelope, Response, ServiceChange,
};

/// How long callers wait.
const TIMEOUT_MS: u64 = 60_000;

/// A snapshot every 10 events.
pub const EVERY_10: &str = r#"{"type":"thing","snapshot":{"every-events":10,"every-bytes":0}}"#;
/// A snapshot every 10 events, and no events behind it.
pub const KEEP_NO_EVENTS: &str = r#"{"type":"thing","snapshot":{"every-events":10,"every-bytes":0},
    "retention":{"events-behind-snapshot":0}}"#;
/// An instance for each entity, and no snapshots.
pub const ISOLATED: &str = r#"{"type":"thing","isolation":"entity","snapshot":{"every-events":0}}"#;
/// No snapshots.
pub const NEVER: &str = r#"{"type":"thing","snapshot":{"every-events":0,"every-bytes":0}}"#;

/// Identifies a request and its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller(pub u64);

pub struct Harness {
    pub engine: Engine<NativeGuests, Caller>,
    pub guests: NativeGuests,
    pub store: MemoryStore,
    pub now: TimestampMs,
    pub responses: Vec<(Caller, Response)>,
    /// All actions of the engine.
    pub actions: Vec<Action<Caller>>,
    /// Batches that are appended and not committed.
    pub log: VecDeque<(BatchNumber, Vec<Item>)>,
    /// Batches that are committed and not applied.
    pub committed: VecDeque<(BatchNumber, Vec<Item>)>,
    pub last_caller: Caller,
    last_batch: BatchNumber,
    config: EngineConfig,
    deployments: Vec<Deployment<Code>>,
    level: Option<FormatLevel>,
}

/// Replays take many turns, and only two run at the same time.
pub fn small_replays() -> EngineConfig {
    EngineConfig { replay_events_max: 7, replays_max: 2, ..EngineConfig::default() }
}

/// A client's command, which may have been sent before.
pub fn command(request_id: RequestId, id: &str, name: &str, body: &str) -> Command {
    Command {
        address: address(id),
        name: name.into(),
        body: Bytes::copy_from_slice(body.as_bytes()),
        request_id,
        origin: Origin::Client(Attempt::MaybeRepeated),
        trace: None,
        principal: None,
    }
}

pub fn address(id: &str) -> Address {
    format!("thing/{id}").parse().expect("an address")
}

pub fn deployment(version: u32, code: Code, manifest: &str) -> Deployment<Code> {
    let operation = |name: &str| Operation {
        name: name.into(),
        summary: String::new(),
        request_type: String::new(),
        request_schema: None,
        reply_type: String::new(),
        reply_schema: None,
    };
    let commands = [
        "add", "say", "many", "nothing", "no", "end", "purge", "effect", "trap", "refuse", "cheat",
        "loop",
    ];
    let description = Description {
        commands: commands.map(operation).into(),
        queries: vec![operation("show")],
        ..Description::default()
    };
    let manifest: Manifest = serde_json::from_str(manifest).expect("a manifest");
    Deployment {
        entity_type: manifest.entity_type.clone(),
        version: TypeVersion(version),
        newest_version: TypeVersion(version),
        component: code,
        description: Arc::new(description),
        manifest: Arc::new(manifest),
        subscription_controls: Default::default(),
        timeout_budget: Arc::default(),
    }
}

impl Harness {
    pub fn new(config: EngineConfig) -> Self {
        let mut harness = Self {
            engine: Engine::new(config.clone(), Term(1)),
            guests: NativeGuests::default(),
            store: MemoryStore::default(),
            now: TimestampMs(1_000_000),
            responses: vec![],
            actions: vec![],
            log: VecDeque::new(),
            committed: VecDeque::new(),
            last_caller: Caller(0),
            last_batch: BatchNumber(0),
            config,
            deployments: vec![],
            level: None,
        };
        harness.deploy(deployment(1, Code::sound(), NEVER));
        harness
    }

    pub fn with_defaults() -> Self {
        Self::new(EngineConfig::default())
    }

    /// Sets the format level, which restarts keep.
    pub fn at_level(mut self, level: FormatLevel) -> Self {
        self.level = Some(level);
        self.change(ServiceChange::Level(level));
        self
    }

    pub fn deploy(&mut self, deployment: Deployment<Code>) {
        self.deployments.retain(|known| known.entity_type != deployment.entity_type);
        self.deployments.push(deployment.clone());
        self.change(ServiceChange::Deploy(deployment));
    }

    pub fn undeploy(&mut self, entity_type: &str) {
        self.deployments.retain(|known| known.entity_type.as_str() != entity_type);
        self.change(ServiceChange::Undeploy(entity_type.parse().expect("a type")));
    }

    pub fn change(&mut self, change: ServiceChange<Code>) {
        self.input(Input::Change(change));
    }

    pub fn input(&mut self, input: Input<Code, Caller>) {
        self.with_engine(|engine, cx| engine.step(input, cx));
    }

    /// Runs one turn. Returns whether the engine needs another.
    pub fn turn(&mut self) -> bool {
        self.with_engine(|engine, cx| engine.turn(cx))
    }

    /// Runs turns until the engine needs no more, without commits.
    pub fn turns(&mut self) {
        for _ in 0..10_000 {
            if !self.turn() {
                return;
            }
        }
        panic!("the engine always needs another turn");
    }

    fn with_engine<T>(
        &mut self,
        call: impl FnOnce(
            &mut Engine<NativeGuests, Caller>,
            &mut EngineContext<'_, NativeGuests, MemoryStore, Caller>,
        ) -> T,
    ) -> T {
        let mut actions = vec![];
        let (now, calls) = (self.now, Rc::clone(&self.guests.calls));
        let clock = move || now.plus_ms(calls.borrow().looped_ms);
        let mut cx = EngineContext {
            now: clock(),
            clock: &clock,
            guests: &mut self.guests,
            store: &self.store,
            actions: &mut actions,
        };
        let result = call(&mut self.engine, &mut cx);
        self.actions.extend_from_slice(&actions);
        for action in actions {
            self.execute(action);
        }
        result
    }

    fn execute(&mut self, action: Action<Caller>) {
        match action {
            Action::Append { batch, items, .. } => {
                assert!(batch > self.last_batch, "batch numbers increase");
                assert!(!items.is_empty());
                self.last_batch = batch;
                self.log.push_back((batch, items));
            }
            Action::Respond { caller, response } => self.responses.push((caller, response)),
            Action::ApplyWithoutDelay | Action::ApplyForSubscriptions => {}
            Action::Send(_) => panic!("only the processor sends messages"),
            Action::ConfirmLeadership(_) => panic!("only the processor confirms leadership"),
        }
    }

    /// Sends a command under a new key.
    pub fn command(&mut self, id: &str, name: &str, body: &str) -> Caller {
        let key = format!("key-{}", self.last_caller.0);
        self.command_under(&key, id, name, body)
    }

    /// Sends a command under a caller's key.
    pub fn command_under(&mut self, key: &str, id: &str, name: &str, body: &str) -> Caller {
        self.command_as(RequestId::Caller(key.into()), false, id, name, body)
    }

    pub fn command_as(
        &mut self,
        request_id: RequestId,
        is_first_attempt: bool,
        id: &str,
        name: &str,
        body: &str,
    ) -> Caller {
        let attempt = if is_first_attempt { Attempt::First } else { Attempt::MaybeRepeated };
        let command =
            Command { origin: Origin::Client(attempt), ..command(request_id, id, name, body) };
        self.request(EntityRequest::Command(command))
    }

    pub fn query(&mut self, id: &str) -> Caller {
        let query = Query {
            address: address(id),
            name: "show".into(),
            body: Bytes::new(),
            principal: None,
        };
        self.request(EntityRequest::Query(query))
    }

    pub fn request(&mut self, request: EntityRequest) -> Caller {
        self.last_caller = Caller(self.last_caller.0 + 1);
        let (caller, deadline) = (self.last_caller, self.now.plus_ms(TIMEOUT_MS));
        self.input(Input::Request(RequestEnvelope { request, deadline, caller }));
        caller
    }

    /// Sends a run, and returns the caller of each command.
    pub fn run(&mut self, commands: impl IntoIterator<Item = Command>) -> Vec<Caller> {
        let commands = commands.into_iter().map(|command| {
            self.last_caller = Caller(self.last_caller.0 + 1);
            (command, self.last_caller)
        });
        let commands: VecDeque<_> = commands.collect();
        let callers = commands.iter().map(|(_, caller)| *caller).collect();
        self.input(Input::Run { commands, deadline: self.now.plus_ms(TIMEOUT_MS) });
        callers
    }

    /// The responses to some callers in a few words, separated by `|`.
    pub fn summary(&self, callers: &[Caller]) -> String {
        let words = callers.iter().map(|caller| match self.response(*caller) {
            None => "none".to_owned(),
            Some(Response::Reply { .. }) => self.reply(*caller).trim().to_owned(),
            Some(Response::Rejected(rejection)) => format!("rejected {}", rejection.message),
            Some(other) => format!("{other:?}").chars().take_while(|c| c.is_alphabetic()).collect(),
        });
        words.collect::<Vec<_>>().join("|")
    }

    pub fn status(&self, address: &Address) -> crate::ActivationStatus {
        self.engine.activation_status(address, &self.guests, self.now)
    }

    /// Commits the oldest batch in the log.
    pub fn commit_one(&mut self) -> bool {
        let Some((batch, items)) = self.log.pop_front() else { return false };
        self.committed.push_back((batch, items));
        self.input(Input::Committed { through: batch });
        true
    }

    /// Applies the oldest committed batch to the store.
    pub fn apply_one(&mut self) -> bool {
        let Some((batch, items)) = self.committed.pop_front() else { return false };
        self.store.apply(&items);
        self.input(Input::Applied { through: batch });
        true
    }

    /// Fails the appends of all batches in flight.
    pub fn fail_appends(&mut self, error: AppendError) {
        if let Some((from, _)) = self.log.front().cloned() {
            self.log.clear();
            self.input(Input::AppendFailed { from, error });
        }
    }

    /// Runs turns, commits and applies until nothing is in progress.
    pub fn settle(&mut self) {
        for _ in 0..100_000 {
            let more = self.turn();
            if !self.commit_one() && !self.apply_one() && !more {
                return;
            }
        }
        panic!("the engine never settles");
    }

    /// Kills the node and starts it again. Only committed batches survive.
    pub fn restart(&mut self) {
        while let Some((_, items)) = self.committed.pop_front() {
            self.store.apply(&items);
        }
        self.log.clear();
        self.last_batch = BatchNumber(0);
        self.engine = Engine::new(self.config.clone(), Term(1));
        if let Some(level) = self.level {
            self.change(ServiceChange::Level(level));
        }
        for deployment in self.deployments.clone() {
            self.change(ServiceChange::Deploy(deployment));
        }
    }

    pub fn response(&self, caller: Caller) -> Option<&Response> {
        let mut found = self.responses.iter().filter(|(of, _)| *of == caller);
        let response = found.next().map(|(_, response)| response);
        assert!(found.next().is_none(), "{caller:?} got two responses");
        response
    }

    /// The text of the reply that a caller got.
    #[track_caller]
    pub fn reply(&self, caller: Caller) -> String {
        match self.response(caller) {
            Some(Response::Reply { body, .. } | Response::QueryReply(body)) => {
                String::from_utf8(body.clone()).expect("text")
            }
            other => panic!("{caller:?}: {other:?}"),
        }
    }

    /// Sends a command, settles, and returns the reply.
    #[track_caller]
    pub fn execute_command(&mut self, id: &str, name: &str, body: &str) -> String {
        let caller = self.command(id, name, body);
        self.settle();
        self.reply(caller)
    }

    /// Queries an entity's state.
    #[track_caller]
    pub fn state(&mut self, id: &str) -> String {
        let caller = self.query(id);
        self.settle();
        self.reply(caller)
    }
}
