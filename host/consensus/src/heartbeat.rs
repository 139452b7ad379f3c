//! Heartbeats between nodes. One heartbeat lists all groups that its sender leads.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use stead_model::{NodeId, PartitionId};
use tokio::time::Instant;

use crate::{
    messages::{self, Message},
    node_context::NodeContext,
    planted_bug::PlantedBug,
    raft_transport::{RaftChannel, RaftTransportError},
    replica::Replica,
};

const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends a heartbeat to every live node, and to every member of any group.
pub(crate) fn send_heartbeats(
    context: &Arc<NodeContext>,
    replicas: &BTreeMap<PartitionId, Arc<Replica>>,
) {
    let Some(transport) = &context.transport else { return };
    let mut nodes = context.liveness.alive();
    let mut leads = Vec::new();
    for (partition, replica) in replicas {
        let keeps_running = PlantedBug::FailedReplicaKeepsRunning.is_in(replica.planted_bug);
        if !context.health.is_running(*partition) && !keeps_running {
            continue;
        }
        let state = replica.state();
        nodes.extend(state.membership.nodes().map(|(node, _)| *node));
        // If a group is omitted, its other replicas elect another leader.
        if state.is_leader() && replica.may_lead() {
            leads.push((partition.get(), state.term.get()));
        }
    }
    nodes.remove(&context.node);
    let message = messages::encode(&Message::Heartbeat(leads));
    let timeout = context.round_trip().extend(HEARTBEAT_TIMEOUT, 2);
    context.liveness.expire_responses(Instant::now());
    for node in nodes {
        let sent = transport.call(node, RaftChannel::Control, message.clone(), timeout);
        let context = Arc::clone(context);
        // A lost heartbeat is not repeated: the next one follows soon.
        tokio::spawn(async move { record_response(&context, node, &sent.await) });
    }
}

/// Between regions, a node that responds counts as reachable, whatever gossip says. In one room a wrong
/// hint is rare, and a failover must not wait for a response to expire.
fn record_response(
    context: &NodeContext,
    node: NodeId,
    response: &Result<Vec<u8>, RaftTransportError>,
) {
    if context.round_trip().0.is_zero() {
        return;
    }
    match response {
        Ok(_) => context.liveness.record_response(node, Instant::now()),
        Err(RaftTransportError::Unreachable { .. }) => context.liveness.forget_response(node),
        Err(RaftTransportError::ResponseLost { .. }) => {}
    }
}
