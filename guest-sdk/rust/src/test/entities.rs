//! Several entities that send messages to each other, without a node.

#![expect(clippy::indexing_slicing, reason = "a field that a JSON object lacks is read as null")]

use std::{
    collections::{BTreeMap, VecDeque},
    fmt::Display,
};

use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{Response, Scenario, body_of, given, json_of};
use crate::{
    CollectionUpdate, Effect, Entity, Rejection, Sender,
    active_entity::Outcome,
    effect::RequestedEffect,
    host::{CollectionValues, Environment},
    message,
};

/// The most commands that one call delivers.
const DELIVERED_MAX: usize = 10_000;

/// Responds to an HTTP request, given as JSON with `method`, `url`, `headers` and `body`.
type Service = Box<dyn FnMut(&Value) -> Value>;

/// Entities of several types. Messages, responses and HTTP requests are delivered at once and in order, and
/// timers when the time has come.
///
/// ```
/// # use stead_sdk::{prelude::*, test::Entities};
/// # #[derive(Default, Serialize, Deserialize, JsonSchema)]
/// # struct Account { balance: u64 }
/// # #[derive(Event)]
/// # enum AccountEvent { Deposited { amount: u64 } }
/// # #[entity]
/// # impl Account {
/// #     #[command]
/// #     fn deposit(&self, ctx: &mut Context<Self>, amount: u64) {
/// #         ctx.record(AccountEvent::Deposited { amount });
/// #     }
/// #     #[command]
/// #     fn donate(&self, ctx: &mut Context<Self>, to: String, amount: u64) {
/// #         ctx.send(Message::new(to, "deposit", json!({ "amount": amount })));
/// #     }
/// #     #[query]
/// #     fn balance(&self) -> u64 { self.balance }
/// #     fn apply(&mut self, event: AccountEvent) {
/// #         match event { AccountEvent::Deposited { amount } => self.balance += amount }
/// #     }
/// # }
/// let mut entities = Entities::new().with_type::<Account>("account");
/// entities.send("account/anna", "donate", json!({ "to": "account/ben", "amount": 5 }));
/// assert_eq!(entities.query::<u64>("account/ben", "balance"), 5);
/// ```
pub struct Entities {
    types: BTreeMap<String, Box<dyn AnyType>>,
    service: Option<Service>,
    now_ms: u64,
    commands: VecDeque<Command>,
    /// By due time, entity and name.
    timers: BTreeMap<(u64, String, String), Value>,
    values: CollectionValues,
    /// The updates of collections that the test hasn't taken yet.
    updates: Vec<CollectionUpdate>,
}

/// A command that is to be delivered.
struct Command {
    to: String,
    name: String,
    body: Vec<u8>,
    sender: Sender,
    /// What the sender gets the response with, and its context.
    respond_with: Option<(String, Value)>,
}

/// The entities of one type.
trait AnyType {
    fn handle(
        &mut self,
        id: &str,
        environment: Environment,
        command: &str,
        body: &[u8],
    ) -> Result<Outcome, Rejection>;

    fn query(
        &mut self,
        id: &str,
        query: &str,
        values: CollectionValues,
    ) -> Result<Outcome, Rejection>;
}

struct EntityType<E: Entity>(BTreeMap<String, Scenario<E>>);

impl<E: Entity> EntityType<E> {
    fn request(
        &mut self,
        id: &str,
        request: impl FnOnce(Scenario<E>) -> Scenario<E>,
    ) -> Result<Outcome, Rejection> {
        let entity = self.0.remove(id).unwrap_or_else(|| given::<E>([]).with_id(id));
        let mut entity = request(entity);
        let Response { result, .. } = entity.response.take().expect("a request has a response");
        self.0.insert(id.into(), entity);
        result
    }
}

impl<E: Entity> AnyType for EntityType<E> {
    fn handle(
        &mut self,
        id: &str,
        environment: Environment,
        command: &str,
        body: &[u8],
    ) -> Result<Outcome, Rejection> {
        self.request(id, |mut entity| {
            let random_state = entity.environment.random_state;
            entity.environment = Environment { random_state, ..environment };
            entity.when_bytes(command, body)
        })
    }

    fn query(
        &mut self,
        id: &str,
        query: &str,
        values: CollectionValues,
    ) -> Result<Outcome, Rejection> {
        self.request(id, |mut entity| {
            entity.environment.values = values;
            entity.query_bytes(query, &[])
        })
    }
}

impl Default for Entities {
    fn default() -> Self {
        Self::new()
    }
}

impl Entities {
    /// No entities.
    #[must_use]
    pub fn new() -> Self {
        Self {
            types: BTreeMap::new(),
            service: None,
            now_ms: Environment::default().now_ms,
            commands: VecDeque::new(),
            timers: BTreeMap::new(),
            values: CollectionValues::new(),
            updates: Vec::new(),
        }
    }

    /// Adds a type with the name under which it is deployed.
    #[must_use]
    pub fn with_type<E: Entity>(mut self, name: &str) -> Self {
        self.types.insert(name.into(), Box::new(EntityType::<E>(BTreeMap::new())));
        self
    }

    /// Sets what responds to HTTP requests: a function from the request to the response, for example
    /// `json!({ "status": 200, "headers": {}, "body": 7 })`.
    #[must_use]
    pub fn with_service(mut self, service: impl FnMut(&Value) -> Value + 'static) -> Self {
        self.service = Some(Box::new(service));
        self
    }

    /// Sets the value that all entities read from a key of a collection, like [`Scenario::with_value`].
    ///
    /// # Panics
    /// If the value has no JSON form.
    pub fn set_value(&mut self, collection: &str, key: impl Display, value: impl Serialize) {
        let json = message::json_of(value).to_string();
        self.values.insert((collection.into(), key.to_string()), json);
    }

    /// Deletes a value of [`Self::set_value`].
    pub fn delete_value(&mut self, collection: &str, key: impl Display) {
        self.values.remove(&(collection.into(), key.to_string()));
    }

    /// Returns the updates of collections that entities have requested since the last call, in order. They don't change
    /// the values.
    pub fn take_updates(&mut self) -> Vec<CollectionUpdate> {
        std::mem::take(&mut self.updates)
    }

    /// Sends a command, and delivers all messages that it causes. Returns the reply.
    ///
    /// # Panics
    /// If the command is rejected, or the messages don't end.
    #[track_caller]
    pub fn send(&mut self, address: &str, command: &str, argument: impl Serialize) -> Value {
        let result = self.try_send(address, command, argument);
        result.unwrap_or_else(|error| panic!("{address} rejected {command:?}: {error:?}"))
    }

    /// Sends a command like [`Self::send`].
    ///
    /// # Errors
    /// If the entity rejects the command.
    ///
    /// # Panics
    /// If the messages don't end.
    #[track_caller]
    pub fn try_send(
        &mut self,
        address: &str,
        command: &str,
        argument: impl Serialize,
    ) -> Result<Value, Rejection> {
        let (name, body) = (command.to_owned(), body_of(&argument));
        let (to, sender) = (address.to_owned(), Sender::Client);
        let reply = self.deliver(&Command { to, name, body, sender, respond_with: None });
        self.deliver_all();
        reply
    }

    /// Sends a query without an argument, and returns the reply.
    ///
    /// # Panics
    /// If the query is rejected, or the reply has another type.
    #[track_caller]
    pub fn query<T: DeserializeOwned>(&mut self, address: &str, query: &str) -> T {
        let values = self.values.clone();
        let (entity_type, id) = self.find(address);
        let outcome = match entity_type.query(&id, query, values) {
            Ok(outcome) => outcome,
            Err(error) => panic!("{address} rejected {query:?}: {error:?}"),
        };
        match serde_json::from_slice(&outcome.reply) {
            Ok(reply) => reply,
            Err(error) => panic!("{query:?} replied {}: {error}", outcome.reply.escape_ascii()),
        }
    }

    /// Lets time pass, and delivers the commands of the timers that become due.
    ///
    /// # Panics
    /// If the messages don't end.
    #[track_caller]
    pub fn after_ms(&mut self, elapsed_ms: u64) {
        let until = self.now_ms + elapsed_ms;
        while let Some(first) = self.timers.first_entry()
            && first.key().0 <= until
        {
            let ((due, address, name), timer) = first.remove_entry();
            self.now_ms = self.now_ms.max(due);
            if let Some(interval_ms) = timer["every-ms"].as_u64() {
                let next = (due + interval_ms, address.clone(), name.clone());
                self.timers.insert(next, timer.clone());
            }
            self.commands.push_back(Command {
                to: address,
                name: text(&timer["command"]),
                body: body_of(&timer["body"]),
                sender: Sender::Timer(name),
                respond_with: None,
            });
            self.deliver_all();
        }
        self.now_ms = until;
    }

    #[track_caller]
    fn deliver_all(&mut self) {
        for _ in 0..DELIVERED_MAX {
            let Some(command) = self.commands.pop_front() else { return };
            let result = self.deliver(&command);
            if let Some((respond_with, context)) = command.respond_with {
                let Sender::Entity(sender) = command.sender else { continue };
                let result = match result {
                    Ok(reply) => ("reply", reply),
                    Err(rejection) => ("rejection", rejection_json(&rejection)),
                };
                self.respond(sender, respond_with, &command.to, &command.name, context, result);
            }
        }
        panic!("after {DELIVERED_MAX} commands, there are still messages");
    }

    /// Queues the response to a request of an entity.
    fn respond(
        &mut self,
        sender: String,
        respond_with: String,
        from: &str,
        command: &str,
        context: Value,
        (kind, result): (&str, Value),
    ) {
        let response =
            json!({ "from": from, "command": command, "context": context, kind: result });
        self.commands.push_back(Command {
            to: sender,
            name: respond_with,
            body: body_of(&response),
            sender: Sender::Response,
            respond_with: None,
        });
    }

    #[track_caller]
    fn deliver(&mut self, command: &Command) -> Result<Value, Rejection> {
        let (now_ms, sender, values) = (self.now_ms, command.sender.clone(), self.values.clone());
        let (entity_type, id) = self.find(&command.to);
        let environment = Environment {
            now_ms,
            sender,
            values,
            entity_type: command.to.split('/').next().unwrap_or_default().into(),
            ..Environment::default()
        };
        let outcome = entity_type.handle(&id, environment, &command.name, &command.body)?;
        for effect in outcome.effects {
            match effect {
                RequestedEffect::Listed(effect) => self.carry_out(&command.to, &effect),
                RequestedEffect::Update(update) => self.updates.push(update),
            }
        }
        if outcome.deletion.is_some() {
            self.timers.retain(|(_, address, _), _| *address != command.to);
        }
        Ok(json_of(&outcome.reply))
    }

    #[track_caller]
    fn carry_out(&mut self, from: &str, effect: &Effect) {
        match effect {
            Effect::Send(message) => {
                let message = json_value(message);
                self.commands.push_back(Command {
                    to: text(&message["to"]),
                    name: text(&message["command"]),
                    body: body_of(&message["body"]),
                    sender: Sender::Entity(from.into()),
                    respond_with: respond_with(&message),
                });
            }
            Effect::Request(request) => {
                let request = json_value(request);
                let service = self.service.as_mut();
                let service = service.expect("`with_service` sets what responds to HTTP requests");
                let response = service(&request);
                if let Some((command, context)) = respond_with(&request) {
                    let (url, method) = (text(&request["url"]), text(&request["method"]));
                    let result = ("reply", response);
                    self.respond(from.into(), command, &url, &method, context, result);
                }
            }
            Effect::SetTimer(timer) => {
                let timer = json_value(timer);
                let name = text(&timer["name"]);
                self.cancel_timer(from, &name);
                let delay_ms = timer["after-ms"].as_u64().or(timer["every-ms"].as_u64());
                let due = timer["at-ms"].as_u64().or(delay_ms.map(|delay| self.now_ms + delay));
                let due = due.expect("cron expressions need a node");
                self.timers.insert((due, from.into(), name), timer);
            }
            Effect::CancelTimer(name) => self.cancel_timer(from, name),
        }
    }

    fn cancel_timer(&mut self, of: &str, name: &str) {
        self.timers.retain(|(_, address, known), _| address != of || known != name);
    }

    /// The type of an entity, and its id.
    #[track_caller]
    fn find(&mut self, address: &str) -> (&mut Box<dyn AnyType>, String) {
        let Some((name, id)) = address.split_once('/') else {
            panic!("an address has the form type/id, and not {address:?}")
        };
        match self.types.get_mut(name) {
            Some(entity_type) => (entity_type, id.to_owned()),
            None => panic!("there is no type {name:?}; add it with `with_type`"),
        }
    }
}

/// The command that gets the response to a request, and the request's context.
fn respond_with(request: &Value) -> Option<(String, Value)> {
    let command = request["respond-with"].as_str()?;
    Some((command.to_owned(), request["context"].clone()))
}

fn json_value(value: &impl Serialize) -> Value {
    serde_json::to_value(value).expect("it consists of JSON values")
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn rejection_json(rejection: &Rejection) -> Value {
    let details = rejection.details().and_then(|details| serde_json::from_slice(details).ok());
    json!({
        "status": rejection.status(),
        "code": rejection.code(),
        "message": rejection.message(),
        "details": details.unwrap_or(Value::Null),
    })
}
