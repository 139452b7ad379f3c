//! Pause deliveries for a backup's cut. The reply says whether the pause begins.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_delivery::DeliveryPause;

use crate::rpc::request::{Call, Handler, define_request};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BeginCut {
    pub id: u64,
}

define_request!(BeginCut, tag 37, since BACKUP, reply 35 => bool);

impl Handler<BeginCut> for DeliveryPause {
    async fn handle(self: Arc<Self>, request: BeginCut, _: Call) -> bool {
        self.begin(request.id)
    }
}
