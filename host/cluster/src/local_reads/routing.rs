//! Chooses who answers a local read: this node, then other replicas in its region, and at last the leader.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use stead_api::{CallError, Freshness, LocalReply};
use stead_model::{NodeId, PartitionId, Query};
use stead_node::ActorGuests;
use tokio::time::Instant;

use super::{
    refresher,
    replica::{LocalReplicas, ReplicaAnswer},
};
use crate::{
    membership::liveness::LivenessTable,
    requests::local_query::LocalQuery,
    rpc::client::{RpcClient, RpcError},
};

/// How long another node may take to answer, besides its wait for the caller's write.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// The most other nodes that one read asks.
const PEERS_MAX: usize = 32;
/// The most replicas that may fail one read before the leader is asked.
const REPLICAS_MAX: usize = 3;
/// How long the leader's list of members is taken as complete.
const MEMBERS_LIFETIME: Duration = Duration::from_secs(5);

/// Routes the local reads of this node's callers.
pub(crate) struct LocalReads<G: ActorGuests> {
    replicas: Arc<LocalReplicas<G>>,
    liveness: LivenessTable,
    rpc: RpcClient,
    /// Counts the reads that go to other nodes, to spread them.
    forwarded: AtomicUsize,
    /// The other node that has last answered for each partition. A region that is cut off can't ask for the members.
    last_servers: Mutex<BTreeMap<PartitionId, NodeId>>,
}

impl<G: ActorGuests> LocalReads<G> {
    pub fn new(replicas: Arc<LocalReplicas<G>>, liveness: LivenessTable, rpc: RpcClient) -> Self {
        let (forwarded, last_servers) = Default::default();
        Self { replicas, liveness, rpc, forwarded, last_servers }
    }

    /// Keeps the staleness of the replicas known, for as long as the node runs.
    pub async fn run(self: Arc<Self>) {
        refresher::run(&self.replicas, &self.rpc).await;
    }

    /// Answers a query in this region, or else with `linearizable`.
    pub async fn query<F: Future<Output = Result<Vec<u8>, CallError>>>(
        &self,
        query: Query,
        freshness: Freshness,
        deadline: Instant,
        linearizable: impl FnOnce(Query) -> F,
    ) -> Result<LocalReply, CallError> {
        // A single node needs no read index, so a second copy of the entity would gain nothing.
        let is_alone =
            self.replicas.consensus().is_single_node() && !self.replicas.gate.is_following();
        let tries_replicas = !is_alone && freshness.staleness_max != Some(Duration::ZERO);
        if tries_replicas && let Some(reply) = self.ask_region(&query, freshness, deadline).await? {
            return Ok(reply);
        }
        // Boxed, so that reads without a leader don't reserve memory for it.
        let result = match Box::pin(linearizable(query)).await {
            Ok(reply) => Ok(reply),
            Err(CallError::Rejected(rejection)) => Err(rejection),
            Err(CallError::Unavailable { reason, retry_after_ms }) if tries_replicas => {
                let reason = format!(
                    "no replica in this region has a state that is fresh enough, and the leader can't answer: {reason}"
                );
                return Err(CallError::Unavailable { reason, retry_after_ms });
            }
            Err(error) => return Err(error),
        };
        Ok(LocalReply { result, staleness: Some(Duration::ZERO) })
    }

    /// `None` if no replica in this region can answer.
    async fn ask_region(
        &self,
        query: &Query,
        freshness: Freshness,
        deadline: Instant,
    ) -> Result<Option<LocalReply>, CallError> {
        let partition = self.replicas.entities.groups.count.partition_of(&query.address);
        let own_answer = self.replicas.answer(query, freshness, true, deadline).await;
        let mut failed_replicas = match own_answer.or_else(passed_over)? {
            ReplicaAnswer::Reply(reply) => return Ok(Some(reply)),
            ReplicaAnswer::TooStale => 1,
            ReplicaAnswer::NoReplica => {
                // The read indexes name the members.
                self.replicas.reads(partition).add_read(None);
                0
            }
        };
        let mut crashed = Vec::new();
        for peer in self.peers(partition) {
            let now = Instant::now();
            if failed_replicas >= REPLICAS_MAX || now >= deadline {
                break;
            }
            let request = LocalQuery::new(query.clone(), freshness, failed_replicas == 0);
            let timeout = PEER_TIMEOUT + self.replicas.wait_max();
            let answer = match self.rpc.call(peer, request, deadline.min(now + timeout)).await {
                Ok(answer) => answer.or_else(passed_over)?,
                Err(RpcError::NotExecuted(_)) => ReplicaAnswer::NoReplica,
                Err(RpcError::OutcomeUnknown { has_crashed, .. }) => {
                    crashed.extend(has_crashed.then_some(peer));
                    ReplicaAnswer::TooStale
                }
            };
            match answer {
                ReplicaAnswer::Reply(reply) => {
                    self.last_servers.lock().insert(partition, peer);
                    return Ok(Some(reply));
                }
                // The query may be the cause, and must not stop every node.
                _ if crashed.len() > 1 => return Err(CallError::LeadersCrashed(crashed)),
                ReplicaAnswer::TooStale => failed_replicas += 1,
                ReplicaAnswer::NoReplica => {}
            }
        }
        Ok(None)
    }

    /// The other nodes of this region to ask, in order. Nodes without a region count as one region.
    fn peers(&self, partition: PartitionId) -> Vec<NodeId> {
        let region = self.liveness.own_region();
        let peers = self.liveness.alive_peers().into_iter();
        let peers = peers.filter(|peer| self.liveness.region_of(*peer) == region);
        let last_server = self.last_servers.lock().get(&partition).copied();
        let indexes = self.replicas.reads(partition).indexes.lock();
        let members = indexes.members();
        let is_complete = members.is_some_and(|(at, _)| at.elapsed() < MEMBERS_LIFETIME);
        let (mut likely, mut others): (Vec<_>, Vec<_>) = peers.partition(|peer| {
            members.is_some_and(|(_, members)| members.contains(peer))
                || (!is_complete && last_server == Some(*peer))
        });
        drop(indexes);
        let turn = self.forwarded.fetch_add(1, Ordering::Relaxed);
        for nodes in [&mut likely, &mut others] {
            let first = turn.checked_rem(nodes.len()).unwrap_or(0);
            nodes.rotate_left(first);
        }
        if !is_complete {
            likely.append(&mut others);
        }
        likely.truncate(PEERS_MAX);
        likely
    }
}

/// Passes over a replica whose error another node may not have. Faults of the entity's code and back-pressure go to
/// the caller: they must not spread to the leader.
fn passed_over(error: CallError) -> Result<ReplicaAnswer, CallError> {
    match error {
        CallError::UnknownType(_)
        | CallError::UnknownOperation { .. }
        | CallError::Unavailable { .. }
        | CallError::DiskFull { .. }
        | CallError::DeadlinePassed
        | CallError::ReplayFailed { .. }
        | CallError::NotPrimary { .. } => Ok(ReplicaAnswer::TooStale),
        CallError::Rejected(_)
        | CallError::KeyReused(_)
        | CallError::TooManyProducers(_)
        | CallError::MailboxFull { .. }
        | CallError::CircuitOpen { .. }
        | CallError::OutcomeUnknown { .. }
        | CallError::Guest { .. }
        | CallError::LeadersCrashed(_)
        | CallError::EngineCrashed => Err(error),
    }
}
