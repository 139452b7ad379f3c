//! To an entity's leader: take a snapshot. The partition's processor confirms the leadership.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, EntitySnapshot};
use stead_model::Address;
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TakeSnapshot(pub Address);

define_request!(TakeSnapshot, tag 8, since FIRST, reply 7 => Reply);
type Reply = Result<EntitySnapshot, CallError>;

impl<G: ActorGuests> Handler<TakeSnapshot> for EntityServer<G> {
    async fn handle(self: Arc<Self>, TakeSnapshot(address): TakeSnapshot, _: Call) -> Reply {
        self.partitions.take_snapshot(address).await
    }
}
