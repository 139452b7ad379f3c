//! To an entity's leader: return its timers.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, EntityTimer};
use stead_model::Address;
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Timers(pub Address);

define_request!(Timers, tag 10, since FIRST, reply 9 => Reply);
type Reply = Result<Vec<EntityTimer>, CallError>;

impl<G: ActorGuests> Handler<Timers> for EntityServer<G> {
    async fn handle(self: Arc<Self>, Timers(address): Timers, _: Call) -> Reply {
        self.groups.confirm_leadership_of(&address).await?;
        self.partitions.timers(address).await
    }
}
