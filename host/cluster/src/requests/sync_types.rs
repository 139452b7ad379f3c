//! Wait until all types up to this change of the metadata are loaded. The reply says whether they are.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_model::SequenceNumber;

use crate::{
    metadata::type_sync::TypeSync,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SyncTypes {
    pub through: SequenceNumber,
}

define_request!(SyncTypes, tag 25, since FIRST, reply 23 => bool);

impl Handler<SyncTypes> for TypeSync {
    async fn handle(self: Arc<Self>, request: SyncTypes, _: Call) -> bool {
        self.wait_until_synced(request.through).await.is_ok()
    }
}
