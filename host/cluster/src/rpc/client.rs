//! Calls a node of the cluster. Calls to this node take the same path, without serialization.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use stead_model::{FormatLevel, NodeId, RoundTrip};
use stead_telemetry::trace_state;
use stead_transport::LinkReport;
use tokio::{sync::watch, time::Instant};

use super::{
    codec::{self, WithTraceStates},
    request::{Call, Request},
    server::RpcServer,
};

/// How much earlier than its caller a remote node gives up, so that its response arrives in
/// time.
const RESPONSE_MARGIN: Duration = Duration::from_millis(20);

/// Carries encoded requests to other nodes.
pub trait RpcTransport: Send + Sync + 'static {
    /// Sends a request and returns the response.
    fn call(
        &self,
        to: NodeId,
        request: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'static, Result<Bytes, RpcError>>;

    /// The measured round trips and traffic. Empty if the transport measures nothing.
    fn links(&self) -> LinkReport {
        LinkReport::default()
    }
}

/// Why a call has no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RpcError {
    /// The node has not executed the request.
    NotExecuted(String),
    /// The node may have executed the request.
    OutcomeUnknown {
        /// What happened.
        reason: String,
        /// The connection closed without notice: most likely, the node's process died.
        has_crashed: bool,
    },
}

impl RpcError {
    /// [`Self::OutcomeUnknown`] from a node that is still running, as far as is known.
    pub fn outcome_unknown(reason: impl Into<String>) -> Self {
        Self::OutcomeUnknown { reason: reason.into(), has_crashed: false }
    }
}

impl fmt::Display for RpcError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::NotExecuted(reason) | Self::OutcomeUnknown { reason, .. }) = self;
        f.write_str(reason)
    }
}

/// Calls nodes. Cheap to clone.
#[derive(Clone)]
pub struct RpcClient(Arc<Inner>);

struct Inner {
    own_id: NodeId,
    transport: Arc<dyn RpcTransport>,
    /// Weak, because its handlers own clones of this client.
    local: OnceLock<Weak<RpcServer>>,
    /// The cluster's level.
    level: OnceLock<watch::Receiver<FormatLevel>>,
    round_trip: OnceLock<RoundTrip>,
}

impl RpcClient {
    /// The id of this node.
    pub(crate) fn own_id(&self) -> NodeId {
        self.0.own_id
    }

    /// Creates the client of the node `own_id`.
    #[must_use]
    pub fn new(own_id: NodeId, transport: Arc<dyn RpcTransport>) -> Self {
        let (local, level, round_trip) = Default::default();
        Self(Arc::new(Inner { own_id, transport, local, level, round_trip }))
    }

    pub(crate) fn set_round_trip(&self, round_trip: RoundTrip) {
        assert!(self.0.round_trip.set(round_trip).is_ok(), "the round trip is set once");
    }

    /// The longest round trip between two nodes.
    pub(crate) fn round_trip(&self) -> RoundTrip {
        self.0.round_trip.get().copied().unwrap_or_default()
    }

    /// The measured round trips to other nodes, and the traffic with each region.
    pub(crate) fn links(&self) -> LinkReport {
        self.0.transport.links()
    }

    /// Sets the server of calls to this node.
    pub(crate) fn set_local(&self, handler: Weak<RpcServer>) {
        assert!(self.0.local.set(handler).is_ok(), "the local handler is set once");
    }

    /// Sets where the client learns the cluster's level.
    pub(crate) fn set_level(&self, level: watch::Receiver<FormatLevel>) {
        assert!(self.0.level.set(level).is_ok(), "the level is set once");
    }

    /// Whether all nodes are known to have a format level.
    fn has_level(&self, level: FormatLevel) -> bool {
        level == FormatLevel::FIRST
            || self.0.level.get().is_some_and(|known| *known.borrow() >= level)
    }

    /// Encodes a request for another node, with the states of its traces.
    fn encode<R: Request>(&self, request: &R, timeout: Duration) -> Bytes {
        let states = request.traces().filter_map(|trace| Some((trace, trace_state::find(trace)?)));
        let states: Vec<_> = states.collect();
        let request = codec::encode_request(R::TAG, request, timeout);
        if states.is_empty() || !self.has_level(WithTraceStates::LEVEL) {
            return request;
        }
        codec::encode_request(WithTraceStates::TAG, &WithTraceStates { states, request }, timeout)
    }

    /// Calls a node. Another node gets a request only when the cluster has reached its level.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) fn call<R: Request>(
        &self,
        to: NodeId,
        request: R,
        deadline: Instant,
    ) -> impl Future<Output = Result<R::Reply, RpcError>> {
        self.call_if(self.has_level(R::LEVEL), to, request, deadline)
    }

    /// [`Self::call`] for a caller that has found out by itself whether the node knows the request.
    pub(crate) async fn call_if<R: Request>(
        &self,
        is_known: bool,
        to: NodeId,
        request: R,
        deadline: Instant,
    ) -> Result<R::Reply, RpcError> {
        if to == self.0.own_id {
            let server = self.0.local.get().and_then(Weak::upgrade);
            let started = server
                .ok_or("this node is stopping")
                .and_then(|server| server.start(request, Call { from: to, deadline }));
            return Ok(started.map_err(|reason| RpcError::NotExecuted(reason.into()))?.await);
        }
        if !is_known {
            return Err(RpcError::NotExecuted(needs_level("the request", R::LEVEL)));
        }
        let left = deadline.saturating_duration_since(Instant::now());
        // A near node still gets half of a deadline that is shorter than the longest round trip.
        let margin = RESPONSE_MARGIN + self.round_trip().0.min(left / 2);
        let request = self.encode(&request, left.saturating_sub(margin));
        match codec::decode_reply::<R>(&self.0.transport.call(to, request, deadline).await?) {
            Ok(reply) => reply.map_err(RpcError::NotExecuted),
            Err(error) => {
                tracing::error!(node = %to.short(), %error, "a reply can't be read");
                Err(RpcError::outcome_unknown(error.to_string()))
            }
        }
    }

    /// Sends one request to several nodes at once, and returns the replies that arrive in time.
    pub(crate) async fn call_all<R: Request>(
        &self,
        nodes: impl IntoIterator<Item = NodeId>,
        request: &R,
        timeout: Duration,
    ) -> BTreeMap<NodeId, R::Reply> {
        let deadline = Instant::now() + timeout;
        let calls = nodes.into_iter().map(|node| async move {
            Some((node, self.call(node, request.clone(), deadline).await.ok()?))
        });
        futures::future::join_all(calls).await.into_iter().flatten().collect()
    }
}

/// The error message for something that the cluster's format level doesn't allow yet.
pub(crate) fn needs_level(what: &str, level: FormatLevel) -> String {
    format!("{what} needs format level {}: upgrade all nodes", level.0)
}
