//! To an entity's leader: return its latest snapshot.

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
pub struct Snapshot(pub Address);

define_request!(Snapshot, tag 7, since FIRST, reply 6 => Reply);
type Reply = Result<Option<EntitySnapshot>, CallError>;

impl<G: ActorGuests> Handler<Snapshot> for EntityServer<G> {
    async fn handle(self: Arc<Self>, Snapshot(address): Snapshot, _: Call) -> Reply {
        self.groups.confirm_leadership_of(&address).await?;
        self.partitions.snapshot(address).await
    }
}
