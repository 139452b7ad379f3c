//! What a partition sends for the effects of its entities, and the results.

use stead_model::{
    Address, Command, EntryId, MessageId, OutgoingRequest, RequestId, SubscriptionId, Term,
    TraceContext,
};

/// A request for an effect. The processor needs a [`SendResult`] for each.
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
    /// A request to a collection, or to a service outside the cluster.
    Service(Box<ServiceDelivery>),
}

/// A request of an entity to a collection, or to a service outside the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceDelivery {
    /// Identifies the request.
    pub id: MessageId,
    /// The entity.
    pub from: Address,
    /// Set if the request sends an event of the entity.
    pub subscription: Option<SubscriptionId>,
    /// The trace context of the request.
    pub trace: TraceContext,
    /// The request. It is never a message.
    pub request: OutgoingRequest,
    /// The term of the leader that sends it.
    pub term: Term,
    /// No leader will send a request of this kind from before this entry again.
    pub completed_before: EntryId,
}

/// The result of a [`Delivery`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendResult {
    /// The entity that the delivery names.
    pub address: Address,
    /// The id of the delivery.
    pub request_id: RequestId,
    /// For pipelined messages: the position of the message that has this result. Earlier messages were handled.
    pub position: usize,
    /// The encoded result, or why there is none.
    pub result: Result<Vec<u8>, SendError>,
}

/// Why a request that was sent for an effect has no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SendError {
    /// The receiver failed, or doesn't exist. The request is sent again a few times.
    Receiver(String),
    /// Leaders of the receiver's partition crashed, one after the other, while they handled the
    /// request. It may be the cause, so a message becomes a dead letter at once.
    LeadersCrashed(String),
    /// Something else failed. The request is sent again until it has a result.
    Other(String),
}

impl Delivery {
    /// The entity and the id that the result must have.
    #[must_use]
    pub fn id(&self) -> (Address, RequestId) {
        match self {
            Self::Command(command) | Self::PipelinedMessages { first: command, .. } => {
                (command.address.clone(), command.request_id.clone())
            }
            Self::Service(delivery) => (delivery.from.clone(), RequestId::Message(delivery.id)),
        }
    }
}
