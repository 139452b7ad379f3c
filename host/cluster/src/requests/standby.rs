//! A message between the nodes of a cluster that is part of a pair.

use std::sync::Arc;

use crate::{
    rpc::request::{Call, Handler},
    standby::{
        Standby,
        messages::{Message, Reply, StandbyRequest},
    },
};

impl Handler<StandbyRequest> for Standby {
    async fn handle(self: Arc<Self>, request: StandbyRequest, call: Call) -> Message<Reply> {
        self.answer(request.0, Some(call.from)).await
    }
}
