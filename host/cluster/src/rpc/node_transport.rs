//! Connects RPC and Raft to the transport: outgoing calls, and the handler of incoming ones.

use std::{
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use stead_consensus::{Consensus, RaftChannel, RaftTransport, RaftTransportError};
use stead_model::NodeId;
use stead_transport::{
    CallError, Channel, DisconnectReason, LinkReport, PeerInfo, RequestHandler, Responder,
    Transport,
};
use tokio::{runtime::Handle, time::Instant};

use super::{
    client::{RpcError, RpcTransport},
    server::RpcServer,
};
use crate::membership::node_blocklist::NodeBlocklist;

/// Sends RPC and Raft messages. Created before the transport, which starts when the node is in a
/// cluster.
/// Clones share the transport.
#[derive(Clone, Default)]
pub struct NodeTransport(Arc<Inner>);

#[derive(Default)]
struct Inner {
    transport: OnceLock<Arc<Transport>>,
    /// Raft groups may only act while this node is admitted to the cluster.
    is_raft_open: AtomicBool,
}

impl NodeTransport {
    /// Sets the transport. Until then, calls fail.
    pub fn connect(&self, transport: Arc<Transport>) {
        assert!(self.0.transport.set(transport).is_ok(), "the transport starts once");
    }

    /// The transport, once it has started.
    #[must_use]
    pub fn transport(&self) -> Option<&Arc<Transport>> {
        self.0.transport.get()
    }

    /// Starts sending Raft messages, once this node is admitted to the cluster.
    pub fn open_raft(&self) {
        self.0.is_raft_open.store(true, Ordering::Release);
    }

    /// Stops sending Raft messages, because this node was removed from the cluster.
    pub fn close_raft(&self) {
        self.0.is_raft_open.store(false, Ordering::Release);
    }
}

impl RpcTransport for NodeTransport {
    fn call(
        &self,
        to: NodeId,
        request: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'static, Result<Bytes, RpcError>> {
        let Some(transport) = self.0.transport.get() else {
            let error = RpcError::NotExecuted("this node is in no cluster yet".into());
            return Box::pin(std::future::ready(Err(error)));
        };
        let call = transport.call(to, Channel::Requests, request, deadline.into_std());
        Box::pin(async move {
            call.await.map_err(|error| match error.may_have_executed() {
                true => RpcError::OutcomeUnknown {
                    reason: error.to_string(),
                    has_crashed: has_crashed(&error),
                },
                false => RpcError::NotExecuted(error.to_string()),
            })
        })
    }

    fn links(&self) -> LinkReport {
        self.transport().map(|transport| transport.links()).unwrap_or_default()
    }
}

/// Whether a peer's process has most likely died during a call. The system closes the connections
/// of a dead process. A node that stops says so before, and a cut network closes no connection.
fn has_crashed(error: &CallError) -> bool {
    let CallError::Disconnected { reason, .. } = error else { return false };
    matches!(
        reason,
        DisconnectReason::Closed | DisconnectReason::Io(_) | DisconnectReason::PeerRestarted(_)
    )
}

impl RaftTransport for NodeTransport {
    fn call(
        &self,
        to: NodeId,
        channel: RaftChannel,
        message: Vec<u8>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Vec<u8>, RaftTransportError>> {
        let is_open = self.0.is_raft_open.load(Ordering::Acquire);
        let Some(transport) = self.0.transport.get().filter(|_| is_open) else {
            let reason = "this node is in no cluster".into();
            let error = RaftTransportError::Unreachable { node: to, reason };
            return Box::pin(std::future::ready(Err(error)));
        };
        let channel = match channel {
            RaftChannel::Control => Channel::Control,
            RaftChannel::Log => Channel::Log,
            RaftChannel::Snapshot => Channel::Bulk,
        };
        let deadline = std::time::Instant::now() + timeout;
        let call = transport.call(to, channel, message.into(), deadline);
        Box::pin(async move {
            call.await.map(|response| response.to_vec()).map_err(|error| {
                let reason = error.to_string();
                match error.may_have_executed() {
                    true => RaftTransportError::ResponseLost { node: to, reason },
                    false => RaftTransportError::Unreachable { node: to, reason },
                }
            })
        })
    }
}

/// Handles incoming messages: RPC requests go to the server, all others to consensus.
pub(crate) struct IncomingMessages {
    pub consensus: Consensus,
    pub server: Weak<RpcServer>,
    /// Runs the requests.
    pub runtime: Handle,
    pub removed: NodeBlocklist,
}

impl RequestHandler for IncomingMessages {
    fn handle(&self, from: &PeerInfo, channel: Channel, message: Bytes, responder: Responder) {
        if channel != Channel::Requests {
            if !self.removed.contains(from.node) {
                // Not in a task of its own: Raft messages stay in the order of the connection.
                let respond = |response: Vec<u8>| responder.respond(response.into());
                self.consensus.handle_message(from.node, message, respond);
            }
            return;
        }
        let Some(server) = self.server.upgrade() else { return };
        let node = from.node;
        self.runtime.spawn(async move {
            responder.respond(server.handle_message(node, message).await);
        });
    }
}
