//! Forwards events of consensus and the journal to the partitions that they concern.

use stead_consensus::ConsensusEvents;
use stead_model::{LogIndex, NodeId, PartitionId, Term};

use crate::{
    partition_actor::{ActorGuests, PartitionActor},
    partition_notifier::PartitionNotifier,
};

/// Forwards events to the partitions.
pub type PartitionEvents<G> = PartitionNotifier<PartitionActor<G>>;

impl<G: ActorGuests> ConsensusEvents for PartitionEvents<G> {
    fn became_leader(&self, partition: PartitionId, term: Term) {
        self.notify(partition, |partition| partition.set_leader_term(Some(term)));
    }

    fn became_follower(&self, partition: PartitionId, _leader: Option<NodeId>) {
        self.notify(partition, |partition| partition.set_leader_term(None));
    }

    fn applied(&self, partition: PartitionId, through: LogIndex) {
        self.notify(partition, |partition| partition.set_applied(through));
    }
}
