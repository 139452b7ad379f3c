//! Make the receiver the only voter of a partition that lost its quorum.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_model::{NodeId, PartitionId, Term};

use crate::{
    own_groups::OwnGroups,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ForceSingleVoter {
    pub partition: PartitionId,
    pub lost: NodeId,
    pub above: Term,
}

define_request!(ForceSingleVoter, tag 30, since FIRST, reply 28 => Reply);
type Reply = Result<(), String>;

impl Handler<ForceSingleVoter> for OwnGroups {
    async fn handle(self: Arc<Self>, request: ForceSingleVoter, _: Call) -> Reply {
        let forced =
            self.consensus.force_single_voter(request.partition, request.lost, request.above);
        forced.await.map(drop).map_err(|error| error.to_string())
    }
}
