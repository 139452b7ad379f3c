//! Translates a partition's response into the result of a call.

use std::sync::Arc;

use stead_api::{CallError, CommandReply};
use stead_model::{Address, EntityRequest, PartitionId, Query, RequestId};
use stead_partition::{CircuitScope, GuestFault, ReplyOrigin, Response};

/// The parts of a request that its errors mention.
pub(crate) struct CallContext {
    address: Address,
    /// "command" or "query".
    kind: &'static str,
    name: Arc<str>,
    /// Set for commands.
    request_id: Option<RequestId>,
    partition: PartitionId,
    /// Begins the incident ids of this process.
    incident_prefix: Arc<str>,
}

impl CallContext {
    /// `request` is `None` for an operation.
    pub(crate) fn new(
        address: Address,
        request: Option<&EntityRequest>,
        partition: PartitionId,
        incident_prefix: &Arc<str>,
    ) -> Self {
        let (kind, name, request_id) = match request {
            Some(EntityRequest::Command(command)) => {
                ("command", Arc::clone(&command.name), Some(command.request_id.clone()))
            }
            Some(EntityRequest::Query(query)) => ("query", Arc::clone(&query.name), None),
            _ => ("operation", "".into(), None),
        };
        let incident_prefix = Arc::clone(incident_prefix);
        Self { address, kind, name, request_id, partition, incident_prefix }
    }

    pub(crate) fn of_query(
        query: &Query,
        partition: PartitionId,
        incident_prefix: &Arc<str>,
    ) -> Self {
        let context = Self::new(query.address.clone(), None, partition, incident_prefix);
        Self { kind: "query", name: Arc::clone(&query.name), ..context }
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
            Response::MailboxFull => CallError::mailbox_full(),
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
            Response::DiskFull(reason) => CallError::disk_full(reason),
            Response::OutcomeUnknown(reason) => self.outcome_unknown(reason),
            Response::Unavailable(reason) | Response::SnapshotRefused(reason) => {
                CallError::unavailable(reason)
            }
            Response::Reply { .. }
            | Response::QueryReply(_)
            | Response::Behind
            | Response::SnapshotStored(_)
            | Response::OperationDone { .. } => unexpected("a response to another kind of request"),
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
        let context = CallContext::new(address, None, PartitionId(7), &"a1".into());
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
