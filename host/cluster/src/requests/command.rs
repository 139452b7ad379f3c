//! To an entity's leader: handle a command.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, CommandReply};
use stead_model::TraceId;
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
    wire,
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Command(pub wire::Command);

define_request!(Command, tag 0, since FIRST, reply 0 => Reply,
    fn traces(&self) -> impl Iterator<Item = TraceId> {
        self.0.trace.iter().map(|trace| trace.trace_id)
    }
);
type Reply = Result<CommandReply, CallError>;

impl<G: ActorGuests> Handler<Command> for EntityServer<G> {
    async fn handle(self: Arc<Self>, Command(command): Command, call: Call) -> Reply {
        self.command(command.into(), call.deadline).await
    }

    fn refusal(&self, Command(command): &Command) -> Option<&'static str> {
        let is_anonymous = command.principal.is_none() && !command.request_id.is_for_effect();
        is_anonymous.then(|| self.refusal_of_anonymous_client(&command.address))?
    }
}
