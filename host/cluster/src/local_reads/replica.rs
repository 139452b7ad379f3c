//! Answers local reads from this node's replicas, if they are fresh enough.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use stead_api::{CallError, Freshness, LocalReply};
use stead_consensus::Consensus;
use stead_model::{EntryId, LogIndex, PartitionId, Query};
use stead_node::ActorGuests;
use tokio::{sync::Notify, time::Instant};

use super::{
    demand::Demand,
    read_indexes::{ConfirmedCommit, ReadIndexes},
};
use crate::{entity_server::EntityServer, planted_bug::PlantedBug, standby::Gate};

/// How long a read waits for a caller's write that the replica may only have to apply.
const APPLY_WAIT: Duration = Duration::from_millis(10);
/// How long a read on a standby waits for the next cuts, and for the store.
const STANDBY_WAIT: Duration = Duration::from_secs(1);

/// What a node says to a local read.
#[derive(Debug)]
pub enum ReplicaAnswer {
    Reply(LocalReply),
    /// The node has no working replica of the partition.
    NoReplica,
    /// The replica doesn't meet the caller's requirements.
    TooStale,
}

/// The local reads of one partition on this node.
#[derive(Default)]
pub(super) struct PartitionReads {
    pub demand: Mutex<Demand>,
    /// Notified when the demand needs a read index sooner than planned.
    pub demand_grew: Notify,
    pub indexes: Mutex<ReadIndexes>,
}

impl PartitionReads {
    pub fn add_read(&self, staleness_max: Option<Duration>) {
        if self.demand.lock().add_read(staleness_max, Instant::now()) {
            self.demand_grew.notify_one();
        }
    }
}

/// The replicas of this node, as local reads use them.
pub(crate) struct LocalReplicas<G: ActorGuests> {
    pub entities: Arc<EntityServer<G>>,
    pub(super) gate: Gate,
    partitions: Vec<PartitionReads>,
    planted_bug: Option<PlantedBug>,
}

impl<G: ActorGuests> LocalReplicas<G> {
    pub fn new(
        entities: Arc<EntityServer<G>>,
        gate: Gate,
        planted_bug: Option<PlantedBug>,
    ) -> Self {
        let partitions = entities.groups.count.all().map(|_| PartitionReads::default()).collect();
        Self { entities, gate, partitions, planted_bug }
    }

    /// Answers a query, unless the replica is too stale. With `may_wait`, a caller's write may take a
    /// [while](Self::wait_max) to arrive.
    pub async fn answer(
        &self,
        query: &Query,
        mut freshness: Freshness,
        may_wait: bool,
        deadline: Instant,
    ) -> Result<ReplicaAnswer, CallError> {
        let partition = self.entities.groups.count.partition_of(&query.address);
        let wait = if may_wait { self.wait_max() } else { APPLY_WAIT };
        let wait_until = deadline.min(Instant::now() + wait);
        let staleness = match self.staleness(partition, freshness.staleness_max, deadline).await {
            Ok(staleness) => staleness,
            Err(refusal) => return Ok(refusal),
        };
        if freshness.staleness_max.is_some_and(|max| staleness.is_none_or(|known| known > max)) {
            return Ok(ReplicaAnswer::TooStale);
        }
        if PlantedBug::MinSequenceIgnored.is_in(self.planted_bug) {
            freshness = Freshness::default();
        }
        let mut applied = self.consensus().applied(partition);
        loop {
            applied.mark_unchanged();
            let partitions = &self.entities.partitions;
            let result = match partitions.local_query(query.clone(), freshness, deadline).await {
                Ok(Some(reply)) => Ok(reply),
                Err(CallError::Rejected(rejection)) => Err(rejection),
                Err(error) => return Err(error),
                Ok(None) if Instant::now() >= wait_until => return Ok(ReplicaAnswer::TooStale),
                Ok(None) => {
                    self.consensus().journal().log(partition).apply_next();
                    match tokio::time::timeout_at(wait_until, applied.changed()).await {
                        Ok(Ok(())) => continue,
                        Ok(Err(_)) | Err(_) => return Ok(ReplicaAnswer::TooStale),
                    }
                }
            };
            return Ok(ReplicaAnswer::Reply(LocalReply { result, staleness }));
        }
    }

    /// The read index for another replica, if this node leads the partition.
    pub async fn confirm_commit(&self, partition: PartitionId) -> Option<ConfirmedCommit> {
        let (groups, consensus) = (&self.entities.groups, self.consensus());
        if partition.get() >= groups.count.get() {
            return None;
        }
        let leading_term = || *consensus.leading_term(partition).borrow();
        // A leader serves only after it has committed an entry of its own term.
        let term = leading_term()?;
        let index = consensus.journal().log(partition).state().committed;
        if !PlantedBug::UnconfirmedLeaderIsTrusted.is_in(self.planted_bug) {
            groups.confirm_leadership(partition).await.ok()?;
        }
        // Otherwise another cluster may acknowledge commands.
        self.gate.check().ok()?;
        (leading_term() == Some(term)).then(|| ConfirmedCommit {
            entry: EntryId { term, index },
            members: consensus.applied_members(partition),
        })
    }

    /// How long a read waits for a caller's write. In a cluster, asking the leader takes about as long.
    pub(super) fn wait_max(&self) -> Duration {
        let base = if self.gate.is_following() { STANDBY_WAIT } else { APPLY_WAIT };
        self.consensus().round_trip().extend(base, 1)
    }

    pub(super) fn consensus(&self) -> &Consensus {
        &self.entities.groups.consensus
    }

    pub(super) fn reads(&self, partition: PartitionId) -> &PartitionReads {
        self.partitions.get(usize::from(partition.get())).expect("a partition of entities")
    }

    /// The staleness of the store, if it is known. The store only gets fresher afterwards.
    async fn staleness(
        &self,
        partition: PartitionId,
        staleness_max: Option<Duration>,
        deadline: Instant,
    ) -> Result<Option<Duration>, ReplicaAnswer> {
        let (consensus, reads) = (self.consensus(), self.reads(partition));
        if consensus.journal().failure(partition).is_some() {
            return Err(ReplicaAnswer::NoReplica);
        }
        if self.gate.is_following() {
            let position = self.gate.followed(partition).ok_or(ReplicaAnswer::NoReplica)?;
            self.apply_cut(partition, position.committed, deadline).await?;
            return Ok(position.age.map(whole_milliseconds));
        }
        // A fenced cluster may have events that the primary never had.
        // A new replica is listed in its own store only when it has the partition's earlier entries.
        let node = consensus.node_id();
        if matches!(self.gate.check(), Err(CallError::NotPrimary { .. }))
            || !consensus.applied_members(partition).contains(&node)
            || consensus.stopped_replicas().contains_key(&partition)
        {
            return Err(ReplicaAnswer::NoReplica);
        }
        reads.add_read(staleness_max);
        let applied = consensus.journal().log(partition).applied();
        let mut indexes = reads.indexes.lock();
        if indexes.is_removed(node, applied) {
            return Err(ReplicaAnswer::NoReplica);
        }
        Ok(indexes.complete_before(applied).map(|time| whole_milliseconds(time.elapsed())))
    }

    /// Waits until the store of a standby shows a cut that its log has.
    async fn apply_cut(
        &self,
        partition: PartitionId,
        through: LogIndex,
        deadline: Instant,
    ) -> Result<(), ReplicaAnswer> {
        let mut applied = self.consensus().applied(partition);
        if self.consensus().journal().log(partition).applied().index >= through {
            return Ok(());
        }
        self.consensus().journal().apply_without_delay(partition, through);
        let deadline = deadline.min(Instant::now() + STANDBY_WAIT);
        let is_applied = applied.wait_for(|applied| *applied >= through);
        match tokio::time::timeout_at(deadline, is_applied).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(ReplicaAnswer::TooStale),
        }
    }
}

/// Rounds up, to at least a millisecond. Zero is reserved for linearizable reads.
fn whole_milliseconds(staleness: Duration) -> Duration {
    Duration::from_millis(u64::try_from(staleness.as_millis() + 1).unwrap_or(u64::MAX))
}
