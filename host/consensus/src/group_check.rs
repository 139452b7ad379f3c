//! The periodic check of a group: elections, the commit broadcast and unfinished membership
//! changes.

use std::{sync::Arc, time::Duration};

use stead_journal::JournalError;
use tokio::time::Instant;

use crate::{
    MembershipChange,
    commit_broadcast::CommitBroadcast,
    election::campaign,
    election_timer::ElectionTimer,
    leadership_transfer,
    membership::{self, JointChangeTimer},
    planted_bug::PlantedBug,
    replica::Replica,
    replica_state::ReplicaState,
};

/// How often a leader that can't serve its partition tries to transfer the leadership. An attempt
/// ends earlier.
const GIVE_UP_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct GroupTimers {
    pub(crate) election: ElectionTimer,
    pub(crate) commit_broadcast: CommitBroadcast,
    joint_change: JointChangeTimer,
    /// When this node tries again to give up a leadership that it can't serve.
    next_give_up: Option<Instant>,
}

/// Checks a group, and does what is due. Returns whether the group must be checked again soon.
pub(crate) async fn check_group(
    replica: &Arc<Replica>,
    timers: &mut GroupTimers,
    now: Instant,
) -> bool {
    let (partition, context) = (replica.partition(), &replica.context);
    if !context.health.is_running(partition) {
        return false;
    }
    let keeps_running = PlantedBug::FailedReplicaKeepsRunning.is_in(replica.planted_bug);
    if let Some(error) = replica.log.failure().filter(|_| !keeps_running) {
        stop_replica(replica, &error);
        return false;
    }
    let state = replica.state();
    let round_trip = context.round_trip();
    let is_election_due = timers.election.is_due(&state, &context.liveness, round_trip, now);
    if !context.may_campaign(partition) {
        timers.election.reset();
    } else if is_election_due {
        let replica = Arc::clone(replica);
        tokio::spawn(async move { campaign(&replica, &state).await });
        return true;
    }
    if !state.is_leader() {
        context.health.set_quorum(partition, true);
        timers.joint_change.reset();
        timers.next_give_up = None;
        return timers.election.is_armed() || context.liveness.is_disputed(state.voted_for);
    }
    if !replica.may_lead() && timers.next_give_up.is_none_or(|next| next <= now) {
        timers.next_give_up = Some(now + round_trip.extend(GIVE_UP_INTERVAL, 8));
        let replica = Arc::clone(replica);
        tokio::spawn(async move { leadership_transfer::give_up(&replica).await });
    }
    let has_quorum = state.has_quorum(&context.liveness, &replica.clients.unhealthy);
    context.health.set_quorum(partition, has_quorum);
    if !has_quorum {
        // Only a successful append shows that a follower is healthy again.
        timers.commit_broadcast.restart();
    }
    let is_joint = state.membership.get_joint_config().len() > 1;
    if timers.joint_change.is_due(is_joint, round_trip, now) {
        complete_joint_change(replica, &state);
    }
    let committed = replica.log.state().committed;
    let check_soon =
        timers.commit_broadcast.is_advancing(committed) || timers.joint_change.is_armed();
    if timers.commit_broadcast.is_due(committed, now)
        && let Err(fatal) = replica.raft.trigger().heartbeat().await
    {
        context.health.record_fatal(partition, &fatal);
    }
    check_soon
}

/// Stops a replica whose storage has failed. Otherwise the replica could lead for as long as
/// nothing is read or written.
fn stop_replica(replica: &Arc<Replica>, error: &JournalError) {
    replica.context.health.record_stopped(replica.partition(), error.to_string());
    let replica = Arc::clone(replica);
    tokio::spawn(async move { drop(replica.raft.shutdown().await) });
}

fn complete_joint_change(replica: &Arc<Replica>, state: &ReplicaState) {
    let Some(voters) = state.membership.get_joint_config().last().cloned() else { return };
    let replica = Arc::clone(replica);
    tokio::spawn(async move {
        let (partition, change) = (replica.partition(), MembershipChange::SetVoters(voters));
        // Fails if another node completes the change at the same time.
        let result = membership::change(&replica, change).await;
        tracing::info!(%partition, ?result, "completed an unfinished membership change");
    });
}
