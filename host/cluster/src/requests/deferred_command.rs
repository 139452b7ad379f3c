//! To an entity's leader: return what became of a deferred command.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::CallError;
use stead_model::{Address, RequestId};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeferredCommand {
    pub address: Address,
    pub request_id: RequestId,
    pub wait_ms: u64,
}

define_request!(DeferredCommand, tag 4, since FIRST, reply 3 => Reply);
type Reply = Result<Option<stead_api::DeferredCommand>, CallError>;

impl<G: ActorGuests> Handler<DeferredCommand> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: DeferredCommand, _: Call) -> Reply {
        self.groups.confirm_leadership_of(&request.address).await?;
        self.partitions
            .deferred_command(request.address, &request.request_id, request.wait_ms)
            .await
    }
}
