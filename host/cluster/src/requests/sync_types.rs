//! Wait until all types up to this change of the metadata are loaded. The reply says whether they are.
//!
//! Without a change, the sender asks whether the receiver can lead partitions.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_model::SequenceNumber;

use crate::{
    placement::prerequisites::LeaderPrerequisites,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SyncTypes {
    pub through: SequenceNumber,
}

define_request!(SyncTypes, tag 25, since FIRST, reply 23 => bool);

impl Handler<SyncTypes> for LeaderPrerequisites {
    async fn handle(self: Arc<Self>, request: SyncTypes, _: Call) -> bool {
        self.types.wait_until_synced(request.through).await.is_ok()
            && (request.through > SequenceNumber(0) || self.are_met())
    }
}
