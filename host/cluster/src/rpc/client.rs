//! Calls a node of the cluster. Calls to this node take the same path, without serialization.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use stead_model::{FormatLevel, NodeId};
use stead_telemetry::trace_state;
use tokio::{sync::watch, time::Instant};

use super::messages::{Request, Response, decode_response, encode_request};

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
}

/// Handles requests on the node that receives them.
pub trait RequestHandler: Send + Sync + 'static {
    /// Handles a request of the node `from`.
    fn handle(
        self: Arc<Self>,
        from: NodeId,
        request: Request,
        deadline: Instant,
    ) -> BoxFuture<'static, Response>;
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
    /// Weak, because parts of the handler own clones of this client.
    local: OnceLock<Weak<dyn RequestHandler>>,
    /// The cluster's level.
    level: OnceLock<watch::Receiver<FormatLevel>>,
}

impl RpcClient {
    /// The id of this node.
    pub(crate) fn own_id(&self) -> NodeId {
        self.0.own_id
    }

    /// Creates the client of the node `own_id`.
    #[must_use]
    pub fn new(own_id: NodeId, transport: Arc<dyn RpcTransport>) -> Self {
        Self(Arc::new(Inner { own_id, transport, local: OnceLock::new(), level: OnceLock::new() }))
    }

    /// Sets the handler of calls to this node.
    pub(crate) fn set_local(&self, handler: Weak<dyn RequestHandler>) {
        assert!(self.0.local.set(handler).is_ok(), "the local handler is set once");
    }

    /// Sets where the client learns the cluster's level.
    pub(crate) fn set_level(&self, level: watch::Receiver<FormatLevel>) {
        assert!(self.0.level.set(level).is_ok(), "the level is set once");
    }

    /// Encodes a request for another node. Commands take the states of their traces along.
    fn encode(&self, request: &Request, timeout: Duration) -> Bytes {
        let commands = match request {
            Request::Command(command) => std::slice::from_ref(command),
            Request::PipelinedMessages(commands) => commands,
            _ => &[],
        };
        let traces = commands.iter().filter_map(|command| Some(command.trace?.trace_id));
        let states: Vec<_> =
            traces.filter_map(|trace| Some((trace, trace_state::find(trace)?))).collect();
        let request = encode_request(request, timeout);
        let is_supported =
            || self.0.level.get().is_some_and(|level| *level.borrow() >= FormatLevel::READERS);
        match !states.is_empty() && is_supported() {
            true => encode_request(&Request::WithTraceStates { states, request }, timeout),
            false => request,
        }
    }

    /// Calls a node. `extract` takes the result out of the expected kind of response; see
    /// [`expect_response!`](super::messages::expect_response).
    ///
    /// # Errors
    /// See [`RpcError`].
    pub async fn call<T>(
        &self,
        to: NodeId,
        request: Request,
        deadline: Instant,
        extract: impl FnOnce(Response) -> Option<T>,
    ) -> Result<T, RpcError> {
        let response = if to == self.0.own_id {
            let handler = self.0.local.get().and_then(Weak::upgrade);
            let stopping = || RpcError::NotExecuted("this node is stopping".into());
            handler.ok_or_else(stopping)?.handle(to, request, deadline).await
        } else {
            let left = deadline.saturating_duration_since(Instant::now());
            let request = self.encode(&request, left.saturating_sub(RESPONSE_MARGIN));
            let response = self.0.transport.call(to, request, deadline).await?;
            decode_response(&response).map_err(RpcError::outcome_unknown)?
        };
        if let Response::Refused(reason) = response {
            return Err(RpcError::NotExecuted(reason));
        }
        extract(response).ok_or_else(|| {
            tracing::error!(node = %to.short(), "a response doesn't match its request");
            RpcError::outcome_unknown("the response doesn't match the request; see the log")
        })
    }

    /// Sends one request to several nodes at once, and returns the responses that arrive in
    /// time.
    pub async fn call_all<T>(
        &self,
        nodes: impl IntoIterator<Item = NodeId>,
        request: &Request,
        timeout: Duration,
        extract: impl Fn(Response) -> Option<T>,
    ) -> BTreeMap<NodeId, T> {
        let (deadline, extract) = (Instant::now() + timeout, &extract);
        let calls = nodes.into_iter().map(|node| async move {
            Some((node, self.call(node, request.clone(), deadline, extract).await.ok()?))
        });
        futures::future::join_all(calls).await.into_iter().flatten().collect()
    }
}
