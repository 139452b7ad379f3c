//! The progress of subscriptions, and dead letters.

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::{Address, EffectId, EntityType, SubscriptionChange, SubscriptionId, TimestampMs};
use utoipa::ToSchema;

use crate::{
    Acknowledgement, CallError, DeployError, LeasedEvent, ProblemsBySubscription,
    SubscriptionProblems,
};

/// Administers subscriptions and dead letters, and serves consumer groups.
pub trait SubscriptionService {
    /// Returns how far the subscriptions of deployed types have read the events of each partition.
    fn subscriptions(&self) -> BoxFuture<'_, Result<Vec<SubscriptionStatus>, CallError>>;

    /// Returns the problems that the nodes have counted. Those of nodes that don't respond are missing.
    fn subscription_problems(&self) -> BoxFuture<'_, ProblemsBySubscription>;

    /// Pauses, resumes, resets or skips a subscription of a type.
    fn change_subscription(
        &self,
        entity_type: EntityType,
        name: String,
        change: SubscriptionChange,
    ) -> BoxFuture<'_, Result<(), DeployError>>;

    /// Returns at most `count_max` dead letters of all partitions. `of` selects those of one subscription.
    fn dead_letters(
        &self,
        of: Option<SubscriptionId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<DeadLetter>, CallError>>;

    /// Drops a dead letter that an entity sent, or sends it again. Returns whether it exists.
    fn resolve_dead_letter(
        &self,
        from: Address,
        id: EffectId,
        is_retried: bool,
    ) -> BoxFuture<'_, Result<bool, CallError>>;

    /// Leases at most `count_max` events of a consumer group. Doesn't wait for events.
    fn lease_events(
        &self,
        group: SubscriptionId,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<LeasedEvent>, CallError>>;

    /// Acknowledges events of a consumer group. Returns how many of them were still waiting for that.
    fn acknowledge(
        &self,
        group: SubscriptionId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> BoxFuture<'_, Result<u64, CallError>>;
}

/// How far a subscription or webhook has read the events of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct SubscriptionStatus {
    /// The type whose manifest declares it, and its name, as in `customer/orders`.
    pub subscription: String,
    /// The type whose events are sent.
    #[schema(value_type = String)]
    pub source: EntityType,
    /// The type whose entities get them, or the URL of a webhook.
    pub receiver: String,
    /// Whether no further events are sent at present.
    pub is_paused: bool,
    /// The partition.
    pub partition: u16,
    /// How many events were read from the feed, and not yet accepted by their receivers.
    pub unaccepted: u64,
    /// How many event queues wait for a dead letter to be resolved, or are being requeued.
    pub blocked_queues: u64,
    /// How many events are parked in these queues.
    pub parked: u64,
    /// When the first event was recorded that isn't sent yet. `None` if all are sent.
    #[schema(value_type = Option<u64>)]
    pub unsent_since: Option<TimestampMs>,
}

/// A message that isn't sent any more, because its receiver kept failing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct DeadLetter {
    /// Identifies it among those of the sender.
    pub id: String,
    /// The address of the sender.
    pub from: String,
    /// The address of the receiver, or the URL of an HTTP request.
    pub to: String,
    /// The command that the receiver should have got, or the HTTP method.
    pub command: String,
    /// Set if the message is an event of this subscription.
    pub subscription: Option<String>,
    /// How many later events are parked behind it.
    pub parked: u64,
    /// When it became a dead letter.
    #[schema(value_type = u64)]
    pub since: TimestampMs,
    /// The last error.
    pub reason: String,
}

/// A subscription in one partition, as the admin API shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SubscriptionReport {
    /// How far the subscription has read.
    #[serde(flatten)]
    pub status: SubscriptionStatus,
    /// What went wrong.
    #[serde(flatten)]
    pub problems: SubscriptionProblems,
}

impl SubscriptionReport {
    /// Gives each status its problems.
    #[must_use]
    pub fn join(
        statuses: Vec<SubscriptionStatus>,
        mut problems: ProblemsBySubscription,
    ) -> Vec<Self> {
        let report = |status: SubscriptionStatus| {
            let key = (status.subscription.as_str().into(), status.partition);
            Self { problems: problems.remove(&key).unwrap_or_default(), status }
        };
        statuses.into_iter().map(report).collect()
    }
}
