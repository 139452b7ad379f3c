//! Resume deliveries after a backup's cut. The reply says whether they have been paused all the time.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_delivery::DeliveryPause;

use crate::rpc::request::{Call, Handler, define_request};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct EndCut {
    pub id: u64,
}

define_request!(EndCut, tag 38, since BACKUP, reply 35 => bool);

impl Handler<EndCut> for DeliveryPause {
    async fn handle(self: Arc<Self>, request: EndCut, _: Call) -> bool {
        self.end(request.id)
    }
}
