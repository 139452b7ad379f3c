//! A command on the wire.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_model::{
    Address, Attempt, EntryId, MessageId, MessageOrder, Origin, Principal, RequestId, Sender,
    TraceContext,
};

/// A command whose origin is spread over several fields.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Command {
    pub address: Address,
    pub name: Arc<str>,
    pub body: Bytes,
    pub request_id: RequestId,
    pub is_first_attempt: bool,
    pub completed_before: EntryId,
    pub predecessor: Option<Box<MessageId>>,
    pub sender: Sender,
    pub trace: Option<TraceContext>,
    pub is_deferred: bool,
    pub is_event: bool,
    pub principal: Option<Arc<Principal>>,
}

impl From<stead_model::Command> for Command {
    fn from(command: stead_model::Command) -> Self {
        let stead_model::Command { address, name, body, request_id, origin, trace, principal } =
            command;
        let MessageOrder { completed_before, predecessor } =
            origin.order().cloned().unwrap_or_default();
        Self {
            address,
            name,
            body,
            request_id,
            is_first_attempt: origin.is_first_attempt(),
            completed_before,
            predecessor,
            sender: origin.sender(),
            trace,
            is_deferred: matches!(origin, Origin::DeferringClient(_)),
            is_event: matches!(origin, Origin::Subscription(..)),
            principal,
        }
    }
}

impl From<Command> for stead_model::Command {
    fn from(wire: Command) -> Self {
        let Command { address, name, body, request_id, trace, principal, .. } = wire;
        let attempt = if wire.is_first_attempt { Attempt::First } else { Attempt::MaybeRepeated };
        let order =
            MessageOrder { completed_before: wire.completed_before, predecessor: wire.predecessor };
        let origin = match wire.sender {
            Sender::Client if matches!(request_id, RequestId::Message(_)) => {
                Origin::Deferred(order)
            }
            Sender::Client if wire.is_deferred => Origin::DeferringClient(attempt),
            Sender::Client => Origin::Client(attempt),
            Sender::Entity(from) if wire.is_event => Origin::Subscription(from, order),
            Sender::Entity(from) => Origin::Message(from, order),
            Sender::Timer(name) => Origin::Timer(name),
            Sender::Response => Origin::Response(order),
        };
        Self { address, name, body, request_id, origin, trace, principal }
    }
}
