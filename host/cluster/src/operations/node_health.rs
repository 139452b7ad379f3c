//! The health that nodes report about themselves: unwritable disks, stopped replicas, lack of
//! memory, problems.

use std::{collections::BTreeSet, sync::Arc};

use serde::{Deserialize, Serialize};
use stead_consensus::Consensus;
use stead_model::PartitionId;
use stead_node::{ActorGuests, Partitions};

use super::node_details::{NodeDetails, Phase};

/// The most problems in a report. A node with many partitions can have many.
const PROBLEMS_MAX: usize = 16;

/// The health of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHealth {
    /// The node is stopping, and transfers its leaderships to other nodes.
    pub is_stopping: bool,
    /// Why the node's disk accepts no new entries; `None` if it does.
    pub disk_problem: Option<String>,
    /// The partitions whose replica on the node has stopped after a failure.
    pub stopped_replicas: BTreeSet<PartitionId>,
    /// The partitions whose entities the node recently could not run, usually for lack of memory.
    pub partitions_without_memory: BTreeSet<PartitionId>,
    /// All problems, for operators.
    pub problems: Vec<String>,
    /// `None` below `FormatLevel::HANDOVER`. Between nodes, the details travel beside the health.
    #[serde(skip)]
    pub details: Option<NodeDetails>,
}

impl NodeHealth {
    /// How far the node is on its way out.
    #[must_use]
    pub fn phase(&self) -> Phase {
        match &self.details {
            _ if self.is_stopping => Phase::Exiting,
            Some(details) => details.phase,
            None => Phase::Staying,
        }
    }
}

/// Reports the health of this node. Called several times a second, so it opens no files.
#[derive(Clone)]
pub struct HealthReporter {
    consensus: Consensus,
    partitions_without_memory: Arc<dyn Fn() -> BTreeSet<PartitionId> + Send + Sync>,
    problems: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}

impl HealthReporter {
    /// Creates a reporter. `problems` lists the node's problems.
    #[must_use]
    pub fn new<G: ActorGuests>(
        consensus: Consensus,
        partitions: Partitions<G>,
        problems: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    ) -> Self {
        let partitions_without_memory =
            Arc::new(move || partitions.host_faults().into_keys().collect());
        Self { consensus, partitions_without_memory, problems }
    }

    fn disk_problem(&self) -> Option<String> {
        let is_stalled = self.consensus.is_disk_stalled();
        let stalled = is_stalled.then(|| "the disk doesn't respond".to_owned());
        stalled
            .or_else(|| self.consensus.journal().disk_full_error().map(|error| error.to_string()))
    }

    /// This node's health.
    #[must_use]
    pub fn health(&self) -> NodeHealth {
        NodeHealth {
            is_stopping: self.consensus.has_stopped_campaigning(),
            disk_problem: self.disk_problem(),
            stopped_replicas: self.consensus.unavailable_replicas(),
            partitions_without_memory: (self.partitions_without_memory)(),
            problems: truncate((self.problems)()),
            details: None,
        }
    }
}

/// Keeps the first problems, and adds how many more there are.
fn truncate(mut problems: Vec<String>) -> Vec<String> {
    if let Some(surplus @ 1..) = problems.len().checked_sub(PROBLEMS_MAX) {
        problems.truncate(PROBLEMS_MAX);
        problems.push(format!("and {surplus} more; see the node's log"));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_list_of_problems_is_truncated() {
        let problems = |count: usize| (0..count).map(|nth| nth.to_string()).collect::<Vec<_>>();
        assert_eq!(truncate(problems(PROBLEMS_MAX)), problems(PROBLEMS_MAX));
        let truncated = truncate(problems(PROBLEMS_MAX + 9));
        assert_eq!(truncated.len(), PROBLEMS_MAX + 1);
        assert_eq!(truncated.last().map(String::as_str), Some("and 9 more; see the node's log"));
    }
}
