//! Workflows: processes with named steps, whose results are events.
//!
//! ```
//! use stead_sdk::{prelude::*, workflow::{Process, Progress, Steps, Workflow}};
//!
//! /// An order.
//! #[derive(Clone, Serialize, Deserialize, JsonSchema)]
//! pub struct Order {
//!     item: String,
//!     amount: u64,
//! }
//!
//! impl Workflow for Order {
//!     fn steps() -> Steps<Self> {
//!         Steps::new()
//!             .step("reserve", |order| Message::new(stock(order), "reserve", ()))
//!             .undo(|order| Message::new(stock(order), "release", ()))
//!             .step("charge", |order| {
//!                 let charge = json!({ "amount": order.amount });
//!                 HttpRequest::post("https://pay.example.com/charges").body(charge)
//!             })
//!             .step("ship", |order| Message::new("shipping/1", "ship", &order.item))
//!     }
//! }
//!
//! fn stock(order: &Progress<Order>) -> String {
//!     format!("stock/{}", order.item)
//! }
//!
//! stead_sdk::export!(Process<Order>);
//! # fn main() {}
//! ```
//!
//! The command `start` takes the order, and the query `status` returns how far the process is.
//!
//! **The next step** is always the first one without a result. So steps can be added, removed and reordered
//! while processes run. If running processes may have the result of a removed step, name it with
//! [`Steps::removed`].
//!
//! **If a step fails**, the steps before it are undone, the last one first. A step fails if the receiver
//! rejects its message, if the service responds with a status other than 2xx, or if the service doesn't respond.
//! Without a response, the step may have taken effect, so it is undone, too. If undoing fails, the process stops, and the command
//! `retry` continues it.

mod action;
mod event;
mod process;

use std::ops::Deref;

use serde_json::Value;

pub use self::{
    event::{Failure, ProcessEvent},
    process::{Process, ProcessStatus},
};
use crate::{HttpRequest, Message};

/// What a process works on: the argument of its command `start`.
pub trait Workflow:
    Clone + serde::Serialize + serde::de::DeserializeOwned + schemars::JsonSchema + 'static
{
    /// The steps, in order.
    fn steps() -> Steps<Self>;
}

/// What a step does.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Sends a message. The reply is the step's result.
    Send(Message),
    /// Sends an HTTP request. The response is the step's result.
    Request(HttpRequest),
    /// Waits this many milliseconds.
    Wait(u64),
}

impl Action {
    /// The address or URL to which the action is sent.
    fn target(&self) -> Option<&str> {
        match self {
            Self::Send(message) => Some(&message.to),
            Self::Request(request) => Some(&request.url),
            Self::Wait(_) => None,
        }
    }
}

impl From<Message> for Action {
    fn from(message: Message) -> Self {
        Self::Send(message)
    }
}

impl From<HttpRequest> for Action {
    fn from(request: HttpRequest) -> Self {
        Self::Request(request)
    }
}

/// Creates the action of a step.
type CreateAction<W> = Box<dyn Fn(&Progress<W>) -> Action>;

/// The steps of a workflow.
pub struct Steps<W> {
    steps: Vec<Step<W>>,
    /// The names of earlier steps.
    removed: Vec<&'static str>,
}

struct Step<W> {
    name: &'static str,
    action: CreateAction<W>,
    undo: Option<CreateAction<W>>,
    time_limit_ms: Option<u64>,
}

impl<W> Default for Steps<W> {
    fn default() -> Self {
        Self { steps: Vec::new(), removed: Vec::new() }
    }
}

impl<W: Workflow> Steps<W> {
    /// A workflow without steps.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a step. Its result is recorded as an event with this name, in lower case and with hyphens.
    #[must_use]
    pub fn step<A: Into<Action> + 'static>(
        mut self,
        name: &'static str,
        action: fn(&Progress<W>) -> A,
    ) -> Self {
        let action = Box::new(move |progress: &Progress<W>| action(progress).into());
        self.steps.push(Step { name, action, undo: None, time_limit_ms: None });
        self
    }

    /// Sets how the step added last is undone if a later one fails.
    ///
    /// # Panics
    /// If there is no step.
    #[must_use]
    pub fn undo<A: Into<Action> + 'static>(mut self, action: fn(&Progress<W>) -> A) -> Self {
        let step = self.steps.last_mut().expect("a step comes before `undo`");
        step.undo = Some(Box::new(move |progress| action(progress).into()));
        self
    }

    /// Limits the time of the step added last. If it has no result by then, it fails. It may still take effect,
    /// so it is undone like the steps before it. An HTTP request ends before its undo starts. A message can't be
    /// cancelled, so it is undone again if it takes effect later.
    ///
    /// # Panics
    /// If there is no step.
    #[must_use]
    pub fn time_limit_ms(mut self, time_limit_ms: u64) -> Self {
        let step = self.steps.last_mut().expect("a step comes before its time limit");
        step.time_limit_ms = Some(time_limit_ms);
        self
    }

    /// Names a step that earlier versions had. Running processes may have its result.
    #[must_use]
    pub fn removed(mut self, name: &'static str) -> Self {
        self.removed.push(name);
        self
    }

    fn find(&self, name: &str) -> Option<&Step<W>> {
        self.steps.iter().find(|step| step.name == name)
    }

    /// The names of all events with results.
    fn names(&self) -> impl Iterator<Item = &'static str> {
        self.steps.iter().map(|step| step.name).chain(self.removed.iter().copied())
    }
}

/// What a process works on, and the results of its steps so far. A step's action gets it.
pub struct Progress<'a, W> {
    id: &'a str,
    input: &'a W,
    results: &'a [(String, Value)],
    undone: &'a [(String, Value)],
}

impl<W> Progress<'_, W> {
    /// The id of the process.
    #[must_use]
    pub fn id(&self) -> &str {
        self.id
    }

    /// The result of a step: the reply to its message, or the response to its HTTP request. `Null` if it
    /// has none.
    #[must_use]
    pub fn result(&self, step: &str) -> &Value {
        let result = self.results.iter().chain(self.undone).find(|(name, _)| name == step);
        result.map_or(&Value::Null, |(_, result)| result)
    }
}

impl<W> Deref for Progress<'_, W> {
    type Target = W;

    fn deref(&self) -> &W {
        self.input
    }
}
