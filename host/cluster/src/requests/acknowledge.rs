//! Acknowledge leased events. The reply is the number of those that were waiting for that.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_delivery::EventLeases;
use stead_model::SubscriptionId;

use crate::{
    rpc::request::{Call, Handler, define_request},
    wire::{self, Wire},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Acknowledge {
    pub group: SubscriptionId,
    pub acknowledgements: Vec<wire::Acknowledgement>,
}

define_request!(Acknowledge, tag 34, since FIRST, reply 32 => u64);

impl Handler<Acknowledge> for EventLeases {
    async fn handle(self: Arc<Self>, request: Acknowledge, _: Call) -> u64 {
        self.acknowledge(&request.group, Wire::from_wire(request.acknowledgements))
    }
}
