//! Translates a partition's response into the result of a call.

use std::sync::Arc;

use stead_api::{CallError, CommandReply, RunReply, RunResult};
use stead_model::{Address, Command, EntityRequest, PartitionId, Query, RequestId};
use stead_partition::{CircuitScope, GuestFault, ReplyOrigin, Response};

/// The parts of a request that its errors mention.
pub(crate) struct CallContext<'a> {
    address: Address,
    /// "command" or "query".
    kind: &'static str,
    name: Arc<str>,
    /// Set for commands.
    request_id: Option<RequestId>,
    partition: PartitionId,
    /// Begins the incident ids of this process.
    incident_prefix: &'a str,
}

impl<'a> CallContext<'a> {
    pub(crate) fn new(
        request: &EntityRequest,
        partition: PartitionId,
        incident_prefix: &'a str,
    ) -> Self {
        match request {
            EntityRequest::Command(command) => {
                Self::of_command(command, partition, incident_prefix)
            }
            EntityRequest::Query(query) => Self::of_query(query, partition, incident_prefix),
            EntityRequest::TakeSnapshot(address) | EntityRequest::DiscardSnapshot(address) => {
                let (address, kind, name) = (address.clone(), "operation", "".into());
                Self { address, kind, name, request_id: None, partition, incident_prefix }
            }
        }
    }

    pub(crate) fn of_command(
        command: &Command,
        partition: PartitionId,
        incident_prefix: &'a str,
    ) -> Self {
        let (address, name) = (command.address.clone(), Arc::clone(&command.name));
        let request_id = Some(command.request_id.clone());
        Self { address, kind: "command", name, request_id, partition, incident_prefix }
    }

    pub(crate) fn of_query(
        query: &Query,
        partition: PartitionId,
        incident_prefix: &'a str,
    ) -> Self {
        let (address, name) = (query.address.clone(), Arc::clone(&query.name));
        Self { address, kind: "query", name, request_id: None, partition, incident_prefix }
    }

    pub(crate) fn run_reply(&self, response: Response) -> RunResult {
        match response {
            Response::Reply { body, sequence, origin } => {
                Ok(RunReply::Reply { body, sequence, replayed: origin == ReplyOrigin::Replayed })
            }
            Response::Duplicate => Ok(RunReply::Duplicate),
            response => Err(self.error(response)),
        }
    }

    pub(crate) fn command_reply(&self, response: Response) -> Result<CommandReply, CallError> {
        match (response, &self.request_id) {
            (Response::Reply { body, sequence, origin }, Some(request)) => {
                let replayed = origin == ReplyOrigin::Replayed;
                Ok(CommandReply { body, sequence, request: request.clone(), replayed })
            }
            (response, _) => Err(self.error(response)),
        }
    }

    /// The error that a response stands for.
    pub(crate) fn error(&self, response: Response) -> CallError {
        match response {
            Response::Rejected(rejection) => CallError::Rejected(rejection),
            Response::UnknownType => CallError::UnknownType(self.address.entity_type.clone()),
            Response::UnknownName { known } => CallError::UnknownOperation {
                entity_type: self.address.entity_type.clone(),
                kind: self.kind.into(),
                name: self.name.as_ref().to_owned(),
                known,
            },
            Response::TooManyProducers(count) => CallError::TooManyProducers(count as u64),
            Response::CircuitOpen { scope, retry_after_ms } => {
                CallError::CircuitOpen { reason: self.circuit_reason(scope), retry_after_ms }
            }
            Response::DeadlinePassed => CallError::DeadlinePassed,
            Response::RequestIdReused => match &self.request_id {
                Some(request) => CallError::KeyReused(request.clone()),
                None => unexpected("a reused request id"),
            },
            // A fault of the host is temporary, and not the entity's.
            Response::Fault { fault: fault @ GuestFault::Host(_), .. } => {
                CallError::unavailable(fault.to_string())
            }
            Response::Fault { incident, fault } => CallError::Guest {
                incident: format!("{}-{}-{}", self.incident_prefix, self.partition, incident.0),
                reason: fault.to_string(),
            },
            Response::ActivationFailed(reason) => CallError::ReplayFailed { reason },
            Response::OutcomeUnknown(reason) => self.outcome_unknown(reason),
            Response::SnapshotRefused(reason) => CallError::unavailable(reason),
            Response::MailboxFull
            | Response::DiskFull(_)
            | Response::Unavailable(_)
            | Response::Reply { .. }
            | Response::Duplicate
            | Response::QueryReply(_)
            | Response::Behind
            | Response::SnapshotStored(_)
            | Response::OperationDone { .. } => partition_error(response),
        }
    }

    fn circuit_reason(&self, scope: CircuitScope) -> String {
        let Address { entity_type, .. } = &self.address;
        match scope {
            CircuitScope::Entity => {
                format!("calls to {} keep reaching their time limit", self.address)
            }
            CircuitScope::Type => {
                format!("calls to many entities of type {entity_type} reach their time limit")
            }
        }
    }

    /// The response is missing. A command may be recorded; any other request changed nothing.
    pub(crate) fn outcome_unknown(&self, reason: String) -> CallError {
        match &self.request_id {
            Some(request) => CallError::OutcomeUnknown { request: request.clone(), reason },
            None => CallError::unavailable(reason),
        }
    }
}

/// The error for a response that concerns no single entity.
pub(crate) fn partition_error(response: Response) -> CallError {
    match response {
        Response::MailboxFull => CallError::mailbox_full(),
        Response::DiskFull(reason) => CallError::disk_full(reason),
        Response::Unavailable(reason) | Response::OutcomeUnknown(reason) => {
            CallError::unavailable(reason)
        }
        _ => unexpected("a response to another kind of request"),
    }
}

fn unexpected(what: &str) -> CallError {
    tracing::error!(what, "the engine's response doesn't match the request");
    CallError::unavailable("an internal error; see the node's log")
}

#[cfg(test)]
mod tests {
    use stead_partition::IncidentNumber;

    use super::*;

    #[test]
    fn host_fault_is_not_reported_as_guest_failure() {
        let address: Address = "cart/1".parse().expect("an address");
        let context = CallContext::new(&EntityRequest::TakeSnapshot(address), PartitionId(7), "a1");
        let error_of =
            |fault| context.error(Response::Fault { incident: IncidentNumber(3), fault });
        let trap = error_of(GuestFault::Trap("unreachable".into()));
        assert!(matches!(trap, CallError::Guest { incident, .. } if incident == "a1-7-3"));
        let host = error_of(GuestFault::Host("too many instances".into()));
        assert!(
            matches!(host, CallError::Unavailable { reason, .. } if reason.contains("instances"))
        );
    }
}
