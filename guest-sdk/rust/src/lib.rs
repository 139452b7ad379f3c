//! Write stateful entities for Stead in Rust.
//!
//! An entity is a stateful object with an address, such as `counter/a`. It is event-sourced:
//! a *command* checks the state and records *events*, and only events change the state. Stead
//! stores the events in a replicated journal. To activate an entity on any node, it restores
//! the latest snapshot and replays the events behind it.
//!
//! `stead new counter` creates a project with all that is described here.
//!
//! # Example
//!
//! ```
//! use stead_sdk::prelude::*;
//!
//! /// A counter.
//! #[derive(Default, Serialize, Deserialize, JsonSchema)]
//! pub struct Counter {
//!     value: u64,
//! }
//!
//! #[derive(Event)]
//! pub enum CounterEvent {
//!     /// The value was increased.
//!     Incremented { by: u64 },
//! }
//!
//! #[derive(Rejection)]
//! pub enum CounterError {
//!     #[reject(status = 409, message = "{value} + {by} is too large.")]
//!     Overflow { value: u64, by: u64 },
//! }
//!
//! #[stead_sdk::entity]
//! impl Counter {
//!     /// Increases the value, by one unless `by` is given.
//!     #[command]
//!     fn increment(
//!         &self,
//!         ctx: &mut Context<Self>,
//!         #[serde(default = "one")] by: u64,
//!     ) -> Result<After<Self, u64>, CounterError> {
//!         if self.value.checked_add(by).is_none() {
//!             return Err(CounterError::Overflow { value: self.value, by });
//!         }
//!         ctx.record(CounterEvent::Incremented { by });
//!         Ok(ctx.after(Self::value))
//!     }
//!
//!     /// Returns the value.
//!     #[query]
//!     fn value(&self) -> u64 {
//!         self.value
//!     }
//!
//!     fn apply(&mut self, event: CounterEvent) {
//!         match event {
//!             CounterEvent::Incremented { by } => self.value += by,
//!         }
//!     }
//! }
//!
//! fn one() -> u64 {
//!     1
//! }
//!
//! stead_sdk::export!(Counter);
//! # fn main() {}
//! ```
//!
//! `POST /entities/counter/a/increment` with the body `{"by": 2}` returns `2`. After that,
//! `GET /entities/counter/a/value` returns `2`, too.
//!
//! The crate has the type `cdylib` and depends on `stead-sdk`, `serde` and `schemars`. Build it
//! with `cargo build --release --target wasm32-wasip2`, and deploy it with `stead deploy`.
//!
//! # Commands
//!
//! A command takes `&self` and a [`Context`]. It can't change the state, only
//! [record](Context::record) events. When it has returned, the SDK applies the events with
//! `apply`.
//!
//! A command returns one of these, which may also be in a `Result`:
//!
//! - a value: the reply.
//! - [`After`], from [`Context::after`]: a reply from the state *after* the events were
//!   applied.
//! - nothing: an empty reply.
//!
//! If a command returns an error, its events are dropped and nothing is stored. The error must
//! convert to a [`Rejection`](struct@Rejection), which has an HTTP status from 400 to 499, a
//! code for programs, a message for people, and details. `#[derive(Rejection)]` implements the
//! conversion for an enum.
//!
//! [`Context::delete`] deletes the entity. The next command with the same id starts with an
//! empty state.
//!
//! **Arguments** are the fields of a JSON object, one for each parameter. Parameters may have
//! serde attributes, and an `Option` may be missing. Unknown fields are refused, so that a
//! misspelt optional field is not ignored. A malformed body is rejected with status 400, code
//! `malformed-body`, and the field and reason in the message; the method is not called.
//!
//! `#[body] order: Order` takes the whole body as one value. `#[body] picture: Bytes` takes it as
//! raw bytes; [`Bytes`] also works for replies and events.
//!
//! # Messages
//!
//! [`Context::send`] sends a command to another entity, of the same type or another. The message is
//! stored together with the command's events, so it is sent if and only if they are recorded. The
//! receiver handles it once, whatever fails. The messages from one entity to another arrive in order.
//!
//! If the sender asks for the [`Response`], it gets that as another command. Don't wait for it.
//!
//! If the receiver keeps failing, or its type isn't deployed, the message becomes a dead letter after
//! eight attempts. An operator can send it again.
//!
//! [`Context::sender`] tells whether a command came from a client, an entity, a timer or a response.
//!
//! [`Context::request`] sends an HTTP request to a service outside the cluster in the same way. The
//! service may get it several times, with the same idempotency key.
//!
//! # Timers
//!
//! [`Context::set_timer`] lets the entity get a command later: once, or again and again, at an interval or
//! by a cron expression. A timer has a name within the entity. Setting it again replaces it, and
//! [`Context::cancel_timer`] cancels it. Like messages, timers survive failures, and each command takes
//! effect once.
//!
//! # Collections
//!
//! A collection has keys whose values are CRDTs, such as counters and sets. Each node has a copy.
//! [`Context::collection`] and [`QueryContext::collection`] read that copy. A command can also request updates. Each is
//! applied once, after the command's events are stored.
//!
//! # Stream processing
//!
//! An entity can subscribe to the events of other types in its `entity.toml`. [`Context::publish`] publishes results to
//! a topic, and [`window`] aggregates values by time.
//!
//! # Workflows
//!
//! [`workflow`] runs processes of several steps: messages, HTTP requests and waiting times. If a step fails, the
//! steps before it are undone.
//!
//! # Queries
//!
//! A query takes `&self`, and a [`QueryContext`] if it needs the entity's id, the time or a
//! collection. It may return a reference into the state.
//!
//! # Events and determinism
//!
//! A replay must lead to the same state, on another machine and years later. So `apply` may
//! depend only on the state and the event:
//!
//! - Clocks and random bytes are constant during `apply`. Get [the time](Context::now_ms) or
//!   [random values](Context::random_u64) in the command, and store them in its events.
//! - `apply` can't fail. The command decides whether something may happen; an event has already
//!   happened.
//! - Equal states must have equal snapshots, byte for byte. Use `BTreeMap` and `BTreeSet`:
//!   `HashMap` and `HashSet` have no fixed order. The host compares snapshots with replays, and
//!   takes no more snapshots of a type that fails.
//! - Floating point numbers must be finite, because JSON has no infinity. An event with an
//!   infinite number fails the command; a state with one can't be restored. Store amounts of
//!   money as integers in minor units.
//!
//! `apply` gets each event as it was stored: the SDK encodes and decodes it first. So a field
//! that serde skips is missing immediately, not only after the first replay.
//!
//! # Testing
//!
//! [`test::given`] tests an entity without a node and without WebAssembly: given these events,
//! when this command, then these events and this reply. After each request it also checks
//! determinism.
//!
//! # Changing a deployed entity
//!
//! Events stay in the journal, so new code must read the events of old code. If it doesn't know a
//! kind of event, entities with such events can't be activated.
//!
//! | change | how |
//! |---|---|
//! | add a field to an event | `#[serde(default)]`, or an `Option` |
//! | remove a field | just remove it; unknown fields of events are ignored |
//! | rename a field | `#[serde(alias = "old")]`, or keep the stored name: `#[serde(rename = "old")]` |
//! | rename an event | `#[event(alias = "old-name")]`, or keep the stored name: `#[event(name = "old-name")]` |
//! | stop recording an event | keep the variant and its code in `apply`. If `apply` ignores the event, the variant needs no fields |
//! | change an event's meaning | add an event with a new name |
//!
//! **`apply`** may change as long as the old decisions stay valid: a replay must not lead to a
//! negative balance, for example. Old snapshots contain the result of the old code. To replay
//! instead, make the new state refuse them, for example with a new field without a default.
//!
//! **The state** may change freely: if a snapshot can't be restored, the host replays all events.
//! `#[serde(default)]` on a new field avoids the replay, if the default is right for existing
//! entities. But if the type's `entity.toml` deletes events behind snapshots, the new state must
//! be able to read old snapshots.
//!
//! # Limits
//!
//! The host limits each call. The defaults are one second, 64 MiB of additional memory, 1,000
//! events, 4 MiB for an outcome, 1 MiB for a reply and 4 MiB for a snapshot. If a call exceeds a
//! limit or panics, the caller gets status 500, nothing is stored, and the entity is activated
//! again. Keep the state small: limit every list and map, and reject commands that would exceed the
//! limit.
//!
//! Don't block, start threads or store anything in statics. Many entities share one instance of
//! the component, and the host may drop it at any time.
//!
//! [`info!`] and the other log macros write to the node's log.

extern crate self as stead_sdk;

/// Compiles the examples of a guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/messages.md")]
struct MessagesGuide;

/// Compiles the examples of a guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/http-requests.md")]
struct HttpRequestsGuide;

/// Compiles the examples of a guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/subscriptions.md")]
struct SubscriptionsGuide;

/// Compiles the examples of a guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/workflows.md")]
struct WorkflowsGuide;

mod active_entity;
mod body;
mod collection;
mod collection_update;
mod context;
mod description;
mod effect;
mod entity;
mod event;
#[cfg(target_arch = "wasm32")]
mod guest;
mod host;
mod http_request;
mod log;
mod message;
mod payload;
pub mod prelude;
mod receiver;
mod rejection;
mod return_type;
mod schema;
mod sender;
#[cfg(not(target_arch = "wasm32"))]
pub mod test;
mod timer;
mod whole_numbers;
pub mod window;
pub mod workflow;

pub use collection::{Collection, CollectionMut};
pub use collection_update::CollectionUpdate;
pub use context::{After, Context, Deletion, QueryContext};
pub use description::{Description, EventKind, Operation};
pub use effect::Effect;
pub use entity::Entity;
pub use event::{Event, RecordedEvent};
pub use http_request::{HttpRequest, HttpResponse};
pub use log::{Level, log};
pub use message::{Message, MessageRejection, Response, ResponseResult};
pub use payload::{Argument, Bytes, Reply};
pub use rejection::Rejection;
pub use return_type::PendingReply;
pub use sender::Sender;
pub use stead_sdk_macros::{Event, Rejection, entity};
pub use timer::Timer;

/// Used by the macros; not part of the public interface.
#[doc(hidden)]
pub mod __private;

/// Exports an entity type as the crate's component: `stead_sdk::export!(Cart);`.
///
/// Use it once in a crate. On targets other than WebAssembly it only checks that the type
/// implements [`Entity`].
#[macro_export]
macro_rules! export {
    ($entity:ty) => {
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            type Component = $crate::__private::Component<$entity>;
            $crate::__private::export_component!(
                Component with_types_in $crate::__private::bindings
            );
        };
        #[cfg(not(target_arch = "wasm32"))]
        const _: fn() = $crate::__private::assert_entity::<$entity>;
    };
}
