//! The tasks that other threads submit to the consensus thread.

use std::collections::BTreeSet;

use bytes::Bytes;
use stead_model::{EntryId, LogIndex, NodeId, PartitionId, Term};
use tokio::sync::oneshot;

use crate::{
    ConsensusError, GroupStatus, MembershipChange, MembershipError, Proposal, QuorumRecoveryError,
};

/// Sends the response to a message.
pub(crate) type Respond = Box<dyn FnOnce(Vec<u8>) + Send>;

/// A task for the consensus thread.
pub(crate) enum Task {
    Propose(Proposal),
    /// Submits the proposals that were held during a leadership transfer.
    ReleaseProposals(PartitionId),
    /// A message from another node.
    HandleMessage(NodeId, Bytes, Respond),
    /// The checkpoint of a partition's store covers the log up to this index.
    RecordCheckpoint(PartitionId, LogIndex),
    SetLiveness {
        node: NodeId,
        is_alive: bool,
    },
    /// Confirms with a quorum that this node leads the partition.
    ReadIndex(PartitionId, Box<dyn FnOnce(bool) + Send>),
    Bootstrap(PartitionId, BTreeSet<NodeId>, oneshot::Sender<Result<(), MembershipError>>),
    ChangeMembership(PartitionId, MembershipChange, oneshot::Sender<Result<(), MembershipError>>),
    TransferLeadership {
        partition: PartitionId,
        to: NodeId,
    },
    /// Gives up a leadership until the node restarts, because the node can't serve the partition.
    GiveUpLeadership(PartitionId),
    /// Starts an election without delay, unless the group has a leader.
    CampaignNow(PartitionId),
    /// Sends a heartbeat without delay, because this node leads another group.
    SendHeartbeat,
    ForceSingleVoter {
        partition: PartitionId,
        lost: NodeId,
        above: Term,
        respond: oneshot::Sender<Result<EntryId, QuorumRecoveryError>>,
    },
    /// Stops all groups.
    Suspend(oneshot::Sender<()>),
    /// Starts all groups again.
    Resume(oneshot::Sender<Result<(), ConsensusError>>),
    GetStatus(PartitionId, oneshot::Sender<GroupStatus>),
    GetAllStatuses(oneshot::Sender<Vec<GroupStatus>>),
}
