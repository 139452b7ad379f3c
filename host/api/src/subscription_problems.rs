//! The events that subscriptions have skipped, and their failed attempts to send events.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stead_model::{SubscriptionId, TimestampMs};

use crate::SubscriptionStatus;

/// The problems of subscriptions that one node or several nodes have seen, each with its subscription and partition.
pub type ProblemsBySubscription = BTreeMap<(SubscriptionId, u16), SubscriptionProblems>;

/// A subscription in one partition, as the admin API shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscriptionReport {
    /// How far the subscription has read.
    #[serde(flatten)]
    pub status: SubscriptionStatus,
    /// What went wrong.
    #[serde(flatten)]
    pub problems: SubscriptionProblems,
}

/// What went wrong with a subscription. Each node counts in memory, from its start on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct SubscriptionProblems {
    /// The events that were skipped because they name no receiver.
    pub skipped: ProblemCount,
    /// The attempts to send an event that have failed.
    pub failures: ProblemCount,
}

/// How often a problem has occurred.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ProblemCount {
    /// The number of occurrences.
    pub count: u64,
    /// When the last one was.
    pub last_at: Option<TimestampMs>,
    /// The error of the last one.
    pub last_error: Option<String>,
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
