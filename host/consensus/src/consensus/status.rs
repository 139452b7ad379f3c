//! The status of a node's groups, and of its snapshot transfers.

use std::collections::{BTreeMap, BTreeSet};

use stead_model::{LogIndex, NodeId, PartitionId, Term};
use tokio::sync::{oneshot, watch};

use super::Consensus;
use crate::{
    GroupStatus, SnapshotTransfer, SnapshotTransferLimits, SnapshotTransferTotals,
    raft::stored_format::decode_membership, task::Task,
};

impl Consensus {
    /// This node's id.
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        self.0.context.node
    }

    /// Whether this node was opened as a single node.
    #[must_use]
    pub fn is_single_node(&self) -> bool {
        self.0.context.transport.is_none()
    }

    /// The status of a group, as this node sees it. Empty if there is no such partition, or the
    /// node is stopping.
    pub async fn group_status(&self, partition: PartitionId) -> GroupStatus {
        let (respond, response) = oneshot::channel();
        self.submit(Task::GetStatus(partition, respond));
        response.await.unwrap_or_default()
    }

    /// The voters and learners of a group, as of the entries in this node's store.
    #[must_use]
    pub fn applied_members(&self, partition: PartitionId) -> BTreeSet<NodeId> {
        let stored = self.journal().log(partition).membership();
        let membership = stored.and_then(|stored| decode_membership(&stored.members));
        membership.iter().flat_map(|membership| membership.nodes()).map(|(node, _)| *node).collect()
    }

    /// The status of all groups, in the order of their partitions. Empty if the node is stopping.
    pub async fn group_statuses(&self) -> Vec<GroupStatus> {
        let (respond, response) = oneshot::channel();
        self.submit(Task::GetAllStatuses(respond));
        response.await.unwrap_or_default()
    }

    /// Watches the term in which this node leads a partition. `None` while it doesn't lead.
    ///
    /// # Panics
    /// If there is no such partition.
    #[must_use]
    pub fn leading_term(&self, partition: PartitionId) -> watch::Receiver<Option<Term>> {
        let term = self.0.context.events.leading_term(partition);
        term.expect("a partition of this journal").subscribe()
    }

    /// The leader of a partition, as far as this node knows. `None` if this node leads without a
    /// quorum.
    #[must_use]
    pub fn leader(&self, partition: PartitionId) -> Option<NodeId> {
        if self.0.context.events.leading_term(partition)?.borrow().is_some() {
            self.has_quorum(partition).then_some(self.0.context.node)
        } else {
            self.0.context.liveness.leader_of(partition).map(|(_, leader)| leader)
        }
    }

    /// Notifies whenever the [leader](Self::leader) of any partition may have changed.
    #[must_use]
    pub fn leader_changes(&self) -> watch::Receiver<()> {
        self.0.context.liveness.leader_changes()
    }

    /// False if this node leads a partition, but can't reach enough voters to commit entries. It
    /// should accept no commands then, because it could not report their outcome.
    #[must_use]
    pub fn has_quorum(&self, partition: PartitionId) -> bool {
        self.is_single_node() || self.0.context.health.has_quorum(partition)
    }

    /// Whether the log's disk has not responded for some seconds. The node gives up its leaderships,
    /// and should accept no commands. Never true on a single node.
    #[must_use]
    pub fn is_disk_stalled(&self) -> bool {
        self.0.context.disk_stall.is_stalled()
    }

    /// The partitions whose replica on this node has stopped until the node restarts, with the
    /// reason. Usually the replica's data contradicts the log.
    #[must_use]
    pub fn stopped_replicas(&self) -> BTreeMap<PartitionId, String> {
        self.0.context.health.stopped().clone()
    }

    /// The partitions without a running replica on this node: [stopped](Self::stopped_replicas)
    /// replicas, and replicas whose storage has [failed](stead_journal::Journal::failure).
    #[must_use]
    pub fn unavailable_replicas(&self) -> BTreeSet<PartitionId> {
        let partitions = (0_u16..).map(PartitionId);
        let partitions =
            partitions.take_while(|p| self.0.context.events.leading_term(*p).is_some());
        let mut unavailable: BTreeSet<_> =
            partitions.filter(|partition| self.journal().failure(*partition).is_some()).collect();
        unavailable.extend(self.0.context.health.stopped().keys());
        unavailable
    }

    /// Limits the snapshots that this node sends, from now on.
    pub fn limit_snapshot_transfers(&self, limits: SnapshotTransferLimits) {
        self.0.context.snapshot_throttle.set_limits(limits);
    }

    /// The snapshots that this node is sending.
    #[must_use]
    pub fn snapshot_transfers(&self) -> Vec<SnapshotTransfer> {
        self.0.context.snapshot_throttle.list()
    }

    /// Counters of the snapshots that this node has sent since it started.
    #[must_use]
    pub fn snapshot_transfer_totals(&self) -> SnapshotTransferTotals {
        self.0.context.snapshot_throttle.totals()
    }

    /// Returns a channel that changes when a partition's commit index grows.
    ///
    /// # Panics
    /// If there is no such partition.
    #[must_use]
    pub fn commit_changes(&self, partition: PartitionId) -> watch::Receiver<()> {
        let changes = self.0.context.events.commit_changes(partition);
        changes.expect("a partition of this journal").subscribe()
    }

    /// Watches the last index that is applied to a partition's store.
    ///
    /// # Panics
    /// If there is no such partition.
    #[must_use]
    pub fn applied(&self, partition: PartitionId) -> watch::Receiver<LogIndex> {
        let applied = self.0.context.events.applied_index(partition);
        applied.expect("a partition of this journal").subscribe()
    }

    /// The problems of the journal and its disk, as messages for operators.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let mut problems = self.journal().problems();
        if self.is_disk_stalled() {
            problems.push(
                "the disk of the log doesn't respond; this node leads no partition until it does: \
                 check the disk and the system's log"
                    .into(),
            );
        }
        problems
    }
}
