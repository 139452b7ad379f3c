//! Determines a consistent cut of all partitions.
//!
//! All leaders pause their deliveries. Then they report their commit indexes. A message that is handled before the cut
//! belongs to a delivery that started before the pause, so its sender's entry was committed by then. A message that is
//! completed before the cut had its result before the pause, so its receiver's entry was committed by then. Commands of
//! clients are not paused.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use stead_api::CallError;
use stead_model::{EntryId, LogIndex, NodeId, PartitionCount, PartitionId};

use crate::rpc::{
    client::RpcClient,
    messages::{Request, expect_response},
};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The leader and the last committed entry of each partition.
pub type Commits = BTreeMap<PartitionId, (NodeId, EntryId)>;

/// Determines a cut. `copied_through` is where the backup continues.
pub async fn determine(
    rpc: &RpcClient,
    nodes: BTreeSet<NodeId>,
    count: PartitionCount,
    copied_through: BTreeMap<PartitionId, LogIndex>,
) -> Result<Commits, CallError> {
    // Any replica may be the leader at the next backup.
    let nodes = rpc
        .call_all(
            nodes,
            &Request::RetainLog { copied_through },
            RESPONSE_TIMEOUT,
            expect_response!(LogRetained),
        )
        .await
        .into_keys()
        .collect();
    let before = commits(rpc, &nodes).await;
    if let Some(partition) =
        count.all_and_metadata().find(|partition| !before.contains_key(partition))
    {
        return Err(CallError::unavailable(format!("partition {partition} has no leader")));
    }
    let id = rand::random();
    let leaders = before.values().map(|(leader, _)| *leader).collect();
    let paused = paused_nodes(rpc, &leaders, Request::BeginCut { id }).await;
    let cut = commits(rpc, &paused).await;
    let paused = paused_nodes(rpc, &paused, Request::EndCut { id }).await;
    let after = commits(rpc, &paused).await;
    // Equal terms prove that only paused nodes were leaders.
    let terms =
        |commits: &Commits| commits.values().map(|(_, entry)| entry.term).collect::<Vec<_>>();
    if terms(&before) == terms(&cut) && terms(&cut) == terms(&after) {
        return Ok(cut);
    }
    Err(CallError::unavailable("a leader changed or responded late, or another backup is running"))
}

async fn paused_nodes(
    rpc: &RpcClient,
    nodes: &BTreeSet<NodeId>,
    request: Request,
) -> BTreeSet<NodeId> {
    let responses =
        rpc.call_all(nodes.clone(), &request, RESPONSE_TIMEOUT, expect_response!(Paused)).await;
    responses.into_iter().filter_map(|(node, is_paused)| is_paused.then_some(node)).collect()
}

async fn commits(rpc: &RpcClient, nodes: &BTreeSet<NodeId>) -> Commits {
    let responses = rpc
        .call_all(nodes.clone(), &Request::Commits, RESPONSE_TIMEOUT, expect_response!(Commits))
        .await;
    responses
        .into_iter()
        .flat_map(|(node, commits)| {
            commits.into_iter().map(move |(partition, entry)| (partition, (node, entry)))
        })
        .collect()
}
