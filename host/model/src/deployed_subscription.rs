//! What all kinds of subscriptions have in common: each turns the events of one type into effects.

use std::borrow::Cow;

use crate::{
    Destination, Effect, EntityType, EventNames, KeyError, RecordedEvent, SubscriptionControl,
    SubscriptionId, Term, TimestampMs, subscription::EventList,
};

/// A deployed subscription of any kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeployedSubscription {
    /// Identifies the subscription.
    pub id: SubscriptionId,
    /// The type whose events are sent.
    pub source: EntityType,
    /// What the manifest declares.
    pub destination: Destination,
    /// What operators have decided.
    pub control: SubscriptionControl,
}

impl DeployedSubscription {
    /// The destination as a text for operators.
    #[must_use]
    pub fn receiver(&self) -> &str {
        self.destination.declared().settings().receiver.unwrap_or_else(|| self.id.subscriber())
    }

    /// The names of the events that the manifest lists.
    #[must_use]
    pub fn events(&self) -> Vec<&String> {
        match self.destination.declared().settings().events {
            EventList::Names(names) => names.iter().collect(),
            EventList::Commands(commands) => commands.keys().collect(),
        }
    }

    /// Whether the manifest lists this name of an event.
    #[must_use]
    pub fn includes(&self, event: &str) -> bool {
        match self.destination.declared().settings().events {
            EventList::Names(names) => names.contains(event),
            EventList::Commands(commands) => commands.contains_key(event),
        }
    }

    /// Events that were recorded earlier are skipped.
    #[must_use]
    pub fn since(&self) -> Option<TimestampMs> {
        self.control.since.or(self.destination.declared().settings().since)
    }

    /// The effect that sends an event, under the name that the manifest lists. `None` if the subscription doesn't ask
    /// for the event. The event was recorded in `term`.
    ///
    /// # Errors
    /// If the event names no receiver.
    pub fn effect(
        &self,
        event: &RecordedEvent,
        term: Term,
        names: &EventNames,
    ) -> Result<Option<Effect>, KeyError> {
        let name = names.resolve(&event.event.name, |name| self.includes(name));
        let Some(name) = name.filter(|_| Some(event.at) >= self.since()) else { return Ok(None) };
        let mut named = Cow::Borrowed(event);
        if name != event.event.name {
            name.clone_into(&mut named.to_mut().event.name);
        }
        self.destination.declared().effect(&self.id, &named, term)
    }
}
