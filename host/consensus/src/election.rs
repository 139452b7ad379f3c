//! Elections with pre-vote.
//!
//! A replica first asks the voters whether they would vote for it. It starts an election only if a
//! quorum would. So a replica that can't win doesn't depose a leader by its higher term. A leadership
//! transfer needs no pre-votes: the leader has requested the election.

use std::time::Duration;

use stead_model::EntryId;
use tokio::time::Instant;

use crate::{
    messages::{Request, Response},
    quorum_request::quorum_agrees,
    replica::Replica,
    replica_state::ReplicaState,
};

const PRE_VOTE_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a voter delays the rejection of a pre-vote. The candidate may have learned of the
/// leader's death a moment earlier than the voter.
const REJECTION_DELAY: Duration = Duration::from_millis(40);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Asks for pre-votes, and starts an election if a quorum grants them.
pub(crate) async fn campaign(replica: &Replica, state: &ReplicaState) {
    let partition = replica.partition();
    tracing::debug!(%partition, "requesting pre-votes");
    let last = replica.log.state().last.into();
    let request = || Request::PreVote { last };
    let agrees = |response: &Response| matches!(response, Response::PreVote(true));
    // One round trip for the messages, one for a voter's delay, and one for jitter.
    let timeout = replica.context.round_trip().extend(PRE_VOTE_TIMEOUT, 3);
    if !quorum_agrees(replica, state, request, timeout, agrees).await {
        return;
    }
    // Another replica may have started or won an election meanwhile.
    let now = replica.state();
    let is_unchanged = (now.term, now.voted_for, now.is_elected)
        == (state.term, state.voted_for, state.is_elected);
    if is_unchanged {
        start_election(replica).await;
    }
}

/// Starts an election. Returns false if the group has stopped.
pub(crate) async fn start_election(replica: &Replica) -> bool {
    tracing::debug!(partition = %replica.partition(), "starting an election");
    replica.raft.trigger().elect(false).await.is_ok()
}

/// A voter's decision on a pre-vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PreVote {
    Granted,
    /// The group has no leader, but the candidate's log is behind this replica's.
    LogBehind,
    /// The group has a leader, as far as this node knows.
    HasLeader,
}

/// Decides on a pre-vote for a candidate whose log ends at `last`.
pub(crate) async fn decide_pre_vote(replica: &Replica, last: EntryId) -> PreVote {
    let deadline = Instant::now() + replica.context.round_trip().extend(REJECTION_DELAY, 1);
    loop {
        let now = Instant::now();
        let state = replica.state();
        let is_leaderless = replica.accepts_new_leader(&state, now);
        let is_up_to_date = last >= replica.log.state().last;
        match (is_leaderless, is_up_to_date) {
            (true, true) => return PreVote::Granted,
            (true, false) => return PreVote::LogBehind,
            (false, _) if state.is_leader() || now >= deadline => return PreVote::HasLeader,
            (false, _) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}
