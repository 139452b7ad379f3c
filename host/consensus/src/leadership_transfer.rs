//! Transfers a group's leadership to another replica.
//!
//! The leader waits until the target has nearly the whole log. Then it holds back new proposals,
//! and sends `TimeoutNow` as soon as the target has the rest. The voters grant their votes although
//! the leader is alive. If the target doesn't win, the leader continues after a timeout.
//! (openraft's own transfer has no timeout.)

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use stead_model::{EntryId, NodeId};
use tokio::time::Instant;

use crate::{
    election::start_election,
    messages::{Request, Response, TransferElection},
    raft::ids::entry_id,
    raft_transport::RaftChannel,
    replica::Replica,
    replica_state::ReplicaState,
    task::Task,
};

/// How long the leader waits for the target to catch up, before it holds proposals.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(1_200);
/// How many entries the target may lack when the leader begins to hold proposals.
const LAG_MAX: u64 = 64;
const HOLD_TIMEOUT: Duration = Duration::from_millis(500);
const TIMEOUT_NOW_TIMEOUT: Duration = Duration::from_millis(400);
/// How long the target's election may take before `TimeoutNow` is sent again.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(120);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Transfers a group's leadership, if this node leads it. Returns whether proposals may have been
/// held. Then the caller [releases](Replica::release_proposals) them.
pub(crate) async fn transfer(replica: &Replica, to: NodeId) -> bool {
    let state = replica.state();
    let can_transfer = state.is_leader()
        && state.voted_for != to
        && state.is_voter(to)
        && !replica.clients.unhealthy.contains(to);
    if !can_transfer {
        return false;
    }
    let round_trip = replica.context.round_trip();
    let deadline = Instant::now() + round_trip.extend(CATCH_UP_TIMEOUT, 4);
    // Under load, the entries of a whole round trip are always on their way.
    let lag_max = u128::from(LAG_MAX) + round_trip.0.as_millis() / 2;
    while lag(replica, to).is_none_or(|lag| u128::from(lag) > lag_max) {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if !replica.held_proposals.start() {
        return false;
    }
    let timeout = round_trip.extend(HOLD_TIMEOUT, 4);
    let _ = tokio::time::timeout(timeout, request_election(replica, &state, to)).await;
    true
}

/// Gives up a group's leadership, because this node can't serve the partition. The best follower
/// becomes the leader. If that fails, the followers elect one, because heartbeats omit the group.
pub(crate) async fn give_up(replica: &Replica) {
    let (partition, liveness) = (replica.partition(), &replica.context.liveness);
    let state = replica.state();
    let followers = state.membership.voter_ids().filter(|voter| *voter != state.node);
    let best = followers
        .filter(|voter| !liveness.is_unreachable(*voter))
        .min_by_key(|voter| lag(replica, *voter).unwrap_or(u64::MAX));
    let Some(to) = best else { return };
    tracing::warn!(%partition, to = %to.short(), "giving up a leadership");
    if transfer(replica, to).await {
        let _ = replica.context.tasks.send(Task::ReleaseProposals(partition));
    }
}

/// How many entries of the leader's log a replica lacks, as far as the leader knows.
fn lag(replica: &Replica, node: NodeId) -> Option<u64> {
    let last = replica.log.state().last;
    let matched = {
        let metrics = replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.replication.as_ref()?.get(&node).copied()??
    };
    Some(last.index.get().saturating_sub(entry_id(&matched).index.get()))
}

/// Sends `TimeoutNow` again and again, until this node no longer leads or the target refuses.
async fn request_election(replica: &Replica, state: &ReplicaState, to: NodeId) {
    let still_leads = || {
        let now = replica.state();
        now.is_leader() && now.term == state.term
    };
    let round_trip = replica.context.round_trip();
    let timeout = round_trip.extend(TIMEOUT_NOW_TIMEOUT, 2);
    while still_leads() {
        // Read from openraft, whose log includes proposals that the journal doesn't have yet. The
        // target checks whether it has all of the log, because the leader's match index is not
        // updated while the group is idle.
        let last = replica.raft.with_raft_state(|state| state.log_ids.last().cloned()).await;
        let Ok(last) = last else { return };
        let last = last.as_ref().map_or_else(EntryId::default, entry_id);
        let request = Request::TimeoutNow { term: state.term.get(), last: last.into() };
        let client = replica.clients.to(to);
        match client.call(RaftChannel::Control, request, timeout).await {
            Ok(Response::TransferElection(TransferElection::Refused)) => return,
            Ok(Response::TransferElection(TransferElection::Started)) => {
                let deadline = Instant::now() + round_trip.extend(ELECTION_TIMEOUT, 1);
                while still_leads() && Instant::now() < deadline {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            }
            response => {
                tracing::debug!(?response, "the transfer's target did not start an election");
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

/// Handles `TimeoutNow` from the leader of a term, whose log ends at `last`.
pub(crate) async fn handle_timeout_now(
    replica: &Replica,
    from: NodeId,
    term: u64,
    last: EntryId,
) -> TransferElection {
    // The last entries travel on another connection. A short wait for them saves a round trip.
    let round_trip = replica.context.round_trip();
    let deadline = Instant::now() + round_trip.0 / 4;
    while replica.log.state().last < last && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if !replica.context.may_campaign(replica.partition()) {
        return TransferElection::Refused;
    }
    let state = replica.state();
    let is_from_leader = state.is_elected && state.voted_for == from && state.term.get() == term;
    let can_win = replica.log.state().last == last && state.is_voter(state.node);
    if !is_from_leader || !can_win {
        return TransferElection::NotReady;
    }
    replica.clients.mark_transfer_election(TIMEOUT_NOW_TIMEOUT);
    match start_election(replica).await {
        true => TransferElection::Started,
        false => TransferElection::NotReady,
    }
}
