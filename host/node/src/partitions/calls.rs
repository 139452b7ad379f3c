//! Submits requests to the partitions of this node, and waits for the responses.

use stead_api::{CallError, CommandReply, Freshness};
use stead_model::{Address, Command, EntityRequest, PartitionId, Query};
use stead_partition::{Leader, LocalQuery, Request, Response};
use tokio::{sync::oneshot, time::Instant};

use super::Partitions;
use crate::{
    call_result::CallContext,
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
        let span = stead_telemetry::CommandSpan::start(&command);
        let result = self
            .call(EntityRequest::Command(command), deadline)
            .await
            .and_then(|(context, response)| context.command_reply(response));
        match (span, &result) {
            (None, _)
            | (_, Ok(CommandReply { replayed: true, .. }) | Err(CallError::Rejected(_))) => {}
            (Some(span), Ok(_)) => span.end_recorded(),
            (Some(span), Err(_)) => span.end_failed(),
        }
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
        match self.submit(id, request, &context, deadline).await? {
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
        let context = CallContext::new(address.clone(), None, id, &self.0.incident_prefix);
        let (sender, result) = oneshot::channel();
        // The caller may have stopped waiting.
        let request = Request::Operation(Box::new(move |leader| {
            drop(sender.send(operation(leader, &address)))
        }));
        match self.submit(id, request, &context, Instant::now() + self.0.timeout).await? {
            Response::OperationDone { .. } => result.await.map_err(|_| CallError::EngineCrashed),
            response => Err(context.error(response)),
        }
    }

    pub(super) async fn call(
        &self,
        request: EntityRequest,
        deadline: Instant,
    ) -> Result<(CallContext, Response), CallError> {
        let address = request.address();
        let id = self.0.count.partition_of(address);
        let context =
            CallContext::new(address.clone(), Some(&request), id, &self.0.incident_prefix);
        let response = self.submit(id, Request::Entity(request), &context, deadline).await?;
        Ok((context, response))
    }

    async fn submit(
        &self,
        id: PartitionId,
        request: Request<G, Caller>,
        context: &CallContext,
        deadline: Instant,
    ) -> Result<Response, CallError> {
        if self.is_stopping() {
            return Err(CallError::unavailable("the node is stopping"));
        }
        let (index, partition) = self.actor(id)?;
        let response = partition
            .submit(request, self.0.clock.at(deadline))
            .map_err(|refusal| context.error(refusal))?;
        self.0.queue.schedule(index);
        match tokio::time::timeout_at(deadline, response).await {
            Ok(Ok(Response::ActivationFailed(_))) if self.has_failed_replica(id) => {
                let reason = format!("the replica of partition {id} on this node has failed");
                Err(CallError::unavailable(reason))
            }
            Ok(Ok(response)) => Ok(response),
            // The engine drops a caller without a response only if it panics.
            Ok(Err(_)) => Err(CallError::EngineCrashed),
            Err(_) => Err(context.outcome_unknown("the deadline passed".into())),
        }
    }

    /// The local replica has failed and another one can become the leader.
    fn has_failed_replica(&self, partition: PartitionId) -> bool {
        let consensus = &self.0.consensus;
        !consensus.is_single_node() && consensus.journal().failure(partition).is_some()
    }
}
