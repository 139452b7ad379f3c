//! To the metadata leader: return where placement wants the replicas. `None` if the receiver doesn't run placement.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::TargetPlacement;
use stead_model::PartitionId;

use crate::{
    placement::controller::PlacementController,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TargetPlacements;

define_request!(TargetPlacements, tag 22, since FIRST, reply 20 => Reply);
type Reply = Option<Vec<(PartitionId, TargetPlacement)>>;

impl Handler<TargetPlacements> for PlacementController {
    async fn handle(self: Arc<Self>, _: TargetPlacements, _: Call) -> Reply {
        self.target_placements()
    }
}
