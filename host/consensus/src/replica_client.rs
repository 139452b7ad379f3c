//! Calls a group's replicas on other nodes.

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use openraft::{
    AnyError,
    errors::{NetworkError, RPCError, Unreachable},
};
use parking_lot::Mutex;
use stead_journal::PartitionLog;
use stead_model::NodeId;
use tokio::time::Instant;

use crate::{
    messages::{self, Message, MessageError, Request, Response},
    node_context::NodeContext,
    raft::{log_ends::LogEnds, type_config::TypeConfig},
    raft_transport::{RaftChannel, RaftTransportError},
    unhealthy_replicas::UnhealthyReplicas,
};

/// Creates the clients of one group's replicas. Clones share their state.
#[derive(Clone)]
pub(crate) struct ReplicaClients {
    pub(crate) log: PartitionLog,
    pub(crate) context: Arc<NodeContext>,
    pub(crate) unhealthy: UnhealthyReplicas,
    pub(crate) log_ends: LogEnds,
    /// Until this deadline, vote requests are marked as part of a leadership transfer.
    transfer_deadline: Arc<Mutex<Option<Instant>>>,
}

/// A client of one replica.
#[derive(Clone)]
pub(crate) struct ReplicaClient {
    pub(crate) group: ReplicaClients,
    pub(crate) node: NodeId,
}

impl ReplicaClients {
    pub(crate) fn new(log: PartitionLog, context: Arc<NodeContext>) -> Self {
        let (unhealthy, transfer_deadline) = (UnhealthyReplicas::default(), Arc::default());
        Self { log, context, unhealthy, log_ends: LogEnds::default(), transfer_deadline }
    }

    pub(crate) fn to(&self, node: NodeId) -> ReplicaClient {
        ReplicaClient { group: self.clone(), node }
    }

    /// For this long, marks vote requests as part of a leadership transfer.
    pub(crate) fn mark_transfer_election(&self, duration: Duration) {
        let deadline = Instant::now() + duration;
        *self.transfer_deadline.lock() = Some(deadline);
    }

    /// Whether vote requests are part of a leadership transfer.
    pub(crate) fn is_transfer_election(&self) -> bool {
        let deadline = *self.transfer_deadline.lock();
        deadline.is_some_and(|deadline| Instant::now() < deadline)
    }
}

impl ReplicaClient {
    /// Sends a request before this function returns, and waits for the response. A response
    /// [`Response::Failed`] is returned as an error.
    pub(crate) fn call(
        &self,
        channel: RaftChannel,
        request: Request,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Response, RPCError<TypeConfig>>> {
        let response = self.call_raw(channel, request, timeout);
        Box::pin(async move {
            match response.await? {
                Response::Failed(reason) => Err(request_failed(&reason)),
                response => Ok(response),
            }
        })
    }

    /// Like [`Self::call`], but also returns [`Response::Failed`] as a response.
    pub(crate) fn call_raw(
        &self,
        channel: RaftChannel,
        request: Request,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Response, RPCError<TypeConfig>>> {
        let Some(transport) = &self.group.context.transport else {
            let error = AnyError::error("this node is not in a cluster");
            let error = RPCError::Unreachable(Unreachable::new(&error));
            return Box::pin(std::future::ready(Err(error)));
        };
        let partition = self.group.log.partition().get();
        let message = messages::encode(&Message::ToReplica(partition, request));
        let response = transport.call(self.node, channel, message, timeout);
        Box::pin(async move {
            let bytes = response.await.map_err(|error| transport_failed(&error))?;
            messages::decode(&bytes).map_err(|error| invalid_response(&error))
        })
    }
}

fn transport_failed(error: &RaftTransportError) -> RPCError<TypeConfig> {
    match error {
        RaftTransportError::Unreachable { .. } => RPCError::Unreachable(Unreachable::new(error)),
        RaftTransportError::ResponseLost { .. } => RPCError::Network(NetworkError::new(error)),
    }
}

/// The error for a replica whose node is alive, but which can't carry out a request.
pub(crate) fn request_failed(reason: &str) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(&AnyError::error(reason)))
}

pub(crate) fn invalid_response(error: &MessageError) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::new(error))
}
