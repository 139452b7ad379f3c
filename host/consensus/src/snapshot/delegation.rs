//! Lets a replica in the receiver's own region send a snapshot instead of the leader.
//!
//! The leader asks this *donor* again and again, until the receiver has installed the snapshot. Each
//! request also tells the donor that the snapshot is still wanted. If a donor fails, the leader tries the next
//! one, and finally sends its own snapshot.

use std::time::Duration;

use stead_model::NodeId;

use crate::{
    messages::{Request, Response},
    raft::{ids::Vote, state_machine::RaftSnapshot},
    raft_transport::RaftChannel,
    replica_client::ReplicaClient,
};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How many requests in a row may get no response before the donor is given up.
const LOST_REQUESTS_MAX: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Has a donor send a snapshot that is at least as new as the leader's. Returns the receiver's vote.
/// Returns `None` if the leader must send its own snapshot.
pub(crate) async fn delegate(
    receiver: &ReplicaClient,
    vote: &Vote,
    snapshot: &RaftSnapshot,
) -> Option<Vote> {
    let (group, partition) = (&receiver.group, receiver.group.log.partition());
    let neighbours = group.context.liveness.reachable_neighbours(receiver.node);
    if neighbours.contains(&group.context.node) {
        return None;
    }
    let members = snapshot.meta.last_membership.membership();
    let is_donor =
        |node: &NodeId| members.get_node(node).is_some() && !group.unhealthy.contains(*node);
    for donor in neighbours.into_iter().filter(is_donor) {
        let id = group.context.snapshot_throttle.next_transfer_id();
        let request = || Request::SendSnapshot {
            id,
            to: receiver.node.get(),
            vote: vote.into(),
            last: snapshot.meta.last_log_id.as_ref().into(),
        };
        match await_donor(&group.to(donor), request).await {
            Ok(vote) => return Some(vote),
            Err(reason) => {
                let (donor, to) = (donor.short(), receiver.node.short());
                tracing::info!(%partition, %donor, %to, reason, "a replica could not send a snapshot");
            }
        }
    }
    None
}

async fn await_donor(donor: &ReplicaClient, request: impl Fn() -> Request) -> Result<Vote, String> {
    let timeout = donor.group.context.round_trip().extend(RESPONSE_TIMEOUT, 2);
    let mut lost = 0;
    loop {
        match donor.call_raw(RaftChannel::Control, request(), timeout).await {
            Ok(Response::SnapshotInstalled(vote)) => return Ok(vote.into()),
            Ok(Response::SendingSnapshot) => lost = 0,
            Ok(Response::Failed(reason)) => return Err(reason),
            Ok(other) => return Err(format!("unexpected response {other:?}")),
            Err(error) if lost + 1 >= LOST_REQUESTS_MAX => return Err(error.to_string()),
            Err(_) => {
                lost += 1;
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}
