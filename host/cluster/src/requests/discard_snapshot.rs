//! To an entity's leader: replace its snapshot by one that is computed from all its events. The reply says whether it
//! had a snapshot.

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
pub struct DiscardSnapshot(pub Address);

define_request!(DiscardSnapshot, tag 45, since DELETIONS, reply 41 => Reply);
type Reply = Result<bool, CallError>;

impl<G: ActorGuests> Handler<DiscardSnapshot> for EntityServer<G> {
    async fn handle(self: Arc<Self>, DiscardSnapshot(address): DiscardSnapshot, _: Call) -> Reply {
        self.groups.confirm_leadership_of(&address).await?;
        self.partitions.discard_snapshot(address).await
    }
}
