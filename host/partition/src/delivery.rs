//! What a partition sends for the effects of its entities.

use stead_model::{
    Address, Command, GroupEvent, HttpRequest, MessageId, RequestId, SubscriptionId,
};

/// A request for an effect. The processor needs a [`SendResult`](crate::SendResult) for each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Delivery {
    /// A command to an entity: a message, the response to a request, or the command of a timer.
    Command(Box<Command>),
    /// Consecutive messages from one entity to another.
    PipelinedMessages {
        /// The first message, which identifies the delivery.
        first: Box<Command>,
        /// The later messages. Each names its predecessor.
        following: Vec<Command>,
    },
    /// A request to a service outside the cluster.
    Http(Box<HttpDelivery>),
    /// An event of an entity, which is offered to a consumer group.
    GroupEvent(Box<GroupDelivery>),
}

/// An HTTP request of an entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpDelivery {
    /// Identifies the request.
    pub id: MessageId,
    /// The entity.
    pub from: Address,
    /// The request.
    pub request: HttpRequest,
    /// Set if the request sends an event to a webhook.
    pub webhook: Option<SubscriptionId>,
}

/// An event for a consumer group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDelivery {
    /// Identifies the effect.
    pub id: MessageId,
    /// The entity that recorded the event.
    pub from: Address,
    /// The event.
    pub event: GroupEvent,
}

impl Delivery {
    /// The entity and the id that the result must have.
    #[must_use]
    pub fn id(&self) -> (Address, RequestId) {
        match self {
            Self::Command(command) | Self::PipelinedMessages { first: command, .. } => {
                (command.address.clone(), command.request_id.clone())
            }
            Self::Http(delivery) => (delivery.from.clone(), RequestId::Message(delivery.id)),
            Self::GroupEvent(delivery) => (delivery.from.clone(), RequestId::Message(delivery.id)),
        }
    }
}
