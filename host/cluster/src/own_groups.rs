//! This node's Raft groups, and the checks that it may act as their leader.

use std::time::Duration;

use stead_api::CallError;
use stead_consensus::Consensus;
use stead_model::{Address, PartitionCount, PartitionId};
use tokio::sync::oneshot;

use crate::standby::Gate;

/// How long a quorum may take to confirm this node's leadership.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(crate) struct OwnGroups {
    pub consensus: Consensus,
    pub count: PartitionCount,
    pub gate: Gate,
}

impl OwnGroups {
    pub async fn confirm_leadership_of(&self, entity: &Address) -> Result<(), CallError> {
        self.confirm_leadership(self.count.partition_of(entity)).await
    }

    pub async fn confirm_leaderships(&self, partitions: &[PartitionId]) -> Result<(), CallError> {
        if let Some(unknown) = partitions.iter().find(|id| id.get() >= self.count.get()) {
            return Err(not_leader(*unknown));
        }
        let confirmations = partitions.iter().map(|id| self.confirm_leadership(*id));
        futures::future::try_join_all(confirmations).await.map(drop)
    }

    pub fn is_leader(&self, partition: PartitionId) -> bool {
        self.consensus.leading_term(partition).borrow().is_some()
    }

    /// A leader that is cut off from its followers, or whose disk doesn't respond, accepts nothing:
    /// it could not report the outcome.
    pub fn check_can_commit(&self, address: &Address) -> Result<(), CallError> {
        self.gate.check()?;
        let partition = self.count.partition_of(address);
        if self.consensus.is_disk_stalled() {
            return Err(CallError::unavailable("the disk of this node doesn't respond"));
        }
        if self.consensus.has_quorum(partition) {
            return Ok(());
        }
        Err(CallError::unavailable(format!(
            "this node can't reach a quorum of partition {partition}"
        )))
    }

    /// Read index: confirms by a quorum that this node still leads a partition.
    pub async fn confirm_leadership(&self, partition: PartitionId) -> Result<(), CallError> {
        if self.consensus.is_single_node() {
            return Ok(());
        }
        if self.is_leader(partition) {
            let (sender, confirmed) = oneshot::channel();
            self.consensus.read_index(partition, move |is_leader| {
                // The caller may have stopped waiting.
                let _ = sender.send(is_leader);
            });
            let timeout = self.consensus.round_trip().extend(READ_INDEX_TIMEOUT, 3);
            if let Ok(Ok(true)) = tokio::time::timeout(timeout, confirmed).await {
                return Ok(());
            }
        }
        Err(not_leader(partition))
    }
}

fn not_leader(partition: PartitionId) -> CallError {
    CallError::unavailable(format!("this node doesn't lead partition {partition}"))
}
