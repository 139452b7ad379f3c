//! The steps in progress, at most one for each partition, and the back-off after failures.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use stead_model::{Backoff, NodeId, PartitionId};
use stead_placement::{Change, Step};
use tokio::time::Instant;

use crate::{requests::placement_step::PlacementStep, rpc::client::RpcClient};

/// How long a step may take. The copy of a large replica takes longer, but by then the learner
/// is a member, and the planner waits for it.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);
const STEP_ROUND_TRIPS: u32 = 20;
/// The delay until a failed step is tried again. It doubles each time.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(250);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// Sends steps to the leaders, and tracks them. Clones share the same state.
#[derive(Clone)]
pub struct StepTracker {
    rpc: RpcClient,
    steps: Arc<Mutex<Steps>>,
}

#[derive(Default)]
struct Steps {
    in_progress: BTreeMap<PartitionId, Change>,
    failures: BTreeMap<PartitionId, Failure>,
}

struct Failure {
    step: Step,
    /// How often the step has failed before this failure.
    retries: u32,
    retry_at: Instant,
}

impl Steps {
    fn may_start(&self, step: &Step, now: Instant) -> bool {
        let partition = step.partition();
        let failure = self.failures.get(&partition).filter(|failure| failure.step == *step);
        !self.in_progress.contains_key(&partition)
            && failure.is_none_or(|failure| now >= failure.retry_at)
    }

    fn failed_leader(&self, partition: PartitionId, now: Instant) -> Option<NodeId> {
        let failure = self.failures.get(&partition).filter(|failure| now < failure.retry_at)?;
        match &failure.step {
            Step::TransferLeader { to, .. } => Some(*to),
            Step::AddLearner { .. } | Step::ChangeVoters { .. } | Step::RemoveLearner { .. } => {
                None
            }
        }
    }

    fn finish(&mut self, step: Step, has_failed: bool, now: Instant) {
        let partition = step.partition();
        self.in_progress.remove(&partition);
        let previous = self.failures.remove(&partition).filter(|failure| failure.step == step);
        if has_failed {
            let retries = previous.map_or(0, |failure| failure.retries.saturating_add(1));
            let delay = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX).delay(retries);
            self.failures.insert(partition, Failure { step, retries, retry_at: now + delay });
        }
    }
}

impl StepTracker {
    /// Creates a tracker without steps.
    #[must_use]
    pub fn new(rpc: RpcClient) -> Self {
        Self { rpc, steps: Arc::default() }
    }

    fn steps(&self) -> MutexGuard<'_, Steps> {
        self.steps.lock()
    }

    /// The changes in progress.
    #[must_use]
    pub fn in_progress(&self) -> BTreeMap<PartitionId, Change> {
        self.steps().in_progress.clone()
    }

    /// Whether no partition has a change in progress.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.steps().in_progress.is_empty()
    }

    /// The node that recently failed to take over the leadership of a partition.
    #[must_use]
    pub fn failed_leader(&self, partition: PartitionId) -> Option<NodeId> {
        self.steps().failed_leader(partition, Instant::now())
    }

    /// Has the partition's leader carry out a step, unless another step is in progress or this
    /// one failed recently. Doesn't wait for the result.
    pub fn start(&self, leader: NodeId, step: Step) {
        let change = match &step {
            Step::TransferLeader { to, .. } => Change::Leader { to: Some(*to) },
            Step::AddLearner { .. } | Step::ChangeVoters { .. } | Step::RemoveLearner { .. } => {
                Change::Membership
            }
        };
        {
            let mut steps = self.steps();
            if !steps.may_start(&step, Instant::now()) {
                return;
            }
            steps.in_progress.insert(step.partition(), change);
        }
        tracing::info!(leader = %leader.short(), "placement starts a step: {step}");
        let tracker = self.clone();
        tokio::spawn(async move {
            let request = PlacementStep(step.clone());
            let deadline =
                Instant::now() + tracker.rpc.round_trip().extend(STEP_TIMEOUT, STEP_ROUND_TRIPS);
            let call = tracker.rpc.call(leader, request, deadline);
            let result = match tokio::time::timeout_at(deadline, call).await {
                Ok(Ok(result)) => result,
                Ok(Err(error)) => Err(error.to_string()),
                Err(_) => Err("the leader did not finish the step in time".into()),
            };
            if let Err(reason) = &result {
                tracing::info!(reason, "a step of placement failed: {step}");
            }
            tracker.steps().finish(step, result.is_err(), Instant::now());
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transfer(partition: u16, to: u128) -> Step {
        let partition = PartitionId(partition);
        Step::TransferLeader { partition, from: NodeId(9), to: NodeId(to) }
    }

    #[test]
    fn failed_step_is_retried_with_back_off() {
        let (mut steps, mut now) = (Steps::default(), Instant::now());
        let mut delays = Vec::new();
        for _ in 0..12 {
            assert!(steps.may_start(&transfer(3, 1), now));
            steps.finish(transfer(3, 1), true, now);
            let failed_at = now;
            while !steps.may_start(&transfer(3, 1), now) {
                now += RETRY_DELAY_MIN / 2;
            }
            delays.push(now - failed_at);
        }
        assert_eq!(delays[..3], [RETRY_DELAY_MIN, RETRY_DELAY_MIN * 2, RETRY_DELAY_MIN * 4]);
        assert_eq!(delays.last(), Some(&RETRY_DELAY_MAX));
    }

    #[test]
    fn other_steps_start_in_spite_of_a_failure() {
        let (mut steps, now) = (Steps::default(), Instant::now());
        steps.finish(transfer(3, 1), true, now);
        steps.finish(transfer(3, 1), true, now);
        assert!(!steps.may_start(&transfer(3, 1), now + RETRY_DELAY_MIN));
        assert!(steps.may_start(&transfer(3, 2), now));
        assert!(steps.may_start(&transfer(4, 1), now));
        assert_eq!(steps.failed_leader(PartitionId(3), now), Some(NodeId(1)));
        assert_eq!(steps.failed_leader(PartitionId(3), now + RETRY_DELAY_MAX), None);
    }

    #[test]
    fn success_resets_the_back_off() {
        let (mut steps, now) = (Steps::default(), Instant::now());
        steps.finish(transfer(3, 1), true, now);
        steps.finish(transfer(3, 1), true, now);
        steps.finish(transfer(3, 1), false, now);
        assert!(steps.may_start(&transfer(3, 1), now));
        steps.finish(transfer(3, 1), true, now);
        assert!(steps.may_start(&transfer(3, 1), now + RETRY_DELAY_MIN));
    }

    #[test]
    fn partition_has_one_step_in_progress() {
        let mut steps = Steps::default();
        steps.in_progress.insert(PartitionId(3), Change::Membership);
        assert!(!steps.may_start(&transfer(3, 1), Instant::now()));
        assert!(steps.may_start(&transfer(4, 1), Instant::now()));
    }
}
