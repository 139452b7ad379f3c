//! To an entity's leader: cancel its timer with this name. The reply says whether the entity had it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::CallError;
use stead_model::Address;
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CancelTimer(pub Address, pub String);

define_request!(CancelTimer, tag 11, since FIRST, reply 10 => Reply);
type Reply = Result<bool, CallError>;

impl<G: ActorGuests> Handler<CancelTimer> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: CancelTimer, _: Call) -> Reply {
        let CancelTimer(address, name) = request;
        self.groups.check_can_commit(&address)?;
        self.partitions.cancel_timer(address, name).await
    }
}
