//! A request in the outbox, and the keys by which it waits for others.

use bytes::Bytes;
use stead_model::{
    Address, OutgoingRequest, PartitionCount, PartitionId, Receiver, SendPolicy, SubscriptionId,
    TimestampMs, TraceContext,
};

use crate::{ProblemKind, SubscriptionProblem};

/// The requests with equal keys are sent in order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct OrderingKey {
    pub from: Address,
    /// Set if an event of the entity causes the request. So the events of a subscription delay no other requests.
    pub subscription: Option<SubscriptionId>,
    pub receiver: Receiver,
}

/// Names a queue that sends a limited number of requests at the same time. Each subscription has queues of its own.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SendQueueId {
    /// A partition that doesn't respond delays no commands to others.
    Partition(Option<SubscriptionId>, PartitionId),
    Service(Option<SubscriptionId>, Receiver),
}

/// Whoever learns up to where its requests are completed, and then forgets the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StreamId {
    Partition(PartitionId),
    /// All services with this kind of effect.
    Service(&'static str),
}

/// A request that isn't completed.
pub(super) struct PendingRequest {
    pub key: OrderingKey,
    pub stream: StreamId,
    /// The trace context of the request.
    pub trace: TraceContext,
    pub request: OutgoingRequest,
    /// The response that returns to the sender, once there is one.
    pub response: Option<Bytes>,
    pub is_sending: bool,
    /// How many later messages are being sent with this one.
    pub pipelined: usize,
    /// Whether the receiver has rejected the previous message.
    pub follows_rejection: bool,
    /// When this leader first sent the request.
    pub first_sent: Option<TimestampMs>,
    /// Failed attempts since the last success.
    pub failures: u32,
    /// How many of them the receiver caused.
    pub receiver_failures: u32,
    /// The approximate memory of the request and its response.
    pub bytes: usize,
}

impl PendingRequest {
    pub fn new(
        from: Address,
        subscription: Option<SubscriptionId>,
        trace: TraceContext,
        request: OutgoingRequest,
        partitions: PartitionCount,
    ) -> Self {
        let receiver = request.receiver(subscription.is_some());
        Self {
            stream: match &receiver {
                Receiver::Entity(address) => StreamId::Partition(partitions.partition_of(address)),
                Receiver::Service { kind, .. } => StreamId::Service(kind),
            },
            key: OrderingKey { from, subscription, receiver },
            bytes: request.memory_bytes() + request.context().map_or(0, str::len),
            trace,
            request,
            response: None,
            is_sending: false,
            pipelined: 0,
            follows_rejection: false,
            first_sent: None,
            failures: 0,
            receiver_failures: 0,
        }
    }

    /// The policy of what is sent next. A response is sent like a message.
    pub fn policy(&self) -> SendPolicy {
        let policy = self.request.policy(self.key.subscription.is_some());
        match self.response {
            Some(_) => SendPolicy { keeps_rejected: policy.keeps_rejected, ..SendPolicy::COMMAND },
            None => policy,
        }
    }

    /// The queue of what is sent next. A response returns to the sender's partition.
    pub fn queue_id(&self, sender: PartitionId) -> SendQueueId {
        let OrderingKey { subscription, receiver, .. } = &self.key;
        match (&self.response, self.stream) {
            (Some(_), _) => SendQueueId::Partition(None, sender),
            (None, StreamId::Partition(partition)) => {
                SendQueueId::Partition(subscription.clone(), partition)
            }
            (None, StreamId::Service(_)) => {
                SendQueueId::Service(subscription.clone(), receiver.clone())
            }
        }
    }

    /// A failed attempt, if the request sends an event of a subscription.
    pub fn failure(&self, reason: &str) -> Option<SubscriptionProblem> {
        let subscription = self.key.subscription.clone()?;
        let error = format!("an event of {}: {reason}", self.key.from);
        Some(SubscriptionProblem { subscription, kind: ProblemKind::Failed, error })
    }
}
