//! Tests an entity natively: given these events, when this command, then these events and this
//! reply.
//!
//! ```
//! use stead_sdk::{prelude::*, test::given};
//! # /// A cart.
//! # #[derive(Default, Serialize, Deserialize, JsonSchema)]
//! # struct Cart { items: std::collections::BTreeMap<String, u32> }
//! # #[derive(Event)]
//! # enum CartEvent { ItemAdded { sku: String, quantity: u32 } }
//! # #[derive(Rejection)]
//! # enum CartError { #[reject(message = "At least one of {sku}.")] QuantityOutOfRange { sku: String } }
//! # #[entity]
//! # impl Cart {
//! #     #[command]
//! #     fn add_item(&self, ctx: &mut Context<Self>, sku: String, quantity: u32) -> Result<After<Self, u32>, CartError> {
//! #         if quantity == 0 { return Err(CartError::QuantityOutOfRange { sku }); }
//! #         ctx.record(CartEvent::ItemAdded { sku, quantity });
//! #         Ok(ctx.after(Self::total))
//! #     }
//! #     #[query]
//! #     fn total(&self) -> u32 { self.items.values().sum() }
//! #     fn apply(&mut self, event: CartEvent) {
//! #         match event { CartEvent::ItemAdded { sku, quantity } => *self.items.entry(sku).or_default() += quantity }
//! #     }
//! # }
//! use serde_json::json;
//!
//! let added = |sku: &str, quantity| CartEvent::ItemAdded { sku: sku.into(), quantity };
//! given::<Cart>([added("tea", 1)])
//!     .when("add-item", json!({ "sku": "tea", "quantity": 2 }))
//!     .then([added("tea", 2)])
//!     .replies(3)
//!     .when("add-item", json!({ "sku": "tea", "quantity": 0 }))
//!     .rejects(422, "quantity-out-of-range")
//!     .query("total", ())
//!     .replies(3);
//! ```
//!
//! Requests take the same path as in a component: by name, with a JSON body. After each request, the
//! scenario also checks that
//!
//! - a replay of all events leads to the same snapshot, byte for byte;
//! - an entity restored from a snapshot has the same snapshot again, and reaches the same state after
//!   the next events;
//! - a query or a rejected command left the state unchanged.
//!
//! If one of these fails, the host would take no snapshots of the type, or the entity would have
//! another state on another node.
//!
//! [`Entities`] tests several entities that send messages to each other.

mod check;
mod entities;

use std::fmt::{Debug, Display};

use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::{
    CollectionUpdate, Deletion, Description, Effect, Entity, HttpRequest, Message, RecordedEvent,
    Rejection, Sender, Timer,
    active_entity::{ActiveEntity, Outcome},
    effect::RequestedEffect,
    host::Environment,
    message,
};

pub use self::entities::Entities;

/// Returns the description of an entity type.
#[must_use]
pub fn describe<E: Entity>() -> Description {
    E::describe()
}

/// Starts a scenario with an entity that has recorded these events; `[]` for a new entity.
///
/// # Panics
/// If an event can't be encoded and decoded, or a check of [the module](self) fails.
#[track_caller]
pub fn given<E: Entity>(events: impl IntoIterator<Item = E::Event>) -> Scenario<E> {
    let journal: Vec<_> =
        events.into_iter().map(|event| RecordedEvent::from_event(&event).0).collect();
    let mut scenario = Scenario {
        id: "1".into(),
        environment: Environment::default(),
        entity: ActiveEntity::new("1".into()),
        journal: Vec::new(),
        response: None,
    };
    let result = check::while_applying(&mut scenario.environment, || {
        scenario.entity.apply(check::as_stored(&journal))
    });
    if let Err(reason) = result {
        panic!("the given events can't be applied: {reason}");
    }
    scenario.journal = journal;
    scenario.check_replay();
    scenario
}

/// An entity in a test, and its response to the latest request.
pub struct Scenario<E: Entity> {
    id: String,
    environment: Environment,
    entity: ActiveEntity<E>,
    journal: Vec<RecordedEvent>,
    response: Option<Response>,
}

/// The response to a request.
struct Response {
    /// Names the request in messages: `the command "add-item"`.
    request: String,
    result: Result<Outcome, Rejection>,
}

impl<E: Entity> Scenario<E> {
    /// Sets the entity's id. The default is `1`.
    #[must_use]
    pub fn with_id(mut self, id: &str) -> Self {
        let snapshot = self.entity.snapshot();
        self.id = id.into();
        self.entity = check::restore(&self.id, &snapshot);
        self
    }

    /// Sets the time, in milliseconds since 1970. Time doesn't pass by itself; it starts in
    /// November 2023.
    #[must_use]
    pub fn at_ms(mut self, now_ms: u64) -> Self {
        self.environment.now_ms = now_ms;
        self
    }

    /// Advances the time by this many milliseconds.
    #[must_use]
    pub fn after_ms(mut self, elapsed_ms: u64) -> Self {
        self.environment.now_ms += elapsed_ms;
        self
    }

    /// Sets the seed of the random values.
    #[must_use]
    pub fn with_seed(mut self, seed: u64) -> Self {
        self.environment.random_state = seed;
        self
    }

    /// Sets who sends the following commands. The default is a client.
    #[must_use]
    pub fn with_sender(mut self, sender: Sender) -> Self {
        self.environment.sender = sender;
        self
    }

    /// Sets the claims of the caller's token for the following requests.
    #[must_use]
    pub fn with_claims(mut self, claims: serde_json::Value) -> Self {
        self.environment.claims = claims;
        self
    }

    /// Sets the value that the following requests read from a key of a collection. All other keys are missing.
    ///
    /// Neither time nor the entity's updates change the value. Check the updates with [`Self::updates`]; the cases of
    /// `stead test` also apply them.
    ///
    /// # Panics
    /// If the value has no JSON form.
    #[must_use]
    pub fn with_value(
        mut self,
        collection: &str,
        key: impl Display,
        value: impl Serialize,
    ) -> Self {
        let json = message::json_of(value).to_string();
        self.environment.values.insert((collection.into(), key.to_string()), json);
        self
    }

    /// Deletes a value of [`Self::with_value`].
    #[must_use]
    pub fn without_value(mut self, collection: &str, key: impl Display) -> Self {
        self.environment.values.remove(&(collection.into(), key.to_string()));
        self
    }

    /// Sends a command with a JSON argument. `()` sends no body.
    #[track_caller]
    #[must_use]
    pub fn when(self, command: &str, argument: impl Serialize) -> Self {
        let body = body_of(&argument);
        self.when_bytes(command, &body)
    }

    /// Sends a command with a raw body.
    #[track_caller]
    #[must_use]
    pub fn when_bytes(mut self, command: &str, body: &[u8]) -> Self {
        let before = self.entity.snapshot();
        let entity = &mut self.entity;
        let result = check::in_environment(&mut self.environment, || entity.handle(command, body));
        match &result {
            Ok(outcome) => {
                self.journal.extend(outcome.events.iter().cloned());
                self.check_replay();
                let (id, entity) = (&self.id, &self.entity);
                check::restored_entity_continues(
                    id,
                    &mut self.environment,
                    &before,
                    &outcome.events,
                    entity,
                );
            }
            Err(rejection) => check::state_unchanged(
                &before,
                &self.entity.snapshot(),
                &format!("the command {command:?}, which was rejected ({rejection:?}),"),
            ),
        }
        if matches!(&result, Ok(Outcome { deletion: Some(_), .. })) {
            self.entity = ActiveEntity::new(self.id.clone());
            self.journal.clear();
        }
        self.response = Some(Response { request: format!("the command {command:?}"), result });
        self
    }

    /// Sends a query with a JSON argument. `()` sends no body.
    #[track_caller]
    #[must_use]
    pub fn query(self, query: &str, argument: impl Serialize) -> Self {
        let body = body_of(&argument);
        self.query_bytes(query, &body)
    }

    /// Sends a query with a raw body.
    #[track_caller]
    #[must_use]
    pub fn query_bytes(mut self, query: &str, body: &[u8]) -> Self {
        let before = self.entity.snapshot();
        let entity = &self.entity;
        let result = check::in_environment(&mut self.environment, || entity.query(query, body));
        check::state_unchanged(&before, &self.entity.snapshot(), &format!("the query {query:?}"));
        let result = result.map(|reply| Outcome {
            events: Vec::new(),
            effects: Vec::new(),
            reply,
            deletion: None,
        });
        self.response = Some(Response { request: format!("the query {query:?}"), result });
        self
    }

    /// Asserts that the latest command recorded exactly these events.
    #[track_caller]
    pub fn then(self, events: impl IntoIterator<Item = E::Event>) -> Self {
        let expected: Vec<_> =
            events.into_iter().map(|event| RecordedEvent::from_event(&event).0).collect();
        let (request, outcome) = self.outcome();
        assert!(
            outcome.events == expected,
            "{request} recorded\n{}instead of\n{}",
            check::list(&outcome.events),
            check::list(&expected)
        );
        self
    }

    /// Asserts that the latest command succeeded and recorded no events.
    #[track_caller]
    pub fn then_no_events(self) -> Self {
        self.then([])
    }

    /// Asserts that the latest command sent exactly these messages.
    #[track_caller]
    pub fn sends(self, messages: impl IntoIterator<Item = Message>) -> Self {
        let is_sent = |effect: &Effect| matches!(effect, Effect::Send(_));
        self.check_effects("sent", is_sent, messages.into_iter().map(Effect::Send).collect())
    }

    /// Asserts that the latest command sent exactly these HTTP requests.
    #[track_caller]
    pub fn requests(self, requests: impl IntoIterator<Item = HttpRequest>) -> Self {
        let is_sent = |effect: &Effect| matches!(effect, Effect::Request(_));
        self.check_effects("sent", is_sent, requests.into_iter().map(Effect::Request).collect())
    }

    /// Asserts that the latest command set exactly these timers.
    #[track_caller]
    pub fn sets_timers(self, timers: impl IntoIterator<Item = Timer>) -> Self {
        let is_set = |effect: &Effect| matches!(effect, Effect::SetTimer(_));
        self.check_effects("set", is_set, timers.into_iter().map(Effect::SetTimer).collect())
    }

    /// Asserts that the latest command cancelled exactly the timers with these names.
    #[track_caller]
    pub fn cancels_timers<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        let is_cancelled = |effect: &Effect| matches!(effect, Effect::CancelTimer(_));
        let names = names.into_iter().map(|name| Effect::CancelTimer(name.into()));
        self.check_effects("cancelled", is_cancelled, names.collect())
    }

    /// Asserts that the latest command requested exactly these updates of collections.
    #[track_caller]
    pub fn updates(self, updates: impl IntoIterator<Item = CollectionUpdate>) -> Self {
        self.check_selected("requested", updates.into_iter().collect(), |effect| match effect {
            RequestedEffect::Update(update) => Some(update.clone()),
            RequestedEffect::Listed(_) => None,
        })
    }

    #[track_caller]
    fn check_effects(
        self,
        verb: &str,
        is_of_kind: impl Fn(&Effect) -> bool,
        expected: Vec<Effect>,
    ) -> Self {
        self.check_selected(verb, expected, |effect| match effect {
            RequestedEffect::Listed(effect) => is_of_kind(effect).then(|| effect.clone()),
            RequestedEffect::Update(_) => None,
        })
    }

    #[track_caller]
    fn check_selected<T: PartialEq + Debug>(
        self,
        verb: &str,
        expected: Vec<T>,
        select: impl Fn(&RequestedEffect) -> Option<T>,
    ) -> Self {
        let (request, outcome) = self.outcome();
        let found: Vec<_> = outcome.effects.iter().filter_map(select).collect();
        assert!(found == expected, "{request} {verb} {found:#?} instead of {expected:#?}");
        self
    }

    /// Asserts that the latest reply is this JSON; `()` means an empty reply.
    #[track_caller]
    pub fn replies(self, reply: impl Serialize) -> Self {
        let (request, outcome) = self.outcome();
        let expected = json_of(&body_of(&reply));
        let found = json_of(&outcome.reply);
        assert!(found == expected, "{request} replied {found} instead of {expected}");
        self
    }

    /// Asserts that the latest reply has exactly these bytes.
    #[track_caller]
    pub fn replies_bytes(self, reply: &[u8]) -> Self {
        let (request, outcome) = self.outcome();
        let (found, expected) = (outcome.reply.escape_ascii(), reply.escape_ascii());
        assert!(outcome.reply == reply, "{request} replied {found} instead of {expected}");
        self
    }

    /// Asserts that the latest request was rejected with this status and code.
    #[track_caller]
    pub fn rejects(self, status: u16, code: &str) -> Self {
        let rejection = self.rejection();
        assert!(
            (rejection.status(), rejection.code()) == (status, code),
            "the request was rejected with {rejection:?} instead of {status} {code}"
        );
        self
    }

    /// Asserts that the latest command deleted the entity in this way. The next request meets a
    /// new entity.
    #[track_caller]
    pub fn deletes(self, deletion: Deletion) -> Self {
        let (request, outcome) = self.outcome();
        let found = outcome.deletion;
        assert!(
            found == Some(deletion),
            "the deletion by {request} was {found:?} instead of {deletion:?}"
        );
        self
    }

    /// Calls a closure with the state.
    pub fn inspect(self, inspect: impl FnOnce(&E)) -> Self {
        inspect(self.entity.state());
        self
    }

    /// Returns the snapshot that the host would store.
    #[must_use]
    pub fn snapshot(&self) -> Vec<u8> {
        self.entity.snapshot()
    }

    /// Returns all events since the entity was created or last deleted, as the journal stores
    /// them.
    #[must_use]
    pub fn journal(&self) -> &[RecordedEvent] {
        &self.journal
    }

    /// Returns the latest reply.
    ///
    /// # Panics
    /// If there was no reply or it has another type.
    #[track_caller]
    #[must_use]
    pub fn reply<T: DeserializeOwned + Debug>(&self) -> T {
        let (request, outcome) = self.outcome();
        match serde_json::from_slice(&outcome.reply) {
            Ok(reply) => reply,
            Err(error) => {
                panic!("{request} replied {}: {error}", outcome.reply.escape_ascii())
            }
        }
    }

    /// Returns the latest rejection.
    #[track_caller]
    #[must_use]
    pub fn rejection(&self) -> &Rejection {
        let Response { request, result } = self.latest();
        match result {
            Err(rejection) => rejection,
            Ok(outcome) => panic!(
                "{request} was not rejected: it recorded\n{}and replied {}",
                check::list(&outcome.events),
                outcome.reply.escape_ascii()
            ),
        }
    }

    #[track_caller]
    fn latest(&self) -> &Response {
        match &self.response {
            Some(response) => response,
            None => panic!("there was no request yet; call `when` or `query` first"),
        }
    }

    #[track_caller]
    fn outcome(&self) -> (&str, &Outcome) {
        let Response { request, result } = self.latest();
        match result {
            Ok(outcome) => (request, outcome),
            Err(rejection) => panic!("{request} was rejected: {rejection:?}"),
        }
    }

    /// Checks that replay and restore lead to the same state.
    #[track_caller]
    fn check_replay(&mut self) {
        check::replay_matches(&self.id, &mut self.environment, &self.entity, &self.journal);
    }
}

/// Converts a value to a body: JSON, or empty for `()`.
#[track_caller]
fn body_of(value: &impl Serialize) -> Vec<u8> {
    match serde_json::to_vec(value) {
        Ok(body) if body == b"null" => Vec::new(),
        Ok(body) => body,
        Err(error) => panic!("the value can't be converted to JSON: {error}"),
    }
}

/// Converts a body to a JSON value for comparison. A body that isn't JSON becomes a string.
fn json_of(body: &[u8]) -> Value {
    match body {
        [] | b"null" => Value::Null,
        body => serde_json::from_slice(body)
            .unwrap_or_else(|_| format!("not JSON: {}", body.escape_ascii()).into()),
    }
}
