//! Opens a node's journal, and starts a Raft group for each partition.

use std::sync::{Arc, atomic::AtomicBool};

use stead_journal::{Journal, JournalError, JournalObserver, JournalOptions, RecoveryReport};
use tokio::sync::mpsc;

use crate::{
    ConsensusError, ConsensusEvents, RaftTransport, disk_stall::DiskStall, events::EventPublisher,
    liveness::Liveness, log_retention::LogRetentionLimits, node_context::NodeContext,
    planted_bug::PlantedBug, raft_groups::RaftGroups, replica_health::ReplicaHealth,
    replica_start::start_replicas, snapshot::throttle::SnapshotThrottle, task::Task,
};

/// Whether a node is part of a cluster.
#[derive(Clone)]
pub enum ClusterMode {
    /// A single node. It is the only member of all groups from the start.
    SingleNode,
    /// A node of a cluster. A group has no members until it is
    /// [bootstrapped](crate::Consensus::bootstrap) on one node.
    Clustered(Arc<dyn RaftTransport>),
    /// A node of a cluster whose groups start only when they are [resumed](crate::Consensus::resume).
    Suspended(Arc<dyn RaftTransport>),
}

/// An open journal, before its groups are started.
pub(crate) struct OpenJournal {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) report: RecoveryReport,
    pub(crate) tasks: mpsc::UnboundedReceiver<Task>,
}

/// Opens the journal with `open`.
pub(crate) fn open_journal(
    options: &JournalOptions,
    mode: ClusterMode,
    events: Arc<dyn ConsensusEvents>,
    open: impl FnOnce(Arc<dyn JournalObserver>) -> Result<(Journal, RecoveryReport), JournalError>,
) -> Result<OpenJournal, ConsensusError> {
    let (task_sender, tasks) = mpsc::unbounded_channel();
    let events = Arc::new(EventPublisher::new(options.partitions, events, task_sender.clone()));
    let (journal, report) = open(Arc::clone(&events) as _)?;
    for partition in options.partitions.all_and_metadata() {
        if let Some(applied) = events.applied_index(partition) {
            applied.send_replace(journal.log(partition).applied().index);
        }
    }
    let context = NodeContext {
        node: journal.node_id(),
        is_suspended: matches!(mode, ClusterMode::Suspended(_)).into(),
        campaign_term_min: Default::default(),
        transport: match mode {
            ClusterMode::SingleNode => None,
            ClusterMode::Clustered(transport) | ClusterMode::Suspended(transport) => {
                Some(transport)
            }
        },
        events,
        liveness: Liveness::default(),
        health: ReplicaHealth::new(options.partitions),
        disk_stall: DiskStall::default(),
        log_readers: Default::default(),
        snapshot_throttle: SnapshotThrottle::default(),
        tasks: task_sender,
        has_stopped_campaigning: AtomicBool::default(),
        round_trip: Default::default(),
        journal,
    };
    Ok(OpenJournal { context: Arc::new(context), report, tasks })
}

/// Starts the groups, unless the node is opened with suspended groups.
pub(crate) async fn start_groups(
    context: Arc<NodeContext>,
    options: JournalOptions,
    planted_bug: Option<PlantedBug>,
) -> Result<RaftGroups, ConsensusError> {
    context.snapshot_throttle.seed_transfer_ids(context.journal.random_u64()?);
    let count = options.partitions;
    let (replicas, not_started) = match context.is_suspended() {
        true => Default::default(),
        false => start_replicas(&context, count, planted_bug).await?,
    };
    let log_retention = LogRetentionLimits::new(&options);
    Ok(RaftGroups { context, count, planted_bug, replicas, not_started, log_retention })
}
