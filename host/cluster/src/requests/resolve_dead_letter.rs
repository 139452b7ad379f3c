//! To an entity's leader: drop a dead letter that it sent, or send it again. The reply says whether the letter exists.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::CallError;
use stead_model::{Address, EffectId};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ResolveDeadLetter {
    pub from: Address,
    pub id: EffectId,
    pub is_retried: bool,
}

define_request!(ResolveDeadLetter, tag 14, since FIRST, reply 13 => Reply);
type Reply = Result<bool, CallError>;

impl<G: ActorGuests> Handler<ResolveDeadLetter> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: ResolveDeadLetter, _: Call) -> Reply {
        self.groups.check_can_commit(&request.from)?;
        self.partitions.resolve_dead_letter(request.from, request.id, request.is_retried).await
    }
}
