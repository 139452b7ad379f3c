//! Retain the log that a standby has not copied yet.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};
use stead_consensus::LogReader;
use stead_model::{LogIndex, PartitionId};

use crate::{
    own_groups::OwnGroups,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RetainStandbyLog {
    pub copied_through: BTreeMap<PartitionId, LogIndex>,
}

define_request!(RetainStandbyLog, tag 49, since REGIONS, reply 34 => ());

impl Handler<RetainStandbyLog> for OwnGroups {
    async fn handle(self: Arc<Self>, request: RetainStandbyLog, _: Call) {
        self.consensus.retain_log(LogReader::Standby, request.copied_through);
    }
}
