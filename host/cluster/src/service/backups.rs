//! Serves the requests of `stead backup` on the node that it calls.

use std::time::Duration;

use stead_api::{BackupRequest, BackupResponse, CallError, Cut};
use stead_consensus::LogReader;
use stead_model::FormatLevel;
use tokio::time::{Instant, timeout};

use crate::{
    cluster::Inner, cluster_cut::ClusterCut, requests::read_replica::ReadReplica, wire::Wire as _,
};

/// How often a cut is tried, and the delay between the attempts. A cut for a standby may be in its way.
const CUT_ATTEMPTS: u32 = 4;
const CUT_RETRY_DELAY: Duration = Duration::from_millis(70);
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
        BackupRequest::Cut(copied) => {
            core.check_leaders()?;
            let (time, mut attempts) = (node.clock().now(), 1);
            let nodes = ClusterCut { rpc: core.rpc(), reader: LogReader::Backup };
            let partitions = loop {
                let alive = core.status.liveness.alive();
                match nodes.determine(node.consensus(), alive, count, copied.clone()).await {
                    Err(_) if attempts < CUT_ATTEMPTS => attempts += 1,
                    cut => break cut?,
                }
                tokio::time::sleep(core.rpc().round_trip().extend(CUT_RETRY_DELAY, 1)).await;
            };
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
        BackupRequest::Component(hash) => match core.type_sync.read_component(hash).await {
            Ok(Some(bytes)) => Ok(BackupResponse::Bytes(bytes.into())),
            Ok(None) => Ok(BackupResponse::Missing),
            Err(error) => Err(unavailable(error)),
        },
    }
}

fn unavailable(reason: impl ToString) -> CallError {
    CallError::unavailable(reason.to_string())
}
