//! To an entity's leader: return its timers whose commands have failed.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::CallError;
use stead_model::{Address, TimerFailure};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TimerFailures(pub Address);

define_request!(TimerFailures, tag 46, since DELETIONS, reply 42 => Reply);
type Reply = Result<Vec<TimerFailure>, CallError>;

impl<G: ActorGuests> Handler<TimerFailures> for EntityServer<G> {
    async fn handle(self: Arc<Self>, TimerFailures(address): TimerFailures, _: Call) -> Reply {
        self.partitions.timer_failures(address).await
    }
}
