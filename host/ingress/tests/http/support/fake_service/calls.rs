//! Commands and queries.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::BoxFuture;
use stead_api::{CallError, CallService, CommandReply, DeferredCommand, Freshness, LocalReply};
use stead_model::{Address, Command, Query, Rejection, RequestId};

use super::FakeService;

impl CallService for FakeService {
    fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommandReply, CallError>> {
        Box::pin(async move {
            if self.0.keeps_commands {
                self.0.commands.lock().unwrap().push((command.clone(), deadline));
            }
            let handle = Arc::clone(&self.0.on_command.read().unwrap());
            handle(command).await
        })
    }

    fn query(&self, query: Query, _: Instant) -> BoxFuture<'_, Result<Vec<u8>, CallError>> {
        Box::pin(async move {
            self.0.queries.lock().unwrap().push(query.clone());
            let handle = Arc::clone(&self.0.on_query.read().unwrap());
            handle(query).await
        })
    }

    /// Like a query, but an empty reply is replaced by the requirements. The staleness is half of the bound.
    fn local_query(
        &self,
        query: Query,
        freshness: Freshness,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<LocalReply, CallError>> {
        Box::pin(async move {
            let Freshness { staleness_max, sequence_min, is_after_deletion } = freshness;
            let result = match self.query(query, deadline).await {
                Ok(reply) if reply.is_empty() => {
                    Ok(format!("[{sequence_min},{is_after_deletion}]").into_bytes())
                }
                Ok(reply) => Ok(reply),
                Err(CallError::Rejected(rejection)) => Err(rejection),
                Err(error) => return Err(error),
            };
            Ok(LocalReply { result, staleness: staleness_max.map(|bound| bound / 2) })
        })
    }

    fn other_leader(&self, _: &Address) -> Option<SocketAddr> {
        *self.0.other_leader.lock().unwrap()
    }

    /// `order-1` has a reply, `order-2` is rejected, and `order-3` is pending. So is `order-5`, on a node that
    /// stops and doesn't wait.
    fn deferred_command(
        &self,
        _: Address,
        request_id: RequestId,
        wait_ms: u64,
    ) -> BoxFuture<'_, Result<Option<DeferredCommand>, CallError>> {
        Box::pin(async move {
            let rejection = Rejection {
                status: 409,
                code: "sold-out".into(),
                message: "It is sold out.".into(),
                details: None,
            };
            Ok(match request_id.to_string().as_str() {
                "order-1" => Some(DeferredCommand::Finished(Ok(b"7".to_vec()))),
                "order-2" => Some(DeferredCommand::Finished(Err(rejection))),
                "order-3" => {
                    tokio::time::sleep(Duration::from_millis(wait_ms)).await;
                    Some(DeferredCommand::Pending)
                }
                "order-5" => {
                    *self.0.stopping_calls.lock().unwrap() += 1;
                    Some(DeferredCommand::Pending)
                }
                _ => None,
            })
        })
    }
}
