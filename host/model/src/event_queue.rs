//! Event queues: the events that a subscription sends from one entity to one receiver, in order.

use crate::{Address, Effect, Message, SubscriptionId};

/// Identifies an event queue. If an event becomes a dead letter, the later events of its queue are parked.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventQueueId(Box<str>);

impl EventQueueId {
    /// The queue of an effect that sends an event of the entity `from`.
    #[must_use]
    pub fn of(subscription: &SubscriptionId, from: &Address, effect: &Effect) -> Self {
        // Only messages can have different receivers within a subscription.
        let message = (effect.kind == Message::KIND).then(|| Message::parse(&effect.body).ok());
        let to = message.flatten().map(|message| message.to.id.to_string()).unwrap_or_default();
        // A webhook can be replaced by a consumer group with the same name.
        Self(format!("{subscription}\0{from}\0{to}\0{}", effect.kind).into())
    }

    /// The subscription that sends the events.
    #[must_use]
    pub fn subscription(&self) -> SubscriptionId {
        self.0.split('\0').next().unwrap_or_default().into()
    }

    /// The id as a text. Zero bytes separate its parts.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// From the text that [`EventQueueId::as_str`] returned.
impl From<&str> for EventQueueId {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}
