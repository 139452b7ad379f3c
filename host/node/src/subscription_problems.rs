//! Counts the problems of subscriptions in this node's partitions, and logs each problem once.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use stead_api::ProblemsBySubscription;
use stead_model::{PartitionId, SubscriptionId, TimestampMs};
use stead_partition::{ProblemKind, SubscriptionProblem};

/// A problem is logged again only after it has not occurred for this time.
const QUIET_MS: u64 = 10 * 60 * 1_000;
/// The most pairs of a subscription and a partition. The pair with the oldest problem makes room for another.
const ENTRIES_MAX: usize = 1_024;
/// Errors may contain the text of a receiver.
const ERROR_CHARS_MAX: usize = 250;

/// The problems since the node has started.
#[derive(Default)]
pub(crate) struct ProblemCounter(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    problems: ProblemsBySubscription,
    /// When each problem last occurred in any partition.
    last_at: BTreeMap<(SubscriptionId, ProblemKind), TimestampMs>,
}

impl ProblemCounter {
    pub fn record(&self, partition: PartitionId, problem: &SubscriptionProblem, now: TimestampMs) {
        let SubscriptionProblem { subscription, kind, error } = problem;
        let error: String = error.chars().take(ERROR_CHARS_MAX).collect();
        if !self.0.lock().add(partition, subscription, *kind, &error, now) {
            return;
        }
        match kind {
            ProblemKind::Skipped => {
                tracing::warn!(%subscription, error, "a subscription skips events; `stead subscriptions` counts them");
            }
            ProblemKind::Failed => {
                tracing::warn!(%subscription, error, "a subscription can't send an event; `stead subscriptions` counts further failures");
            }
        }
    }

    pub fn problems(&self) -> ProblemsBySubscription {
        self.0.lock().problems.clone()
    }
}

impl Counts {
    /// Returns whether the problem is new.
    fn add(
        &mut self,
        partition: PartitionId,
        subscription: &SubscriptionId,
        kind: ProblemKind,
        error: &str,
        now: TimestampMs,
    ) -> bool {
        let key = (subscription.clone(), partition.get());
        if self.problems.len() >= ENTRIES_MAX && !self.problems.contains_key(&key) {
            self.forget_oldest();
        }
        let problems = self.problems.entry(key).or_default();
        let counted = match kind {
            ProblemKind::Skipped => &mut problems.skipped,
            ProblemKind::Failed => &mut problems.failures,
        };
        counted.count += 1;
        (counted.last_at, counted.last_error) = (Some(now), Some(error.to_owned()));
        let before = self.last_at.insert((subscription.clone(), kind), now);
        before.is_none_or(|before| before.plus_ms(QUIET_MS) <= now)
    }

    fn forget_oldest(&mut self) {
        let entries = self.problems.iter();
        let oldest = entries.min_by_key(|(_, one)| one.skipped.last_at.max(one.failures.last_at));
        if let Some(key) = oldest.map(|(key, _)| key.clone()) {
            self.problems.remove(&key);
            self.last_at.retain(|(subscription, _), _| *subscription != key.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_is_counted_each_time_and_new_once() {
        let (mut counts, id) = (Counts::default(), SubscriptionId::from("a/b"));
        let mut add = |partition, kind, error, at| {
            counts.add(PartitionId(partition), &id, kind, error, TimestampMs(at))
        };
        assert!(add(0, ProblemKind::Failed, "first", 1));
        assert!(!add(1, ProblemKind::Failed, "elsewhere", QUIET_MS));
        assert!(add(0, ProblemKind::Skipped, "no key", QUIET_MS));
        assert!(add(0, ProblemKind::Failed, "again", 2 * QUIET_MS));
        let problems = counts.problems.get(&(id, 0)).expect("counted");
        assert_eq!((problems.failures.count, problems.skipped.count), (2, 1));
        assert_eq!(problems.failures.last_error.as_deref(), Some("again"));
    }
}
