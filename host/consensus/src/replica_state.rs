//! A replica's view of its group: role, term, vote and membership.

use std::{collections::BTreeSet, sync::Arc};

use openraft::{ServerState, async_runtime::WatchReceiver};
use parking_lot::Mutex;
use stead_model::{NodeId, PartitionId, Term};
use tokio::time::Instant;

use crate::{
    liveness::Liveness,
    raft::{
        RaftGroup,
        ids::{LogId, Membership, StoredMembership},
    },
    unhealthy_replicas::UnhealthyReplicas,
};

/// A replica's view of its group at one moment.
pub(crate) struct ReplicaState {
    pub(crate) partition: PartitionId,
    /// The replica's node.
    pub(crate) node: NodeId,
    pub(crate) role: ServerState,
    pub(crate) term: Term,
    /// The node for which this replica has voted in this term, or the term's leader.
    pub(crate) voted_for: NodeId,
    /// Whether `voted_for` has won the election.
    pub(crate) is_elected: bool,
    pub(crate) membership: Arc<Membership>,
}

/// Caches a group's membership. It is read many times per second, and seldom changes.
#[derive(Default)]
pub(crate) struct MembershipCache(Mutex<Option<(Option<LogId>, Arc<Membership>)>>);

impl MembershipCache {
    fn get(&self, stored: &StoredMembership) -> Arc<Membership> {
        let mut cached = self.0.lock();
        match &*cached {
            Some((log_id, membership)) if log_id == stored.log_id() => Arc::clone(membership),
            _ => {
                let membership = Arc::new(stored.membership().clone());
                *cached = Some((*stored.log_id(), Arc::clone(&membership)));
                membership
            }
        }
    }
}

impl ReplicaState {
    pub(crate) fn read(
        partition: PartitionId,
        node: NodeId,
        raft: &RaftGroup,
        cache: &MembershipCache,
    ) -> Self {
        let metrics = raft.server_metrics();
        // openraft waits for the end of this borrow.
        let metrics = metrics.borrow_watched();
        Self {
            partition,
            node,
            role: metrics.state,
            term: Term(metrics.vote.leader_id.term),
            voted_for: metrics.vote.leader_id.voted_for,
            is_elected: metrics.vote.committed,
            membership: cache.get(&metrics.membership_config),
        }
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.role == ServerState::Leader
    }

    pub(crate) fn is_voter(&self, node: NodeId) -> bool {
        self.membership.voter_ids().any(|voter| voter == node)
    }

    /// Whether the leader can reach enough voters to commit entries.
    pub(crate) fn has_quorum(&self, liveness: &Liveness, unhealthy: &UnhealthyReplicas) -> bool {
        let responds = |voter: NodeId| {
            voter == self.node || !liveness.is_unreachable(voter) && !unhealthy.contains(voter)
        };
        let voters = self.membership.voter_ids();
        is_quorum(&self.membership, &voters.filter(|voter| responds(*voter)).collect())
    }

    /// Whether the group has no leader, as far as this node knows. Refreshes the suspicion of a
    /// leader whose heartbeats omit the group.
    pub(crate) fn is_leaderless(&self, liveness: &Liveness, now: Instant) -> bool {
        if self.is_leader() {
            return false;
        }
        // This replica led before, or no node has won the last election.
        if self.voted_for == self.node || !self.is_elected {
            return true;
        }
        liveness.is_leader_lost(self.voted_for, self.partition, self.term, now)
    }
}

/// Whether these nodes are a majority of every set of voters.
pub(crate) fn is_quorum(membership: &Membership, nodes: &BTreeSet<NodeId>) -> bool {
    let mut sets = membership.get_joint_config().iter();
    sets.all(|voters| voters.intersection(nodes).count() * 2 > voters.len())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn set(nodes: &[u128]) -> BTreeSet<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    /// The state of a node's replica that follows this leader.
    pub(crate) fn follower(
        partition: u16,
        node: u128,
        voters: &[u128],
        leader: u128,
    ) -> ReplicaState {
        ReplicaState {
            partition: PartitionId(partition),
            node: NodeId(node),
            role: ServerState::Follower,
            term: Term(3),
            voted_for: NodeId(leader),
            is_elected: true,
            membership: Arc::new(Membership::new_with_defaults(vec![set(voters)], [])),
        }
    }

    #[test]
    fn quorum_is_a_majority_of_every_voter_set() {
        let single = Membership::new_with_defaults(vec![set(&[1])], []);
        assert!(is_quorum(&single, &set(&[1])));
        let joint = Membership::new_with_defaults(vec![set(&[1, 2, 3]), set(&[3, 4, 5])], []);
        assert!(is_quorum(&joint, &set(&[1, 3, 4])));
        assert!(!is_quorum(&joint, &set(&[1, 2, 4])));
        assert!(!is_quorum(&joint, &set(&[3, 4, 5])));
    }

    #[test]
    fn quorum_is_lost_with_most_voters_unreachable_or_unhealthy() {
        let (liveness, unhealthy) = (Liveness::default(), UnhealthyReplicas::default());
        let state = follower(0, 1, &[1, 2, 3], 1);
        let has_quorum = || state.has_quorum(&liveness, &unhealthy);
        assert!(has_quorum(), "no node was reported unreachable");
        liveness.set(NodeId(2), false);
        assert!(has_quorum());
        liveness.set(NodeId(3), false);
        assert!(!has_quorum());
        liveness.set(NodeId(2), true);
        assert!(has_quorum());
        unhealthy.set(NodeId(2), true);
        assert!(!has_quorum(), "alive, but rejects appends");
        unhealthy.set(NodeId(2), false);
        assert!(has_quorum());
    }
}
