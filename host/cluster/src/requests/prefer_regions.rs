//! To the metadata leader: set the regions whose nodes should lead.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::ClusterChangeError;
use stead_model::Region;

use crate::{
    placement::region_sync::RegionSync,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PreferRegions {
    pub regions: Vec<Region>,
}

define_request!(PreferRegions, tag 53, since REGIONS, reply 49 => Reply);
type Reply = Result<(), ClusterChangeError>;

impl Handler<PreferRegions> for RegionSync {
    async fn handle(self: Arc<Self>, request: PreferRegions, _: Call) -> Reply {
        self.prefer(request.regions).await
    }
}
