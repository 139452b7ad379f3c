//! This node's replica of one group.

use std::{collections::BTreeMap, sync::Arc};

use openraft::{
    Config, Raft, ServerState, async_runtime::WatchReceiver, errors::ClientWriteError,
    raft::ClientWriteResult,
};
use parking_lot::{Mutex, MutexGuard};
use stead_journal::PartitionLog;
use stead_model::{LogIndex, PartitionId, Term};
use tokio::time::Instant;

use crate::{
    ConsensusError, GroupStatus, Proposal, ProposalError,
    log_retention::LogRetention,
    node_context::NodeContext,
    planted_bug::PlantedBug,
    proposal::HeldProposals,
    raft::{
        RaftGroup,
        ids::{CommittedLeaderId, log_index},
        log_storage::LogStorage,
        responder::CallbackResponder,
        state_machine::StateMachine,
        stored_format,
        type_config::TypeConfig,
    },
    replica_client::ReplicaClients,
    replica_state::{MembershipCache, ReplicaState},
    snapshot::{donor::SnapshotDonor, receive::SnapshotReceiver},
};

/// This node's replica of one group.
pub(crate) struct Replica {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) raft: RaftGroup,
    pub(crate) log: PartitionLog,
    /// Clients of the group's other replicas.
    pub(crate) clients: ReplicaClients,
    pub(crate) snapshot_receiver: SnapshotReceiver,
    pub(crate) snapshot_donor: SnapshotDonor,
    pub(crate) held_proposals: HeldProposals,
    pub(crate) planted_bug: Option<PlantedBug>,
    log_retention: Mutex<LogRetention>,
    membership_cache: MembershipCache,
}

impl Replica {
    /// Starts a partition's Raft group on this node.
    pub(crate) async fn start(
        context: Arc<NodeContext>,
        config: Arc<Config>,
        log: PartitionLog,
        planted_bug: Option<PlantedBug>,
    ) -> Result<Self, ConsensusError> {
        let clients = ReplicaClients::new(log.clone(), Arc::clone(&context));
        let commit_changes =
            context.events.commit_changes(log.partition()).expect("a partition of this journal");
        let log_storage =
            LogStorage { log: log.clone(), commit_changes: commit_changes.clone(), planted_bug };
        let state_machine = StateMachine(log.clone());
        let raft = Raft::new(context.node, config, clients.clone(), log_storage, state_machine);
        let raft = raft.await.map_err(|error| ConsensusError::Group {
            partition: log.partition(),
            reason: error.to_string(),
        })?;
        let mut log_retention = LogRetention::default();
        log_retention.record_checkpoint(log.checkpointed().index);
        Ok(Self {
            context,
            snapshot_receiver: SnapshotReceiver::new(raft.clone(), log.clone(), planted_bug),
            raft,
            log,
            clients,
            snapshot_donor: SnapshotDonor::default(),
            held_proposals: HeldProposals::default(),
            planted_bug,
            log_retention: Mutex::new(log_retention),
            membership_cache: MembershipCache::default(),
        })
    }

    pub(crate) fn partition(&self) -> PartitionId {
        self.log.partition()
    }

    pub(crate) fn state(&self) -> ReplicaState {
        let (partition, node) = (self.partition(), self.context.node);
        ReplicaState::read(partition, node, &self.raft, &self.membership_cache)
    }

    /// The term of this replica's last vote. `None` if the stored vote is invalid.
    pub(crate) fn voted_term(&self) -> Option<Term> {
        match self.log.state().vote {
            Some(vote) => stored_format::decode_vote(&vote).map(|vote| Term(vote.leader_id.term)),
            None => Some(Term(0)),
        }
    }

    /// Whether this node can serve the partition as its leader. If not, it gives up the leadership.
    pub(crate) fn may_lead(&self) -> bool {
        PlantedBug::UnservableLeadershipKept.is_in(self.planted_bug)
            || self.context.may_lead(self.partition())
    }

    /// Whether this replica votes for others as if the group had no leader. That includes a leader
    /// that can't serve its partition.
    pub(crate) fn accepts_new_leader(&self, state: &ReplicaState, now: Instant) -> bool {
        match state.is_leader() {
            true => !self.may_lead(),
            false => state.is_leaderless(&self.context.liveness, now),
        }
    }

    pub(crate) fn log_retention(&self) -> MutexGuard<'_, LogRetention> {
        self.log_retention.lock()
    }

    pub(crate) fn status(&self) -> GroupStatus {
        let log = self.log.state();
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut match_index = BTreeMap::new();
        if metrics.state == ServerState::Leader {
            let healthy = metrics.replication.iter().flatten();
            let healthy = healthy.filter(|(node, _)| !self.clients.unhealthy.contains(**node));
            match_index.extend(healthy.map(|(node, matched)| {
                (*node, matched.as_ref().map_or(LogIndex(0), |id| log_index(id.index)))
            }));
        }
        GroupStatus {
            term: Term(metrics.vote.leader_id.term),
            leader: metrics.current_leader,
            last_entry: log.last,
            committed: log.committed,
            match_index,
            ..GroupStatus::with_membership(&metrics.membership_config)
        }
    }

    /// Proposes a batch, unless it is held during a leadership transfer.
    pub(crate) async fn propose(&self, proposal: Proposal) {
        if let Some(proposal) = self.held_proposals.hold(proposal) {
            self.submit(proposal).await;
        }
    }

    /// Ends a leadership transfer, and proposes the batches that were held.
    pub(crate) async fn release_proposals(&self) {
        for proposal in self.held_proposals.release() {
            self.submit(proposal).await;
        }
    }

    async fn submit(&self, proposal: Proposal) {
        let Proposal { mut term, batch, mut done, .. } = proposal;
        if PlantedBug::CommitsBeforeQuorum.is_in(self.planted_bug) {
            done(Ok(self.log.state().last.index.next()));
            done = Box::new(drop);
        }
        if PlantedBug::ProposalTermIgnored.is_in(self.planted_bug) {
            term = self.state().term;
        }
        let responder = CallbackResponder::new(move |result| done(proposal_result(result)));
        let leader = CommittedLeaderId::new(term.get());
        // If the group has stopped, openraft drops the responder, which calls back.
        let _ = self.raft.write(batch).with_leader(leader).responder(responder).await;
    }
}

fn proposal_result(
    result: Option<ClientWriteResult<TypeConfig>>,
) -> Result<LogIndex, ProposalError> {
    match result {
        Some(Ok(response)) => Ok(log_index(response.log_id.index)),
        Some(Err(ClientWriteError::ForwardToLeader(forward))) => {
            Err(ProposalError::NotLeader { leader: forward.leader_id })
        }
        Some(Err(_)) => Err(ProposalError::NotLeader { leader: None }),
        None => Err(ProposalError::Stopped("the replica was stopped or has failed".into())),
    }
}
