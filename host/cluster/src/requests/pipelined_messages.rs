//! To an entity's leader: handle consecutive messages from one other entity.
//!
//! The reply is the last one before the first error. It is an error if the first message fails or the engine crashes.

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
pub struct PipelinedMessages(pub Vec<wire::Command>);

define_request!(PipelinedMessages, tag 1, since FIRST, reply 0 => Reply,
    fn traces(&self) -> impl Iterator<Item = TraceId> {
        self.0.iter().filter_map(|command| Some(command.trace?.trace_id))
    }
);
type Reply = Result<CommandReply, CallError>;

impl<G: ActorGuests> Handler<PipelinedMessages> for EntityServer<G> {
    async fn handle(
        self: Arc<Self>,
        PipelinedMessages(commands): PipelinedMessages,
        call: Call,
    ) -> Reply {
        // `join_all` starts the calls in order, so they enter the partition's queue in order.
        let calls = commands.into_iter().map(|command| self.command(command.into(), call.deadline));
        let results = futures::future::join_all(calls).await;
        // Report a crash during any of the messages, so that the router counts it.
        if results.contains(&Err(CallError::EngineCrashed)) {
            return Err(CallError::EngineCrashed);
        }
        let mut results = results.into_iter();
        let first =
            results.next().ok_or_else(|| CallError::unavailable("there is no message"))??;
        Ok(results.map_while(Result::ok).last().unwrap_or(first))
    }
}
