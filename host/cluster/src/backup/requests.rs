//! Serves the requests of `stead backup` on the node that it calls.

use std::{sync::Arc, time::Duration};

use stead_api::{BackupRequest, BackupResponse, CallError, Cut, DeployError};
use stead_model::{ComponentHash, FormatLevel};
use stead_node::{Clock, SandboxGuests, run_blocking};
use tokio::time::{Instant, timeout};

use super::{cut, replica_reader::unavailable};
use crate::{
    core::Core,
    rpc::messages::{Request, expect_response},
};

const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// `cluster` is the id of the cluster, or of a single node.
pub async fn serve(
    core: &Core<SandboxGuests>,
    clock: &Clock,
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
            let time = clock.now();
            let partitions =
                cut::determine(core.rpc(), core.status.liveness.alive(), count, copied).await?;
            let metadata =
                partitions.get(&count.metadata()).map(|(_, entry)| entry.index).unwrap_or_default();
            let components = timeout(READ_TIMEOUT, core.type_sync.components(metadata)).await;
            let components = components
                .map_err(|_| unavailable("this node lacks the latest metadata"))?
                .map_err(unavailable)?;
            Ok(BackupResponse::Cut(Cut { cluster, level, time, partitions, components }))
        }
        BackupRequest::Replica(node, partition, read) => {
            let (request, deadline) =
                (Request::ReadReplica(partition, read), Instant::now() + READ_TIMEOUT);
            core.rpc()
                .call(node, request, deadline, expect_response!(ReplicaData))
                .await
                .map_err(unavailable)?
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
