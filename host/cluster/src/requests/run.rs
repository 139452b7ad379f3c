//! To a partition's leader: handle commands in order.
//!
//! The reply has the results up to the first error that is no rejection. If the first command has such an error, that
//! is the reply.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_api::{CallError, RunResult};
use stead_model::{
    Address, Attempt, Command, Origin, Principal, ProducerName, RequestId, TraceContext, TraceId,
};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Run(pub Vec<RunCommand>);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RunCommand {
    address: Address,
    name: Arc<str>,
    body: Bytes,
    request_id: RequestId,
    is_first_attempt: bool,
    producer: Option<ProducerName>,
    trace: Option<TraceContext>,
    principal: Option<Arc<Principal>>,
}

define_request!(Run, tag 64, since PRODUCERS, reply 60 => Reply,
    fn traces(&self) -> impl Iterator<Item = TraceId> {
        self.0.iter().filter_map(|command| Some(command.trace?.trace_id))
    }
);
type Reply = Result<Vec<RunResult>, CallError>;

impl RunCommand {
    pub fn new(command: &Command, may_have_executed: bool) -> Self {
        Self {
            address: command.address.clone(),
            name: Arc::clone(&command.name),
            body: command.body.clone(),
            request_id: command.request_id.clone(),
            is_first_attempt: command.origin.is_first_attempt() && !may_have_executed,
            producer: command.producer().map(|(name, _)| name.clone()),
            trace: command.trace,
            principal: command.principal.clone(),
        }
    }

    fn into_command(self) -> Command {
        let Self { address, name, body, request_id, trace, principal, .. } = self;
        let attempt = if self.is_first_attempt { Attempt::First } else { Attempt::MaybeRepeated };
        let origin = self.producer.map_or(Origin::Run(attempt), Origin::Producer);
        Command { address, name, body, request_id, origin, trace, principal }
    }
}

impl<G: ActorGuests> Handler<Run> for EntityServer<G> {
    async fn handle(self: Arc<Self>, Run(commands): Run, call: Call) -> Reply {
        let first = commands.first().ok_or_else(|| CallError::unavailable("the run is empty"))?;
        self.groups.check_can_commit(&first.address)?;
        let commands = commands.into_iter().map(RunCommand::into_command).collect();
        let results = self.partitions.run(commands, call.deadline).await;
        match results.as_slice() {
            // The router counts a crash against the whole run, so that it gives the run up in time.
            [.., Err(CallError::EngineCrashed)] => Err(CallError::EngineCrashed),
            [Err(error)] if !matches!(error, CallError::Rejected(_)) => Err(error.clone()),
            _ => Ok(results),
        }
    }

    fn refusal(&self, Run(commands): &Run) -> Option<&'static str> {
        let mut anonymous = commands.iter().filter(|command| command.principal.is_none());
        let mut checked = None;
        anonymous.find_map(|RunCommand { address, .. }| {
            let is_new = checked.replace(&address.entity_type) != Some(&address.entity_type);
            is_new.then(|| self.refusal_of_anonymous_client(address))?
        })
    }
}
