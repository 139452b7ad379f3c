//! State that the API and all groups of a node share.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use stead_journal::Journal;
use stead_model::{NodeId, PartitionId, RoundTrip};
use tokio::sync::mpsc;

use crate::{
    Proposal, ProposalError, RaftTransport, disk_stall::DiskStall, events::EventPublisher,
    liveness::Liveness, log_retention::LogReaders, replica_health::ReplicaHealth,
    snapshot::throttle::SnapshotThrottle, task::Task,
};

/// State that the API and all groups of a node share.
pub(crate) struct NodeContext {
    pub(crate) node: NodeId,
    pub(crate) journal: Journal,
    /// `None` on a single node.
    pub(crate) transport: Option<Arc<dyn RaftTransport>>,
    pub(crate) events: Arc<EventPublisher>,
    pub(crate) liveness: Liveness,
    pub(crate) health: ReplicaHealth,
    pub(crate) disk_stall: DiskStall,
    pub(crate) log_readers: LogReaders,
    pub(crate) snapshot_throttle: SnapshotThrottle,
    /// Submits tasks to the consensus thread.
    pub(crate) tasks: mpsc::UnboundedSender<Task>,
    pub(crate) has_stopped_campaigning: AtomicBool,
    /// Whether the groups are stopped, so that others may write the logs.
    pub(crate) is_suspended: AtomicBool,
    /// A replica starts no election while its log ends in an earlier term.
    pub(crate) campaign_term_min: AtomicU64,
    pub(crate) round_trip: OnceLock<RoundTrip>,
}

impl NodeContext {
    /// The longest round trip between two nodes.
    pub(crate) fn round_trip(&self) -> RoundTrip {
        self.round_trip.get().copied().unwrap_or_default()
    }

    /// Submits a proposal to the consensus thread.
    pub(crate) fn propose(&self, proposal: Proposal) {
        if let Err(rejected) = self.tasks.send(Task::Propose(proposal))
            && let Task::Propose(proposal) = rejected.0
        {
            (proposal.done)(Err(ProposalError::Stopped("the node is stopping".into())));
        }
    }

    /// Whether this node can serve a partition as its leader.
    pub(crate) fn may_lead(&self, partition: PartitionId) -> bool {
        !self.disk_stall.is_stalled() && !self.health.is_unservable(partition)
    }

    /// Whether this node's replica of a partition may start elections.
    pub(crate) fn may_campaign(&self, partition: PartitionId) -> bool {
        let term_min = self.campaign_term_min.load(Ordering::Acquire);
        !self.has_stopped_campaigning.load(Ordering::Acquire)
            && self.may_lead(partition)
            && (term_min == 0 || self.journal.log(partition).state().last.term.get() >= term_min)
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.is_suspended.load(Ordering::Acquire)
    }
}
