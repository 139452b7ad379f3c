//! The HTTP server: accepts connections and enforces their limits.
//!
//! hyper implements HTTP. Its own timer for slow request heads would cost an allocation and a
//! timer per request. Here each connection has one timer, which periodically compares the
//! connection's [`activity`] with the limits.

mod activity;
mod connection;
mod connection_slot;
mod head_budget;
mod listener;
mod refusal;
mod response_body;
mod startup;
mod stream;
mod tls;
mod withdrawal;

use std::{future::Future, io, net::IpAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use hyper::body::{Body, Incoming};
use hyper_util::{
    rt::{TokioExecutor, TokioTimer},
    server::conn::auto::Builder,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Semaphore, mpsc, watch},
};

pub(crate) use self::startup::{serve_with_startup, starting};
use self::{connection_slot::ConnectionSlot, head_budget::HeadBudget, refusal::ConnectionRefuser};
pub use self::{
    listener::{Listener, listen},
    tls::{CertificateError, TlsCertificate},
    withdrawal::Withdrawal,
};
use crate::{AllowedHost, ConnectionLimits};

/// Handles requests. All connections share one handler.
pub(crate) trait Handler: Send + Sync + 'static {
    /// The body of responses.
    type Body: Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>>
        + From<Bytes>
        + Send
        + Unpin
        + 'static;

    /// Handles one request from the address `peer`.
    fn handle(
        self: Arc<Self>,
        request: Request<Incoming>,
        peer: IpAddr,
    ) -> impl Future<Output = Response<Self::Body>> + Send + 'static;
}

/// What handles the requests of a connection.
struct ConnectionService<H> {
    handler: Arc<H>,
    head_budget: Arc<HeadBudget>,
    peer: IpAddr,
    allowed_hosts: Arc<[AllowedHost]>,
    certificate: Option<TlsCertificate>,
    withdrawal: Withdrawal,
}

/// The phase of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Accepts connections and requests.
    Serving,
    /// Accepts no connections, and finishes active requests.
    Draining,
    /// Closes all remaining connections.
    Closing,
}

/// How many connections a server had.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConnectionCounts {
    /// Accepted connections.
    pub accepted: u64,
    /// Connections refused because of the limit.
    pub refused: u64,
    /// Connections that were still active when the drain timeout passed.
    pub aborted: usize,
}

/// The delay before the next accept after a system error, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Accepts and serves connections until `shutdown` resolves. Then finishes active requests,
/// at most for [`ConnectionLimits::drain_ms_max`].
pub(crate) async fn serve<H: Handler>(
    listener: Listener,
    limits: &ConnectionLimits,
    handler: Arc<H>,
    phase: watch::Sender<Phase>,
    shutdown: impl Future<Output = ()> + Send,
) -> ConnectionCounts {
    let Listener { socket: listener, certificate, allowed_hosts, withdrawal } = listener;
    let allowed_hosts: Arc<[AllowedHost]> = allowed_hosts.into();
    let limits = Arc::new(limits.clone());
    let builder = Arc::new(builder(&limits));
    // Within what a tokio semaphore can count.
    let connections_max = limits.connections_max.clamp(1, 1 << 24);
    let slots = Arc::new(Semaphore::new(connections_max));
    let head_budget = HeadBudget::new(limits.http2_heads_bytes_max);
    let refuser = ConnectionRefuser::new(limits.refusals_max, limits.linger());
    let mut counts = ConnectionCounts::default();
    // Each connection holds a sender, so the channel closes when the last connection ends.
    let (open, mut all_ended) = mpsc::channel::<()>(1);
    let mut shutdown = std::pin::pin!(shutdown);
    loop {
        let (stream, peer) = tokio::select! {
            biased;
            () = &mut shutdown => break,
            stream = accept(&listener) => stream,
        };
        withdrawal.record_connection();
        match Arc::clone(&slots).try_acquire_owned() {
            Ok(slot) => {
                counts.accepted += 1;
                let slot = ConnectionSlot::new(slot, limits.http2_slots());
                let (builder, limits) = (Arc::clone(&builder), Arc::clone(&limits));
                let (handler, phase) = (Arc::clone(&handler), phase.subscribe());
                let service = ConnectionService {
                    handler,
                    head_budget: Arc::clone(&head_budget),
                    peer,
                    allowed_hosts: Arc::clone(&allowed_hosts),
                    certificate: certificate.clone(),
                    withdrawal: withdrawal.clone(),
                };
                let open = open.clone();
                tokio::spawn(async move {
                    connection::serve_connection(stream, slot, &builder, &limits, service, phase)
                        .await;
                    drop(open);
                });
            }
            Err(_) => {
                counts.refused += 1;
                // A TLS handshake would cost too much for a refusal.
                if certificate.is_none() {
                    refuser.refuse(stream, connections_max);
                }
            }
        }
    }
    // From now on the system refuses new connections.
    drop(listener);
    phase.send_replace(Phase::Draining);
    drop(open);
    if tokio::time::timeout(limits.drain(), all_ended.recv()).await.is_err() {
        // Each connection holds the builder.
        counts.aborted = Arc::strong_count(&builder) - 1;
        tracing::warn!(
            connections = counts.aborted,
            "closing connections that did not finish within {} ms",
            limits.drain_ms_max,
        );
        phase.send_replace(Phase::Closing);
        // Give the connections time to notice.
        let _ = tokio::time::timeout(limits.linger(), all_ended.recv()).await;
    }
    counts
}

/// Accepts the next connection. Errors are temporary, so this retries.
async fn accept(listener: &TcpListener) -> (TcpStream, IpAddr) {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => return (stream, peer.ip().to_canonical()),
            Err(error) if is_client_error(&error) => {}
            Err(error) => {
                tracing::warn!(%error, "accepting a connection failed; retrying");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

fn is_client_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
            | io::ErrorKind::Interrupted
    )
}

/// Configures hyper. Some of hyper's own limits apply as well: 100 header fields (`431`), and
/// a bound on streams that are opened and reset immediately.
fn builder(limits: &ConnectionLimits) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    let head_bytes_max = limits.head_bytes_max();
    // Not set: `pipeline_flush`, which joins the responses to pipelined requests. With it hyper
    // may close a connection before writing a response, if that was sent before the request's
    // body was read completely.
    builder
        .http1()
        .header_read_timeout(None)
        .max_buf_size(usize::try_from(head_bytes_max).unwrap_or(usize::MAX));
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(limits.idle() / 2)
        .keep_alive_timeout(limits.head())
        .max_concurrent_streams(limits.http2_streams_max)
        .max_header_list_size(head_bytes_max)
        .max_pending_accept_reset_streams(64)
        .max_local_error_reset_streams(256)
        // Bytes that a client may send before they are read. Small, because `BodyBudget`
        // doesn't count them.
        .initial_stream_window_size(128 << 10)
        .initial_connection_window_size(512 << 10)
        .max_send_buf_size(256 << 10);
    builder
}
