//! Retain the log that a backup has not copied yet.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};
use stead_consensus::LogReader;
use stead_model::{LogIndex, PartitionId};

use crate::{
    own_groups::OwnGroups,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RetainLog {
    pub copied_through: BTreeMap<PartitionId, LogIndex>,
}

define_request!(RetainLog, tag 36, since BACKUP, reply 34 => ());

impl Handler<RetainLog> for OwnGroups {
    async fn handle(self: Arc<Self>, request: RetainLog, _: Call) {
        self.consensus.retain_log(LogReader::Backup, request.copied_through);
    }
}
