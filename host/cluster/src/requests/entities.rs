//! To the leader of some partitions: list their entities of a type.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::CallError;
use stead_model::{EntityId, EntityType, PartitionId};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request, to_usize},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Entities {
    pub partitions: Vec<PartitionId>,
    pub entity_type: EntityType,
    pub after: Option<EntityId>,
    pub count_max: u64,
}

define_request!(Entities, tag 15, since FIRST, reply 14 => Reply);
type Reply = Result<Vec<EntityId>, CallError>;

impl<G: ActorGuests> Handler<Entities> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: Entities, _: Call) -> Reply {
        let Entities { partitions, entity_type, after, count_max } = request;
        self.groups.confirm_leaderships(&partitions).await?;
        self.partitions.entities(partitions, entity_type, after, to_usize(count_max)).await
    }
}
