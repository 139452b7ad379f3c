//! Create a partition anew, of which no replica is left.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_model::PartitionId;

use crate::{
    own_groups::OwnGroups,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BootstrapGroup {
    pub partition: PartitionId,
}

define_request!(BootstrapGroup, tag 31, since FIRST, reply 28 => Reply);
type Reply = Result<(), String>;

impl Handler<BootstrapGroup> for OwnGroups {
    async fn handle(self: Arc<Self>, request: BootstrapGroup, _: Call) -> Reply {
        let created = self.consensus.bootstrap(request.partition, [self.consensus.node_id()]);
        created.await.map_err(|error| error.to_string())
    }
}
