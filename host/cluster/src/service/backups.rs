//! Serves the requests of `stead backup` on the node that it calls.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use stead_api::{BackupRequest, BackupResponse, CallError, Cut, DeployError};
use stead_backup::{CutNodes, determine_cut};
use stead_model::{ComponentHash, EntryId, FormatLevel, LogIndex, NodeId, PartitionId};
use stead_node::{SandboxGuests, run_blocking};
use tokio::time::{Instant, timeout};

use crate::{
    cluster::Inner,
    core::Core,
    requests::{
        begin_cut::BeginCut, commits::Commits, end_cut::EndCut, read_replica::ReadReplica,
        retain_log::RetainLog,
    },
    rpc::client::RpcClient,
    wire::Wire as _,
};

/// How long a node may take for a step of a cut.
const CUT_TIMEOUT: Duration = Duration::from_secs(1);
const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// `cluster` is the id of the cluster, or of a single node.
pub async fn serve(
    Inner { core, node, collections, .. }: &Inner,
    cluster: String,
    request: BackupRequest,
) -> Result<BackupResponse, CallError> {
    let (level, count) = (core.level.report().cluster, core.status.count);
    if level < FormatLevel::BACKUP {
        return Err(unavailable(
            "backups need format level 2; the cluster reaches it when all its nodes run a program that supports it",
        ));
    }
    match request {
        BackupRequest::Cut(mut copied) => {
            copied.retain(|partition, _| *partition <= count.metadata());
            let time = node.clock().now();
            let partitions =
                determine_cut(core.rpc(), core.status.liveness.alive(), count, copied).await?;
            let metadata =
                partitions.get(&count.metadata()).map(|(_, entry)| entry.index).unwrap_or_default();
            let components = timeout(READ_TIMEOUT, core.type_sync.components(metadata)).await;
            let components = components
                .map_err(|_| unavailable("this node lacks the latest metadata"))?
                .map_err(unavailable)?;
            let cut = Cut { cluster, level, time, partitions, components };
            Ok(match collections.is_in_use() {
                true => BackupResponse::CutWithCollections(cut),
                false => BackupResponse::Cut(cut),
            })
        }
        BackupRequest::Collections(position) => {
            let part = collections.read_backup(&position, Instant::now() + READ_TIMEOUT).await;
            Ok(part
                .map_err(unavailable)?
                .map_or(BackupResponse::Missing, BackupResponse::Collections))
        }
        BackupRequest::Replica(node, partition, read) => {
            let (request, deadline) =
                (ReadReplica(partition, read.into_wire()), Instant::now() + READ_TIMEOUT);
            core.rpc().call(node, request, deadline).await.map_err(unavailable)?
        }
        BackupRequest::Component(hash) => match component(core, hash).await {
            Ok(Some(bytes)) => Ok(BackupResponse::Bytes(bytes.into())),
            Ok(None) | Err(DeployError::UnknownComponent(_)) => Ok(BackupResponse::Missing),
            Err(error) => Err(unavailable(error)),
        },
    }
}

async fn component(
    core: &Core<SandboxGuests>,
    hash: ComponentHash,
) -> Result<Option<Vec<u8>>, DeployError> {
    core.type_sync.ensure_component(hash, None).await?;
    let catalog = Arc::clone(&core.catalog);
    run_blocking(move || catalog.component(hash)).await.map_err(DeployError::storage)?
}

fn unavailable(reason: impl ToString) -> CallError {
    CallError::unavailable(reason.to_string())
}

type Nodes = BTreeSet<NodeId>;

impl CutNodes for RpcClient {
    async fn retain_log(
        &self,
        nodes: Nodes,
        copied_through: BTreeMap<PartitionId, LogIndex>,
    ) -> Nodes {
        self.call_all(nodes, &RetainLog { copied_through }, CUT_TIMEOUT).await.into_keys().collect()
    }

    async fn pause(&self, nodes: Nodes, id: u64) -> Nodes {
        confirming(self.call_all(nodes, &BeginCut { id }, CUT_TIMEOUT).await)
    }

    async fn resume(&self, nodes: Nodes, id: u64) -> Nodes {
        confirming(self.call_all(nodes, &EndCut { id }, CUT_TIMEOUT).await)
    }

    async fn commits(&self, nodes: Nodes) -> BTreeMap<PartitionId, (NodeId, EntryId)> {
        let replies = self.call_all(nodes, &Commits, CUT_TIMEOUT).await.into_iter();
        replies
            .flat_map(|(node, commits)| {
                commits.into_iter().map(move |(partition, entry)| (partition, (node, entry)))
            })
            .collect()
    }
}

fn confirming(replies: BTreeMap<NodeId, bool>) -> Nodes {
    replies.into_iter().filter_map(|(node, confirms)| confirms.then_some(node)).collect()
}
