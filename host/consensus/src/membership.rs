//! Changes of a group's membership.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use openraft::{ChangeMembers, impls::EmptyNode};
use stead_model::{NodeId, RoundTrip};
use tokio::time::Instant;

use crate::{
    MembershipChange, MembershipError, raft::ids::Membership, read_index::quorum_confirms_term,
    replica::Replica,
};

/// How long a joint membership change may be in progress before the leader completes it.
const JOINT_TIMEOUT: Duration = Duration::from_secs(1);

/// Changes a group's membership. The change is committed when this function returns.
pub(crate) async fn change(
    replica: &Replica,
    change: MembershipChange,
) -> Result<(), MembershipError> {
    let (partition, raft) = (replica.partition(), &replica.raft);
    let rejected = |reason| MembershipError::Rejected { partition, reason };
    if let MembershipChange::SetVoters(voters) = &change
        && !can_commit(replica, voters).await
    {
        return Err(rejected("too few of the present or of the new voters respond".into()));
    }
    let changed = match change {
        MembershipChange::AddLearner(node) => {
            raft.add_learner(node, EmptyNode {}, false).await.map(drop)
        }
        MembershipChange::SetVoters(voters) => {
            raft.change_membership(ChangeMembers::ReplaceAllVoters(voters), false).await.map(drop)
        }
        MembershipChange::RemoveLearner(node) => {
            let change = ChangeMembers::RemoveNodes(BTreeSet::from([node]));
            raft.change_membership(change, false).await.map(drop)
        }
    };
    changed.map_err(|error| rejected(error.to_string()))
}

/// Whether a majority of the present voters and of the new ones responds. A replica uses a new
/// membership before it is committed. If only a leader that was cut off had it in its log, and one of
/// the new voters was then lost, the remaining replicas could elect no leader.
async fn can_commit(replica: &Replica, voters: &BTreeSet<NodeId>) -> bool {
    let mut state = replica.state();
    let mut configs = state.membership.get_joint_config().clone();
    configs.push(voters.clone());
    state.membership = Arc::new(Membership::new_with_defaults(configs, []));
    quorum_confirms_term(replica, &state).await
}

/// Detects a joint membership change that nobody completes, because the node that began it no
/// longer leads or has given up.
#[derive(Debug, Default)]
pub(crate) struct JointChangeTimer(Option<Instant>);

impl JointChangeTimer {
    pub(crate) fn reset(&mut self) {
        self.0 = None;
    }

    /// Whether a joint change is in progress.
    pub(crate) fn is_armed(&self) -> bool {
        self.0.is_some()
    }

    /// Whether the leader must complete the joint change now.
    pub(crate) fn is_due(&mut self, is_joint: bool, round_trip: RoundTrip, now: Instant) -> bool {
        if !is_joint {
            self.reset();
            return false;
        }
        let due = now + round_trip.extend(JOINT_TIMEOUT, 4);
        if now < *self.0.get_or_insert(due) {
            return false;
        }
        self.0 = Some(due);
        true
    }
}
