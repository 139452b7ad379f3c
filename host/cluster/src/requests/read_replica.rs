//! Read a replica for a backup.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{BackupResponse, CallError};
use stead_backup::ReplicaReader;
use stead_model::PartitionId;

use crate::{
    rpc::request::{Call, Handler, define_request},
    wire::{self, Wire},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReadReplica(pub PartitionId, pub wire::ReplicaRead);

define_request!(ReadReplica, tag 40, since BACKUP, reply 37 => Reply);
type Reply = Result<BackupResponse, CallError>;

impl Handler<ReadReplica> for ReplicaReader {
    async fn handle(self: Arc<Self>, request: ReadReplica, _: Call) -> Reply {
        self.read(request.0, Wire::from_wire(request.1)).await
    }
}
