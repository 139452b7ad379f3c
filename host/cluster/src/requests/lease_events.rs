//! Lease events that the receiver's partitions offer to a consumer group.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::LeasedEvent;
use stead_delivery::EventLeases;
use stead_model::SubscriptionId;

use crate::rpc::request::{Call, Handler, define_request, to_usize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LeaseEvents {
    pub group: SubscriptionId,
    pub count_max: u64,
}

define_request!(LeaseEvents, tag 33, since FIRST, reply 31 => Reply);
type Reply = Vec<LeasedEvent>;

impl Handler<LeaseEvents> for EventLeases {
    async fn handle(self: Arc<Self>, request: LeaseEvents, _: Call) -> Reply {
        self.lease(&request.group, to_usize(request.count_max))
    }
}
