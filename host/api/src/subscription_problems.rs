//! The events that subscriptions have skipped, and their failed attempts to send events.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stead_model::{SubscriptionId, TimestampMs};
use utoipa::ToSchema;

/// The problems of subscriptions that one node or several nodes have seen, each with its subscription and partition.
pub type ProblemsBySubscription = BTreeMap<(SubscriptionId, u16), SubscriptionProblems>;

/// What went wrong with a subscription. Each node counts in memory, from its start on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct SubscriptionProblems {
    /// The events that were skipped because they name no receiver.
    pub skipped: ProblemCount,
    /// The attempts to send an event that have failed.
    pub failures: ProblemCount,
}

/// How often a problem has occurred.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ProblemCount {
    /// The number of occurrences.
    pub count: u64,
    /// When the last one was.
    #[schema(value_type = Option<u64>)]
    pub last_at: Option<TimestampMs>,
    /// The error of the last one.
    pub last_error: Option<String>,
}

impl SubscriptionProblems {
    /// Adds the problems of another node or partition.
    pub fn add(&mut self, other: &Self) {
        self.skipped.add(&other.skipped);
        self.failures.add(&other.failures);
    }
}

impl ProblemCount {
    fn add(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        if other.last_at > self.last_at {
            (self.last_at, self.last_error) = (other.last_at, other.last_error.clone());
        }
    }
}
