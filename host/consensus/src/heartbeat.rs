//! Heartbeats between nodes. One heartbeat lists all groups that its sender leads.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use stead_model::PartitionId;

use crate::{
    messages::{self, Message},
    node_context::NodeContext,
    planted_bug::PlantedBug,
    raft_transport::RaftChannel,
    replica::Replica,
};

const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends a heartbeat to every live node, and to every member of any group.
pub(crate) fn send_heartbeats(
    context: &NodeContext,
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
    for node in nodes {
        let sent = transport.call(node, RaftChannel::Control, message.clone(), HEARTBEAT_TIMEOUT);
        // A lost heartbeat is not repeated: the next one follows soon.
        tokio::spawn(async move { drop(sent.await) });
    }
}
