//! Starts a node's replicas from its journal.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use openraft::{StorageHelper, async_runtime::WatchReceiver, storage::RaftStateMachine};
use stead_journal::PartitionLog;
use stead_model::{PartitionCount, PartitionId};

use crate::{
    ConsensusError, GroupStatus, leadership,
    node_context::NodeContext,
    planted_bug::PlantedBug,
    raft::{
        config::config, ids::StoredMembership, log_storage::LogStorage, state_machine::StateMachine,
    },
    replica::Replica,
};

/// The running replicas, and the status of each partition whose storage has failed.
pub(crate) type StartedReplicas =
    (BTreeMap<PartitionId, Arc<Replica>>, BTreeMap<PartitionId, GroupStatus>);

/// Starts a Raft group for each partition whose storage works.
pub(crate) async fn start_replicas(
    context: &Arc<NodeContext>,
    count: PartitionCount,
    planted_bug: Option<PlantedBug>,
) -> Result<StartedReplicas, ConsensusError> {
    let config = Arc::new(config());
    let (mut replicas, mut not_started) = (BTreeMap::new(), BTreeMap::new());
    for partition in count.all_and_metadata() {
        let log = context.journal.log(partition);
        if context.journal.failure(partition).is_some() {
            not_started.insert(partition, status_from_journal(log).await);
            continue;
        }
        let (context, config) = (Arc::clone(context), Arc::clone(&config));
        let replica = Arc::new(Replica::start(context, config, log, planted_bug).await?);
        tokio::spawn(watch(Arc::clone(&replica)));
        replicas.insert(partition, replica);
    }
    if context.transport.is_none() {
        // Concurrently, so that the groups share fsyncs.
        let elections = replicas.values().map(|replica| elect_single_node(replica));
        futures::future::try_join_all(elections).await?;
    }
    Ok((replicas, not_started))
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

/// The status of a group that doesn't run. The membership is read from the log if possible,
/// because the store may lack the latest membership.
pub(crate) async fn status_from_journal(log: PartitionLog) -> GroupStatus {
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
