//! Submits requests to the partitions of this node, and waits for the responses.

use stead_api::{CallError, CommandReply, Freshness};
use stead_model::{Address, Command, EntityRequest, PartitionId, Query};
use stead_partition::{Leader, LocalQuery, Request, Response};
use stead_telemetry::CommandSpan;
use tokio::{
    sync::oneshot::{self, error::TryRecvError},
    time::Instant,
};

use super::Partitions;
use crate::{
    call_result::{CallContext, partition_error},
    partition_actor::{ActorGuests, Caller},
};

impl<G: ActorGuests> Partitions<G> {
    /// Sends a command to its entity, and returns the reply once the outcome is committed.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<CommandReply, CallError> {
        let span = CommandSpan::start(&command);
        let result = self
            .call(EntityRequest::Command(command), deadline)
            .await
            .and_then(|(context, response)| context.command_reply(response));
        end_span(span, result.as_ref().map(|reply| !reply.replayed));
        result
    }

    /// Sends a query to its entity.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn query(&self, query: Query, deadline: Instant) -> Result<Vec<u8>, CallError> {
        match self.call(EntityRequest::Query(query), deadline).await? {
            (_, Response::QueryReply(body)) => Ok(body),
            (context, response) => Err(context.error(response)),
        }
    }

    /// Answers a query from this node's store, whichever node leads. The state includes all entries that were applied
    /// before this call. `None` if the store lacks the sequence number of `freshness`. The caller checks the staleness.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn local_query(
        &self,
        query: Query,
        freshness: Freshness,
        deadline: Instant,
    ) -> Result<Option<Vec<u8>>, CallError> {
        let id = self.0.count.partition_of(&query.address);
        let context = CallContext::of_query(&query, id, &self.0.incident_prefix);
        let Freshness { sequence_min, is_after_deletion, .. } = freshness;
        let request = Request::Local(LocalQuery { query, sequence_min, is_after_deletion });
        match self.submit(id, request, deadline).await? {
            Response::QueryReply(body) => Ok(Some(body)),
            Response::Behind => Ok(None),
            response => Err(context.error(response)),
        }
    }

    /// Runs an operation in a turn of an entity's partition. Returns its result once its changes are committed.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn operate<T: Send + 'static>(
        &self,
        address: Address,
        operation: impl FnOnce(&mut Leader<'_, G, Caller>, &Address) -> T + Send + 'static,
    ) -> Result<T, CallError> {
        let id = self.0.count.partition_of(&address);
        self.operate_on(id, move |leader| operation(leader, &address)).await
    }

    /// Like [`Self::operate`], for a partition.
    pub(super) async fn operate_on<T: Send + 'static>(
        &self,
        id: PartitionId,
        operation: impl FnOnce(&mut Leader<'_, G, Caller>) -> T + Send + 'static,
    ) -> Result<T, CallError> {
        let (sender, result) = oneshot::channel();
        // The caller may have stopped waiting.
        let request =
            Request::Operation(Box::new(move |leader| drop(sender.send(operation(leader)))));
        match self.submit(id, request, Instant::now() + self.0.timeout).await? {
            Response::OperationDone { .. } => result.await.map_err(|_| CallError::EngineCrashed),
            response => Err(partition_error(response)),
        }
    }

    pub(super) async fn call(
        &self,
        request: EntityRequest,
        deadline: Instant,
    ) -> Result<(CallContext<'_>, Response), CallError> {
        let id = self.0.count.partition_of(request.address());
        let context = CallContext::new(&request, id, &self.0.incident_prefix);
        let response = self.submit(id, Request::Entity(request), deadline).await?;
        Ok((context, response))
    }

    async fn submit(
        &self,
        id: PartitionId,
        request: Request<G, Caller>,
        deadline: Instant,
    ) -> Result<Response, CallError> {
        let response = self.start(id, request, deadline)?;
        // The engine drops a caller without a response only if it panics.
        self.response(id, response, deadline).await.ok_or(CallError::EngineCrashed)
    }

    /// Puts a request into a partition's inbox.
    pub(super) fn start(
        &self,
        id: PartitionId,
        request: Request<G, Caller>,
        deadline: Instant,
    ) -> Result<oneshot::Receiver<Response>, CallError> {
        if self.is_stopping() {
            return Err(CallError::unavailable("the node is stopping"));
        }
        let (index, partition) = self.actor(id)?;
        let response =
            partition.submit(request, self.0.clock.at(deadline)).map_err(partition_error)?;
        self.0.queue.schedule(index);
        Ok(response)
    }

    /// Waits for a response until the deadline. `None` if the engine has dropped the caller.
    pub(super) async fn response(
        &self,
        id: PartitionId,
        mut response: oneshot::Receiver<Response>,
        deadline: Instant,
    ) -> Option<Response> {
        // Most responses of a run are there already, and need no timer.
        let received = match response.try_recv() {
            Ok(response) => Ok(Some(response)),
            Err(TryRecvError::Closed) => Ok(None),
            Err(TryRecvError::Empty) => {
                tokio::time::timeout_at(deadline, response).await.map(Result::ok)
            }
        };
        match received {
            Ok(Some(Response::ActivationFailed(_))) if self.has_failed_replica(id) => {
                let reason = format!("the replica of partition {id} on this node has failed");
                Some(Response::Unavailable(reason))
            }
            Ok(response) => response,
            Err(_) => Some(Response::OutcomeUnknown("the deadline passed".into())),
        }
    }

    /// The local replica has failed and another one can become the leader.
    fn has_failed_replica(&self, partition: PartitionId) -> bool {
        let consensus = &self.0.consensus;
        !consensus.is_single_node() && consensus.journal().failure(partition).is_some()
    }
}

/// Ends the span of a command. The result says whether this attempt has recorded the outcome.
pub(super) fn end_span(span: Option<CommandSpan>, result: Result<bool, &CallError>) {
    match (span, result) {
        (None, _) | (_, Ok(false) | Err(CallError::Rejected(_))) => {}
        (Some(span), Ok(true)) => span.end_recorded(),
        (Some(span), Err(_)) => span.end_failed(),
    }
}
