//! Opens a node's journal, and starts a Raft group for each partition.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::AtomicBool},
};

use openraft::{StorageHelper, async_runtime::WatchReceiver, storage::RaftStateMachine};
use stead_journal::{
    Journal, JournalError, JournalObserver, JournalOptions, PartitionLog, RecoveryReport,
};
use tokio::sync::mpsc;

use crate::{
    ConsensusError, ConsensusEvents, GroupStatus, RaftTransport,
    disk_stall::DiskStall,
    events::EventPublisher,
    leadership,
    liveness::Liveness,
    log_retention::LogRetentionLimits,
    node_context::NodeContext,
    planted_bug::PlantedBug,
    raft::{
        config::config, ids::StoredMembership, log_storage::LogStorage, state_machine::StateMachine,
    },
    raft_groups::RaftGroups,
    replica::Replica,
    replica_health::ReplicaHealth,
    snapshot::throttle::SnapshotThrottle,
    task::Task,
};

/// Whether a node is part of a cluster.
#[derive(Clone)]
pub enum ClusterMode {
    /// A single node. It is the only member of all groups from the start.
    SingleNode,
    /// A node of a cluster. A group has no members until it is
    /// [bootstrapped](crate::Consensus::bootstrap) on one node.
    Clustered(Arc<dyn RaftTransport>),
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
        transport: match mode {
            ClusterMode::SingleNode => None,
            ClusterMode::Clustered(transport) => Some(transport),
        },
        events,
        liveness: Liveness::default(),
        health: ReplicaHealth::new(options.partitions),
        disk_stall: DiskStall::default(),
        backup: Default::default(),
        snapshot_throttle: SnapshotThrottle::default(),
        tasks: task_sender,
        has_stopped_campaigning: AtomicBool::default(),
        journal,
    };
    Ok(OpenJournal { context: Arc::new(context), report, tasks })
}

/// Starts a Raft group for each partition whose storage works.
pub(crate) async fn start_groups(
    context: Arc<NodeContext>,
    options: JournalOptions,
    planted_bug: Option<PlantedBug>,
) -> Result<RaftGroups, ConsensusError> {
    let config = Arc::new(config());
    context.snapshot_throttle.seed_transfer_ids(context.journal.random_u64()?);
    let (mut replicas, mut not_started) = (BTreeMap::new(), BTreeMap::new());
    for partition in options.partitions.all_and_metadata() {
        let log = context.journal.log(partition);
        if context.journal.failure(partition).is_some() {
            not_started.insert(partition, status_from_journal(log).await);
            continue;
        }
        let (context, config) = (Arc::clone(&context), Arc::clone(&config));
        let replica = Arc::new(Replica::start(context, config, log, planted_bug).await?);
        tokio::spawn(watch(Arc::clone(&replica)));
        replicas.insert(partition, replica);
    }
    if context.transport.is_none() {
        // Concurrently, so that the groups share fsyncs.
        let elections = replicas.values().map(|replica| elect_single_node(replica));
        futures::future::try_join_all(elections).await?;
    }
    let log_retention = LogRetentionLimits::new(&options);
    Ok(RaftGroups { context, replicas, not_started, log_retention })
}

/// Publishes a group's leadership until the group stops, and then the reason if it has failed.
async fn watch(replica: Arc<Replica>) {
    leadership::watch(&replica).await;
    let running = replica.raft.metrics().borrow_watched().running_state.clone();
    if let Err(fatal) = running {
        replica.context.health.record_fatal(replica.partition(), &fatal);
    }
}

/// Elects this node in a group of which it is the only member.
async fn elect_single_node(replica: &Replica) -> Result<(), ConsensusError> {
    let (partition, raft) = (replica.partition(), &replica.raft);
    let failed = |reason| ConsensusError::Group { partition, reason };
    if raft.is_initialized().await.map_err(|error| failed(error.to_string()))? {
        raft.trigger().elect(false).await.map_err(|error| failed(error.to_string()))
    } else {
        let members = BTreeSet::from([replica.context.node]);
        raft.initialize(members).await.map_err(|error| failed(error.to_string()))
    }
}

/// The status of a group whose storage has failed. The membership is read from the log if possible,
/// because the store may lack the latest membership.
async fn status_from_journal(log: PartitionLog) -> GroupStatus {
    let (partition, state) = (log.partition(), log.state());
    let mut log_storage =
        LogStorage { log: log.clone(), commit_changes: Default::default(), planted_bug: None };
    let mut state_machine = StateMachine(log);
    let membership =
        StorageHelper::new(&mut log_storage, &mut state_machine).get_membership().await;
    let membership = match membership {
        Ok(membership) => {
            let effective = membership.effective();
            StoredMembership::new(*effective.log_id(), effective.membership().clone())
        }
        Err(error) => {
            tracing::error!(%partition, %error, "the log of a failed partition can't be read");
            let applied = state_machine.applied_state().await;
            applied.map(|(_, membership)| membership).unwrap_or_default()
        }
    };
    GroupStatus {
        term: state.last.term,
        last_entry: state.last,
        committed: state.committed,
        ..GroupStatus::with_membership(&membership)
    }
}
