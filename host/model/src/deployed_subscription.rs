//! What all kinds of subscriptions have in common: each turns the events of one type into effects.

use std::borrow::Cow;

use crate::{
    ConsumerGroup, Effect, EntityType, EventNames, GroupEvent, KeyError, RecordedEvent,
    Subscription, SubscriptionControl, SubscriptionId, Term, TimestampMs, Webhook,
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

/// Where a subscription sends events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// To entities of the type that subscribes.
    Entities(Subscription),
    /// To an HTTP service.
    Webhook(Webhook),
    /// To programs that ask for events.
    ConsumerGroup(ConsumerGroup),
}

impl DeployedSubscription {
    /// The destination as a text for operators.
    #[must_use]
    pub fn receiver(&self) -> &str {
        match &self.destination {
            Destination::Entities(_) => self.id.subscriber(),
            Destination::Webhook(webhook) => &webhook.url,
            Destination::ConsumerGroup(_) => "a consumer group",
        }
    }

    /// The names of the events that the manifest lists.
    #[must_use]
    pub fn events(&self) -> Vec<&String> {
        match &self.destination {
            Destination::Entities(subscription) => subscription.events.keys().collect(),
            Destination::Webhook(webhook) => webhook.events.iter().collect(),
            Destination::ConsumerGroup(group) => group.events.iter().collect(),
        }
    }

    /// Whether the manifest lists this name of an event.
    #[must_use]
    pub fn includes(&self, event: &str) -> bool {
        match &self.destination {
            Destination::Entities(subscription) => subscription.events.contains_key(event),
            Destination::Webhook(webhook) => webhook.events.contains(event),
            Destination::ConsumerGroup(group) => group.events.contains(event),
        }
    }

    /// Events that were recorded earlier are skipped.
    #[must_use]
    pub fn since(&self) -> Option<TimestampMs> {
        self.control.since.or(match &self.destination {
            Destination::Entities(subscription) => subscription.since,
            Destination::Webhook(webhook) => webhook.since,
            Destination::ConsumerGroup(group) => group.since,
        })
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
        match &self.destination {
            Destination::Entities(subscription) => subscription.message(&self.id, &named),
            Destination::Webhook(webhook) => Ok(Some(webhook.request(&named, term))),
            Destination::ConsumerGroup(_) => Ok(Some(GroupEvent::effect(&self.id, &named))),
        }
    }
}
