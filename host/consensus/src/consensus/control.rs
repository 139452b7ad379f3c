//! Changes of a group's membership and leadership.

use std::{collections::BTreeMap, sync::atomic::Ordering};

use stead_model::{EntryId, LogIndex, NodeId, PartitionId, Region, RoundTrip, Term};
use tokio::sync::oneshot;

use super::Consensus;
use crate::{LogReader, MembershipChange, MembershipError, QuorumRecoveryError, task::Task};

impl Consensus {
    /// Sets a group's first members. Must be called on only one node.
    ///
    /// # Errors
    /// If the group has members already, or this node has no running replica of the partition.
    pub async fn bootstrap(
        &self,
        partition: PartitionId,
        members: impl IntoIterator<Item = NodeId>,
    ) -> Result<(), MembershipError> {
        let (respond, response) = oneshot::channel();
        self.submit(Task::Bootstrap(partition, members.into_iter().collect(), respond));
        response.await.map_err(|_| MembershipError::Stopping)?
    }

    /// Changes a group's membership, if this node leads the group. The change is committed when
    /// this function returns.
    ///
    /// # Errors
    /// If this node doesn't lead the group, or another change is in progress. The change may have
    /// been made nevertheless.
    pub async fn change_membership(
        &self,
        partition: PartitionId,
        change: MembershipChange,
    ) -> Result<(), MembershipError> {
        let (respond, response) = oneshot::channel();
        self.submit(Task::ChangeMembership(partition, change, respond));
        response.await.map_err(|_| MembershipError::Stopping)?
    }

    /// Transfers a group's leadership to another voter, if this node leads the group. Proposals are
    /// held meanwhile. If the other node doesn't win the election within about two seconds and eight
    /// round trips, this node continues to lead; the caller may try again.
    pub fn transfer_leadership(&self, partition: PartitionId, to: NodeId) {
        self.submit(Task::TransferLeadership { partition, to });
    }

    /// Gives up the leadership of a partition that this node can't serve. The node leads on only
    /// until another voter takes over. After that it starts no election for the partition before it
    /// restarts, even if the group has no other candidate. Its replica continues to vote and to store
    /// entries.
    pub fn give_up_leadership(&self, partition: PartitionId) {
        self.submit(Task::GiveUpLeadership(partition));
    }

    /// Sets the longest round trip between two nodes, from which time-outs follow. Only the first call counts.
    pub fn set_round_trip(&self, round_trip: RoundTrip) {
        self.0.context.round_trip.get_or_init(|| round_trip);
    }

    /// The longest round trip between two nodes.
    #[must_use]
    pub fn round_trip(&self) -> RoundTrip {
        self.0.context.round_trip()
    }

    /// Replaces the regions of all nodes. A replica then gets its snapshot from its own region if it can.
    /// The cluster must have [`REGIONS`](stead_model::FormatLevel::REGIONS).
    pub fn set_regions(&self, regions: BTreeMap<NodeId, Region>) {
        self.0.context.liveness.set_regions(regions);
    }

    /// Stops this node's replicas from starting elections, from now on.
    pub fn stop_campaigning(&self) {
        self.0.context.has_stopped_campaigning.store(true, Ordering::Release);
    }

    /// Whether [`Self::stop_campaigning`] was called.
    #[must_use]
    pub fn has_stopped_campaigning(&self) -> bool {
        self.0.context.has_stopped_campaigning.load(Ordering::Acquire)
    }

    /// Makes this node the single voter of a group that has lost its quorum for good. `lost` is one
    /// of the lost nodes. The new term is above `above`. Returns the last entry of the recovered
    /// log. Entries that only the lost nodes had are lost, and the lost nodes must never return.
    ///
    /// # Errors
    /// If this node has no running replica of the group, or the replica is empty.
    pub async fn force_single_voter(
        &self,
        partition: PartitionId,
        lost: NodeId,
        above: Term,
    ) -> Result<EntryId, QuorumRecoveryError> {
        let (respond, response) = oneshot::channel();
        self.submit(Task::ForceSingleVoter { partition, lost, above, respond });
        response.await.map_err(|_| QuorumRecoveryError::Stopping)?
    }

    /// Retains each partition's log after an index, as for a lagging replica.
    pub fn retain_log(&self, reader: LogReader, copied: BTreeMap<PartitionId, LogIndex>) {
        self.0.context.log_readers.record(reader, copied);
    }
}
