//! Implements [`CallService`] for a node.

use std::{net::SocketAddr, time::Instant};

use futures::future::BoxFuture;
use stead_api::{CallError, CallService, CommandReply, DeferredCommand, Freshness, LocalReply};
use stead_model::{Address, Command, Query, RequestId};

use crate::{cluster::Cluster, requests::deferred_command};

impl CallService for Cluster {
    fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommandReply, CallError>> {
        Box::pin(self.0.core.command(command, deadline.into()))
    }

    fn query(&self, query: Query, deadline: Instant) -> BoxFuture<'_, Result<Vec<u8>, CallError>> {
        Box::pin(self.0.core.query(query, deadline.into()))
    }

    fn local_query(
        &self,
        query: Query,
        freshness: Freshness,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<LocalReply, CallError>> {
        Box::pin(self.0.core.local_query(query, freshness, deadline.into()))
    }

    fn other_leader(&self, address: &Address) -> Option<SocketAddr> {
        self.0.core.other_leader(address)
    }

    fn deferred_command(
        &self,
        address: Address,
        request_id: RequestId,
        wait_ms: u64,
    ) -> BoxFuture<'_, Result<Option<DeferredCommand>, CallError>> {
        let request =
            move |address| deferred_command::DeferredCommand { address, request_id, wait_ms };
        Box::pin(self.0.core.on_leader(address, request))
    }
}
