//! What keeps an event from the receiver of a subscription. The node counts and logs these problems.

use stead_model::SubscriptionId;

/// One occurrence of a problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionProblem {
    /// The subscription, webhook or consumer group.
    pub subscription: SubscriptionId,
    /// What becomes of the event.
    pub kind: ProblemKind,
    /// Why.
    pub error: String,
}

/// What becomes of an event that has a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProblemKind {
    /// The event is never sent.
    Skipped,
    /// The event is tried again, or becomes a dead letter.
    Failed,
}
