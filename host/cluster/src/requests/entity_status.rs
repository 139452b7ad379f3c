//! To an entity's leader: return its status. The partition's processor confirms the leadership.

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
pub struct EntityStatus(pub Address);

define_request!(EntityStatus, tag 9, since FIRST, reply 8 => Reply);
type Reply = Result<stead_api::EntityStatus, CallError>;

impl<G: ActorGuests> Handler<EntityStatus> for EntityServer<G> {
    async fn handle(self: Arc<Self>, EntityStatus(address): EntityStatus, _: Call) -> Reply {
        self.partitions.entity_status(address).await
    }
}
