//! Runs all Raft groups of a node, on the consensus thread.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use openraft::ServerState;
use stead_model::{NodeId, PartitionCount, PartitionId, Term};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, MissedTickBehavior},
};

use crate::{
    ConsensusError, GroupStatus, MembershipError, Proposal, ProposalError, QuorumRecoveryError,
    group_check::check_group,
    heartbeat::send_heartbeats,
    leadership_transfer,
    log_purge::{PURGE_INTERVAL, purge_logs},
    log_retention::LogRetentionLimits,
    membership,
    messages::{self, Message, Response},
    node_context::NodeContext,
    planted_bug::PlantedBug,
    quorum_recovery::force_single_voter,
    read_index::read_index,
    replica::Replica,
    replica_start::start_replicas,
    request_handler::handle_request,
    schedule::Schedule,
    suspended_purge::SuspendedPurge,
    task::{Respond, Task},
};

const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How often delayed proposals are retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// All Raft groups that have a replica on this node.
pub(crate) struct RaftGroups {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) count: PartitionCount,
    pub(crate) planted_bug: Option<PlantedBug>,
    /// Empty while the groups are suspended.
    pub(crate) replicas: BTreeMap<PartitionId, Arc<Replica>>,
    /// The partitions whose replica was not started because its storage has failed, with their
    /// status from the journal.
    pub(crate) not_started: BTreeMap<PartitionId, GroupStatus>,
    pub(crate) log_retention: LogRetentionLimits,
}

impl RaftGroups {
    /// Runs until `stop` is signalled, then stops all groups.
    pub(crate) async fn run(
        mut self,
        mut tasks: mpsc::UnboundedReceiver<Task>,
        mut stop: oneshot::Receiver<()>,
    ) {
        let mut schedule = Schedule::new(self.replicas.keys().copied());
        let mut purge = tokio::time::interval(PURGE_INTERVAL);
        purge.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // Bounded, because each engine has few batches in flight.
        let mut delayed = VecDeque::new();
        let mut retry = tokio::time::interval(RETRY_INTERVAL);
        retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut suspended_purge = SuspendedPurge::default();
        loop {
            tokio::select! {
                Some(task) = tasks.recv() => {
                    self.run_task(task, &mut schedule, &mut delayed).await;
                }
                _ = retry.tick(), if !delayed.is_empty() => {
                    self.submit_delayed(&mut delayed).await;
                }
                () = schedule.next_check(), if self.context.transport.is_some() => {
                    self.check_groups(&mut schedule).await;
                }
                _ = purge.tick() => match self.context.is_suspended() {
                    true => suspended_purge.purge(&self.context, self.count, self.log_retention),
                    false => purge_logs(&self.replicas, self.log_retention).await,
                },
                _ = &mut stop => break,
            }
        }
        for replica in self.replicas.values() {
            // Fails if the group has stopped already.
            let _ = tokio::time::timeout(STOP_TIMEOUT, replica.raft.shutdown()).await;
        }
    }

    /// Stops all groups. Afterwards none of them writes to the journal.
    async fn suspend(&mut self) {
        for replica in std::mem::take(&mut self.replicas).into_values() {
            let _installation = replica.snapshot_receiver.block_installation().await;
            // Fails if the group has stopped already.
            let _ = replica.raft.shutdown().await;
            replica.release_proposals().await;
        }
        self.not_started.clear();
        self.context.is_suspended.store(true, Ordering::Release);
    }

    async fn resume(&mut self, schedule: &mut Schedule) -> Result<(), ConsensusError> {
        if self.context.is_suspended() {
            (self.replicas, self.not_started) =
                start_replicas(&self.context, self.count, self.planted_bug).await?;
            *schedule = Schedule::new(self.replicas.keys().copied());
            self.context.is_suspended.store(false, Ordering::Release);
        }
        Ok(())
    }

    async fn check_groups(&self, schedule: &mut Schedule) {
        let now = Instant::now();
        self.context.disk_stall.check(self.context.journal.pending_write(), now);
        let mut check_soon = false;
        for (partition, timers) in &mut schedule.timers {
            if let Some(replica) = self.replicas.get(partition) {
                check_soon |= check_group(replica, timers, now).await;
            }
        }
        if schedule.take_heartbeat() {
            send_heartbeats(&self.context, &self.replicas);
        }
        if !check_soon {
            schedule.skip_until_heartbeat();
        }
    }

    /// Submits a proposal to its group.
    async fn propose(&self, proposal: Proposal) {
        match self.replicas.get(&proposal.partition) {
            Some(replica) => replica.propose(proposal).await,
            None => (proposal.done)(Err(ProposalError::NotLeader { leader: None })),
        }
    }

    /// Submits delayed proposals until the log has no more capacity.
    async fn submit_delayed(&self, delayed: &mut VecDeque<Proposal>) {
        while self.context.journal.has_write_capacity()
            && let Some(proposal) = delayed.pop_front()
        {
            self.propose(proposal).await;
            // Lets the group append the entry, so that it counts.
            tokio::task::yield_now().await;
        }
    }

    /// Runs a task. Proposals are delayed while too much waits for the log's disk: followers may
    /// commit entries faster than this node can write them.
    async fn run_task(
        &mut self,
        task: Task,
        schedule: &mut Schedule,
        delayed: &mut VecDeque<Proposal>,
    ) {
        match task {
            Task::Propose(proposal) => {
                if delayed.is_empty() && self.context.journal.has_write_capacity() {
                    self.propose(proposal).await;
                } else {
                    delayed.push_back(proposal);
                }
            }
            Task::ReleaseProposals(partition) => {
                if let Some(replica) = self.replicas.get(&partition) {
                    replica.release_proposals().await;
                }
            }
            Task::HandleMessage(from, message, respond) => {
                self.handle_message(from, &message, respond);
            }
            Task::RecordCheckpoint(partition, through) => {
                if let Some(replica) = self.replicas.get(&partition) {
                    replica.log_retention().record_checkpoint(through);
                    // openraft purges the log only behind a snapshot. The store is the snapshot.
                    let _ = replica.raft.trigger().snapshot().await;
                }
            }
            Task::SetLiveness { node, is_alive } => self.set_liveness(node, is_alive, schedule),
            Task::ReadIndex(partition, done) => self.confirm_read_index(partition, done),
            Task::CampaignNow(partition) => self.campaign_now(partition, schedule),
            Task::SendHeartbeat => {
                self.context.liveness.notify_leader_change();
                schedule.request_heartbeat();
            }
            Task::GiveUpLeadership(partition) => {
                self.context.health.record_unservable(partition);
                schedule.check_now();
            }
            Task::TransferLeadership { partition, to } => self.transfer_leadership(partition, to),
            Task::Bootstrap(partition, members, respond) => {
                let _ = respond.send(self.bootstrap(partition, members).await);
            }
            Task::ChangeMembership(partition, change, respond) => {
                let Some(replica) = self.replicas.get(&partition).cloned() else {
                    return drop(respond.send(Err(MembershipError::NoReplica(partition))));
                };
                tokio::spawn(async move {
                    let changed = membership::change(&replica, change).await;
                    let _ = respond.send(changed);
                });
            }
            Task::ForceSingleVoter { partition, lost, above, respond } => {
                let Some(replica) = self.replicas.get(&partition).cloned() else {
                    return drop(respond.send(Err(QuorumRecoveryError::NoReplica(partition))));
                };
                self.context.liveness.set(lost, false);
                tokio::spawn(async move {
                    let _ = respond.send(force_single_voter(&replica, lost, above).await);
                });
            }
            Task::Suspend(respond) => {
                self.suspend().await;
                let _ = respond.send(());
            }
            Task::Resume(respond) => {
                let _ = respond.send(self.resume(schedule).await);
            }
            Task::GetStatus(partition, respond) => {
                let _ = respond.send(self.status(partition));
            }
            Task::GetAllStatuses(respond) => {
                let all: BTreeSet<_> =
                    self.replicas.keys().chain(self.not_started.keys()).copied().collect();
                let statuses = all.into_iter().map(|partition| self.status(partition));
                let _ = respond.send(statuses.collect());
            }
        }
    }

    /// Handles a message from another node. Requests reach their replica in the order of these
    /// calls, because the runtime has one thread and starts tasks in order.
    fn handle_message(&self, from: NodeId, message: &[u8], respond: Respond) {
        let response = match messages::decode(message) {
            Ok(Message::ToReplica(partition, request)) => {
                let partition = PartitionId(partition);
                if let Some(replica) = self.running_replica(partition) {
                    tokio::spawn(async move {
                        let response = handle_request(&replica, from, request).await;
                        let response =
                            response.unwrap_or_else(|error| Response::Failed(error.to_string()));
                        respond(messages::encode(&response));
                    });
                    return;
                }
                Response::Failed(format!(
                    "this node has no running replica of partition {partition}"
                ))
            }
            Ok(Message::Heartbeat(leads)) => {
                let leads = leads.into_iter().map(|(p, term)| (PartitionId(p), Term(term)));
                self.context.liveness.record_heartbeat(from, leads.collect(), Instant::now());
                Response::HeartbeatReceived
            }
            Err(error) => {
                tracing::warn!(from = %from.short(), %error, "rejected a message");
                Response::Failed(error.to_string())
            }
        };
        respond(messages::encode(&response));
    }

    fn running_replica(&self, partition: PartitionId) -> Option<Arc<Replica>> {
        let replica = self.replicas.get(&partition)?;
        self.context.health.is_running(partition).then(|| Arc::clone(replica))
    }

    fn set_liveness(&self, node: NodeId, is_alive: bool, schedule: &mut Schedule) {
        // Liveness is reported repeatedly. Only a change has consequences.
        if !self.context.liveness.set(node, is_alive) {
            return;
        }
        tracing::info!(node = %node.short(), is_alive, "a node's liveness has changed");
        self.replicas.values().for_each(|replica| replica.clients.unhealthy.set(node, false));
        if is_alive {
            // The node may have missed the last commit index.
            schedule.timers.values_mut().for_each(|timers| timers.commit_broadcast.restart());
        }
        schedule.check_now();
    }

    fn confirm_read_index(&self, partition: PartitionId, done: Box<dyn FnOnce(bool) + Send>) {
        match self.replicas.get(&partition).cloned() {
            Some(replica) if PlantedBug::ReadIndexWithoutQuorum.is_in(replica.planted_bug) => {
                done(true);
            }
            Some(replica) => drop(tokio::spawn(async move {
                done(read_index(&replica).await.is_some());
            })),
            None => done(false),
        }
    }

    fn campaign_now(&self, partition: PartitionId, schedule: &mut Schedule) {
        let Some(replica) = self.replicas.get(&partition) else { return };
        let Some(timers) = schedule.timers.get_mut(&partition) else { return };
        // A candidate would only start over.
        if replica.state().role != ServerState::Candidate {
            timers.election.expire(Instant::now());
            schedule.check_now();
        }
    }

    fn transfer_leadership(&self, partition: PartitionId, to: NodeId) {
        let Some(replica) = self.replicas.get(&partition).cloned() else { return };
        tokio::spawn(async move {
            if leadership_transfer::transfer(&replica, to).await {
                let _ = replica.context.tasks.send(Task::ReleaseProposals(partition));
            }
        });
    }

    async fn bootstrap(
        &self,
        partition: PartitionId,
        members: BTreeSet<NodeId>,
    ) -> Result<(), MembershipError> {
        let replica = self.replicas.get(&partition).ok_or(MembershipError::NoReplica(partition))?;
        replica
            .raft
            .initialize(members)
            .await
            .map_err(|error| MembershipError::Rejected { partition, reason: error.to_string() })
    }

    fn status(&self, partition: PartitionId) -> GroupStatus {
        if let Some(replica) = self.replicas.get(&partition) {
            let status = replica.status();
            return match self.context.health.is_running(partition) {
                true => status,
                false => GroupStatus { leader: None, match_index: BTreeMap::new(), ..status },
            };
        }
        self.not_started.get(&partition).cloned().unwrap_or_default()
    }
}
