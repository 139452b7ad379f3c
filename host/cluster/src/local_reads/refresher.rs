//! Asks the leaders for read indexes, for as long as this node gets local reads.

use std::time::Duration;

use futures::{StreamExt as _, stream::FuturesUnordered};
use stead_model::PartitionId;
use stead_node::ActorGuests;
use tokio::time::Instant;

use super::replica::LocalReplicas;
use crate::{requests::read_index::ReadIndex, rpc::client::RpcClient};

/// How long a request may take in one room.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The most requests in progress for one partition. They overlap, because a round trip may be longer than the interval.
const REQUESTS_MAX: usize = 32;

/// Runs for as long as the node does.
pub(super) async fn run<G: ActorGuests>(replicas: &LocalReplicas<G>, rpc: &RpcClient) {
    let partitions = replicas.entities.groups.count.all();
    let refreshers = partitions.map(|partition| refresh(replicas, rpc, partition));
    refreshers.collect::<FuturesUnordered<_>>().count().await;
}

async fn refresh<G: ActorGuests>(
    replicas: &LocalReplicas<G>,
    rpc: &RpcClient,
    partition: PartitionId,
) {
    let reads = replicas.reads(partition);
    let mut requests = FuturesUnordered::new();
    // `None` while there is no demand.
    let mut next_request = None;
    loop {
        let is_due = async move {
            match next_request {
                Some(time) => tokio::time::sleep_until(time).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            Some(()) = requests.next() => continue,
            () = reads.demand_grew.notified() => {}
            () = is_due => {}
        }
        let now = Instant::now();
        next_request = reads.demand.lock().interval(now).map(|interval| now + interval);
        if next_request.is_some() && requests.len() < REQUESTS_MAX {
            requests.push(ask_leader(replicas, rpc, partition));
        }
    }
}

/// A failed request is not repeated: the next one follows soon.
async fn ask_leader<G: ActorGuests>(
    replicas: &LocalReplicas<G>,
    rpc: &RpcClient,
    partition: PartitionId,
) {
    let consensus = replicas.consensus();
    let Some(leader) = consensus.leader(partition) else { return };
    let asked_at = Instant::now();
    let deadline = asked_at + rpc.round_trip().extend(REQUEST_TIMEOUT, 4);
    let Ok(Some(commit)) = rpc.call(leader, ReadIndex(partition), deadline).await else { return };
    let applied = consensus.journal().log(partition).applied();
    if applied.index < commit.entry.index && commit.members.contains(&consensus.node_id()) {
        consensus.journal().apply_without_delay(partition, commit.entry.index);
    }
    let mut indexes = replicas.reads(partition).indexes.lock();
    // Frees the places of the read indexes that the store has reached, even if no read asks.
    indexes.complete_before(applied);
    indexes.add(asked_at, commit);
}
