//! Detects partitions that lost their quorum, and explains the loss to callers: which nodes are
//! missing, since when, and how many must return.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use stead_api::{CallError, QuorumLoss};
use stead_consensus::{Consensus, GroupStatus};
use stead_model::{NodeId, PartitionId, TimestampMs};
use stead_node::Clock;
use tokio::{sync::Mutex, time::Instant};

use crate::{membership::liveness::LivenessTable, operations::group_reports::ReportCollector};

/// How long the reports of other nodes are reused.
const CACHE_DURATION: Duration = Duration::from_secs(1);

type Explanations = BTreeMap<PartitionId, String>;

/// Detects quorum losses. Cheap to clone.
#[derive(Clone)]
pub struct QuorumLossDetector {
    consensus: Consensus,
    clock: Clock,
    liveness: LivenessTable,
    reports: ReportCollector,
    /// The explanations for partitions without a replica on this node.
    cache: Arc<Mutex<Option<(Instant, Explanations)>>>,
}

impl QuorumLossDetector {
    /// Creates a detector.
    #[must_use]
    pub fn new(
        consensus: Consensus,
        clock: Clock,
        liveness: LivenessTable,
        reports: ReportCollector,
    ) -> Self {
        Self { consensus, clock, liveness, reports, cache: Arc::default() }
    }

    /// The quorum loss of a group, if too few of its voters are in `alive`.
    #[must_use]
    pub fn loss(
        &self,
        partition: PartitionId,
        group: &GroupStatus,
        alive: &BTreeSet<NodeId>,
    ) -> Option<QuorumLoss> {
        let needed = voters_needed(group, alive)?;
        let missing: Vec<NodeId> =
            group.voters.iter().filter(|voter| !alive.contains(voter)).copied().collect();
        let mut since: Vec<TimestampMs> =
            missing.iter().map(|node| self.liveness.unreachable_since(*node)).collect();
        since.sort_unstable();
        // The quorum was lost when this voter became unreachable.
        let lost_at = since.get(missing.len().saturating_sub(needed)).copied();
        Some(QuorumLoss {
            partition: partition.get(),
            missing_voters: missing.iter().map(NodeId::to_string).collect(),
            voters_needed: needed as u64,
            since: lost_at.unwrap_or_else(|| self.clock.now()),
        })
    }

    /// Adds the reason to a call's error if the partition has lost its quorum, or if its storage
    /// has failed on a single node.
    pub async fn explain(&self, partition: PartitionId, error: CallError) -> CallError {
        if !matches!(error, CallError::Unavailable { .. } | CallError::OutcomeUnknown { .. }) {
            return error;
        }
        let Some(explanation) = self.explanation(partition).await else { return error };
        match error {
            CallError::Unavailable { retry_after_ms, .. } => {
                CallError::Unavailable { reason: explanation, retry_after_ms }
            }
            CallError::OutcomeUnknown { request, reason } => {
                CallError::OutcomeUnknown { request, reason: format!("{reason}; {explanation}") }
            }
            other => other,
        }
    }

    async fn explanation(&self, partition: PartitionId) -> Option<String> {
        if self.consensus.is_single_node() {
            return self.consensus.journal().failure(partition).map(|failure| failure.to_string());
        }
        let group = self.consensus.group_status(partition).await;
        if group.joint_config.is_empty() {
            return self.explanation_of_peers(partition).await;
        }
        let loss = self.loss(partition, &group, &self.liveness.alive())?;
        Some(self.sentence(&loss))
    }

    /// Asks the other nodes, for a partition without a replica on this node.
    async fn explanation_of_peers(&self, partition: PartitionId) -> Option<String> {
        let mut cache = self.cache.lock().await;
        if let Some((collected_at, explanations)) = &*cache
            && collected_at.elapsed() < CACHE_DURATION
        {
            return explanations.get(&partition).cloned();
        }
        let reports = self.reports.groups().await;
        let alive: BTreeSet<NodeId> = reports.0.keys().copied().collect();
        let explanations: Explanations = reports
            .latest()
            .into_iter()
            .filter_map(|(partition, report)| {
                let loss = self.loss(partition, &report.group, &alive)?;
                Some((partition, self.sentence(&loss)))
            })
            .collect();
        let explanation = explanations.get(&partition).cloned();
        *cache = Some((Instant::now(), explanations));
        explanation
    }

    fn sentence(&self, loss: &QuorumLoss) -> String {
        let seconds = self.clock.now().get().saturating_sub(loss.since.get()) / 1_000;
        sentence(loss, seconds)
    }
}

/// How many voters must return for a quorum; `None` if there is one. During a membership
/// change each of the two configurations needs a majority.
fn voters_needed(group: &GroupStatus, alive: &BTreeSet<NodeId>) -> Option<usize> {
    let needed = |config: &BTreeSet<NodeId>| {
        let alive = config.intersection(alive).count();
        (config.len() / 2 + 1).saturating_sub(alive)
    };
    group.joint_config.iter().map(needed).max().filter(|needed| *needed > 0)
}

fn sentence(loss: &QuorumLoss, seconds: u64) -> String {
    let short = |node: &String| node.get(..8).unwrap_or(node).to_owned();
    let nodes: Vec<String> = loss.missing_voters.iter().map(short).collect();
    let (missing, condition) = match nodes.as_slice() {
        [node] => (format!("node {node} has been unreachable"), "it returns".to_owned()),
        nodes => {
            let condition = match loss.voters_needed {
                1 => "one of them returns".to_owned(),
                needed => format!("{needed} of them return"),
            };
            (format!("nodes {} have been unreachable", nodes.join(", ")), condition)
        }
    };
    format!(
        "partition {} has lost its quorum: {missing} for {seconds} s; it continues when \
         {condition} (see `stead cluster status`)",
        loss.partition,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(nodes: &[u128]) -> BTreeSet<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn voters_needed_covers_both_configurations() {
        let group = |configs: &[&[u128]]| GroupStatus {
            joint_config: configs.iter().map(|config| ids(config)).collect(),
            ..GroupStatus::default()
        };
        let five = group(&[&[1, 2, 3, 4, 5]]);
        assert_eq!(voters_needed(&five, &ids(&[1, 2, 3])), None);
        assert_eq!(voters_needed(&five, &ids(&[1, 2])), Some(1));
        assert_eq!(voters_needed(&five, &ids(&[1])), Some(2));
        let joint = group(&[&[1, 2, 3], &[3, 4, 5]]);
        assert_eq!(voters_needed(&joint, &ids(&[1, 2, 3])), Some(1));
    }

    #[test]
    fn explanation_names_the_missing_nodes() {
        let mut loss = QuorumLoss {
            partition: 7,
            missing_voters: vec!["ab".repeat(16), "cd".repeat(16)],
            voters_needed: 1,
            since: TimestampMs(0),
        };
        let text = sentence(&loss, 12);
        assert!(text.contains("nodes abababab, cdcdcdcd have been unreachable for 12 s"), "{text}");
        assert!(text.contains("when one of them returns"), "{text}");
        loss.missing_voters.pop();
        let text = sentence(&loss, 12);
        assert!(text.contains("has been unreachable for 12 s; it continues when it returns"));
    }
}
