//! To an entity's leader: return some of its events.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, EventPage};
use stead_model::Address;
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request, to_usize},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Events {
    pub address: Address,
    pub from: u64,
    pub to: u64,
    pub count_max: u64,
}

define_request!(Events, tag 3, since FIRST, reply 2 => Reply);
type Reply = Result<EventPage, CallError>;

impl<G: ActorGuests> Handler<Events> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: Events, _: Call) -> Reply {
        let Events { address, from, to, count_max } = request;
        self.groups.confirm_leadership_of(&address).await?;
        self.partitions.events(address, from..=to, to_usize(count_max)).await
    }
}
