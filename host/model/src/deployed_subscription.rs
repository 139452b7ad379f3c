//! What all kinds of subscriptions have in common: each turns the events of one type into effects.

use crate::{
    ConsumerGroup, Effect, EntityType, GroupEvent, RecordedEvent, Subscription,
    SubscriptionControl, SubscriptionId, TimestampMs, Webhook,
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

    /// Whether events with this name are sent.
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

    /// The effect that sends an event. `None` if the event is skipped.
    #[must_use]
    pub fn effect(&self, event: &RecordedEvent) -> Option<Effect> {
        if !self.includes(&event.event.name) || Some(event.at) < self.since() {
            return None;
        }
        match &self.destination {
            Destination::Entities(subscription) => subscription.message(&self.id, event),
            Destination::Webhook(webhook) => Some(webhook.request(event)),
            Destination::ConsumerGroup(_) => Some(GroupEvent::effect(&self.id, event)),
        }
    }
}
