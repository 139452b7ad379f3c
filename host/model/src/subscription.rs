//! Subscriptions: they send the events of a type to entities, or to other destinations.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use crate::{
    Address, Description, Effect, EntityType, FeedPosition, RecordedEvent, Term, TimestampMs,
    TraceContext,
};

/// The most subscriptions of a type, including webhooks and consumer groups.
pub const SUBSCRIPTIONS_MAX: usize = 32;

/// Identifies a subscription, webhook or consumer group in a cluster. Its text is `type/name`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SubscriptionId(Arc<str>);

/// Where a subscription continues reading the feed of a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SubscriptionCursor {
    /// The epoch in which the subscription reached the position. Each reset begins a new epoch.
    pub epoch: u32,
    /// The position in the feed.
    pub position: FeedPosition,
}

/// A message that an event causes through a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventMessage {
    /// The entity that recorded the event.
    pub from: Address,
    /// The trace context of the message.
    pub trace: TraceContext,
    /// The message.
    pub effect: Effect,
}

/// Why an event names no receiver. The event is skipped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The event lacks the field, or the field is null.
    #[error("the key {0:?} is missing")]
    Missing(String),
    /// The field has another value than an id.
    #[error("the key {0:?} is no valid id: {1}")]
    Invalid(String, String),
}

/// Where subscriptions of one kind send events, as a table of the manifest declares it.
pub(crate) trait EventDestination {
    fn settings(&self) -> Settings<'_>;

    /// Checks the table against the component of its type. The error says what is wrong.
    fn check(&self, description: &Description) -> Result<(), String>;

    /// The effect that sends an event, which was recorded in `term`. `None` if the event isn't sent.
    fn effect(
        &self,
        id: &SubscriptionId,
        event: &RecordedEvent,
        term: Term,
    ) -> Result<Option<Effect>, KeyError>;
}

/// What the tables of all kinds of subscriptions have.
pub(crate) struct Settings<'a> {
    /// What errors call the table.
    pub kind: &'static str,
    /// The receiver as a text for operators. `None` if it is the type that subscribes.
    pub receiver: Option<&'a str>,
    pub events: EventList<'a>,
    pub since: Option<TimestampMs>,
}

/// The events that a table lists.
pub(crate) enum EventList<'a> {
    Names(&'a BTreeSet<String>),
    /// Each name with the command that the event causes.
    Commands(&'a BTreeMap<String, String>),
}

/// Checks the name of a subscription.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    if crate::address::is_kebab_name(name, 64) {
        return Ok(());
    }
    Err("a name has 1 to 64 lower-case letters, digits and hyphens, and starts with a letter"
        .into())
}

/// Checks that a component has the events.
pub(crate) fn check_events(
    events: &BTreeSet<String>,
    description: &Description,
) -> Result<(), String> {
    match events.iter().find(|event| !description.has_feed_event(event)) {
        Some(unknown) => Err(format!("the component has no event {unknown:?}")),
        None if events.is_empty() => Err("events must name at least one event".into()),
        None => Ok(()),
    }
}

impl SubscriptionId {
    /// The id of a type's subscription.
    #[must_use]
    pub fn new(subscriber: &EntityType, name: &str) -> Self {
        Self(format!("{}/{name}", subscriber.as_str()).into())
    }

    /// The name of the type that subscribes.
    #[must_use]
    pub fn subscriber(&self) -> &str {
        self.0.split_once('/').map_or(&self.0, |(subscriber, _)| subscriber)
    }

    /// The subscription's name in the manifest.
    #[must_use]
    pub fn name(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, name)| name)
    }

    /// The id as a text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// From the text that [`SubscriptionId::as_str`] returned.
impl From<&str> for SubscriptionId {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl fmt::Display for SubscriptionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
