//! Serves one connection and enforces its timeouts.

use std::{convert::Infallible, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, Version, header::CONNECTION};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto::Builder,
};
use tokio::{net::TcpStream, sync::watch};

use super::{
    ConnectionService, Handler, Phase,
    activity::{ConnectionActivity, TimeoutAction},
    connection_slot::ConnectionSlot,
    response_body::ResponseBody,
    stream::{ClientStream, MonitoredStream},
};
use crate::{ConnectionLimits, cors::Cors, origin};

/// How long an idle HTTP/1.1 connection stays open when the server stops.
///
/// A client may send a request at the moment when the server closes the connection, and then
/// can't tell whether the request was handled. Within this time the request is still
/// handled, and the response announces the close.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(250);
/// The most unsent bytes that the kernel queues for a connection. Without this limit, a client that
/// doesn't read takes megabytes of the kernel's memory. Bytes in flight don't count, so distant clients keep their throughput.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 64 << 10;

/// Serves a connection until the client or the server closes it, or a timeout passes.
pub async fn serve_connection<H: Handler>(
    stream: TcpStream,
    slot: ConnectionSlot,
    builder: &Builder<TokioExecutor>,
    limits: &ConnectionLimits,
    service: ConnectionService<H>,
    mut phase: watch::Receiver<Phase>,
) {
    // Responses are written in one piece, so Nagle's algorithm would only delay them.
    let _ = stream.set_nodelay(true);
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
    let stream = match &service.certificate {
        None => ClientStream::Left(stream),
        // Boxed, so that connections without TLS need no memory for a handshake.
        Some(certificate) => {
            match Box::pin(tokio::time::timeout(limits.head(), certificate.accept(stream))).await {
                Ok(Ok(stream)) => ClientStream::Right(Box::new(stream)),
                Ok(Err(error)) => return tracing::debug!(%error, "a TLS handshake failed"),
                Err(_) => return tracing::debug!("a TLS handshake timed out"),
            }
        }
    };
    let activity = ConnectionActivity::new();
    let io = MonitoredStream::new(stream, slot, Arc::clone(&activity), limits.linger());
    let request_activity = Arc::clone(&activity);
    let responder = service_fn(move |request| respond(&service, &request_activity, request));
    let mut connection = std::pin::pin!(builder.serve_connection(TokioIo::new(io), responder));
    let mut timer = std::pin::pin!(tokio::time::sleep(limits.head() / 2));
    let mut shutdown_grace = std::pin::pin!(tokio::time::sleep(SHUTDOWN_GRACE));
    let (mut closing, mut in_shutdown_grace) = (false, false);
    loop {
        tokio::select! {
            biased;
            ended = connection.as_mut() => {
                if let Err(error) = ended {
                    tracing::debug!(%error, "a connection ended early");
                }
                return;
            }
            now = next_phase(&mut phase, closing) => match now {
                Phase::Serving => {}
                Phase::Draining => {
                    closing = true;
                    activity.stop();
                    if activity.is_idle() {
                        shutdown_grace.as_mut().reset(tokio::time::Instant::now() + SHUTDOWN_GRACE);
                        in_shutdown_grace = true;
                    } else {
                        connection.as_mut().graceful_shutdown();
                    }
                }
                Phase::Closing => return,
            },
            () = shutdown_grace.as_mut(), if in_shutdown_grace => {
                in_shutdown_grace = false;
                connection.as_mut().graceful_shutdown();
            }
            () = timer.as_mut() => match activity.check_timeouts(limits) {
                TimeoutAction::CheckAgain(interval) => {
                    timer.as_mut().reset(tokio::time::Instant::now() + interval);
                }
                TimeoutAction::CloseWhenIdle => {
                    connection.as_mut().graceful_shutdown();
                    timer.as_mut().reset(tokio::time::Instant::now() + limits.head());
                    if closing {
                        return;
                    }
                    closing = true;
                }
                TimeoutAction::Close(reason) => {
                    tracing::debug!(reason, "closing a connection");
                    return;
                }
            },
        }
    }
}

/// Handles one request, and tracks it until its response is written.
fn respond<H: Handler>(
    service: &ConnectionService<H>,
    activity: &Arc<ConnectionActivity>,
    mut request: Request<Incoming>,
) -> impl Future<Output = Result<Response<ResponseBody<H::Body>>, Infallible>> + use<H> {
    let is_http2 = request.version() == Version::HTTP_2;
    // Here and not in the handler: hyper accepts all requests that have arrived before it runs any.
    let admitted = match is_http2 && activity.has_active_request() {
        true => service.head_budget.reserve(&mut request),
        false => Ok(()),
    };
    let origin = origin::check(&request, service.peer, &service.allowed_hosts);
    let cors = Cors::of(&request, origin.is_ok() && !service.allowed_hosts.is_empty());
    if service.withdrawal.has_begun() {
        activity.stop();
    }
    let active = activity.start_request(is_http2);
    let response = match (admitted.and(origin), cors.preflight(&request)) {
        (Err(problem), _) => {
            Err(problem.into_response_with(|json| H::Body::from(Bytes::from(json))))
        }
        // A preflight has no token, and is answered while the node is starting, too.
        (Ok(()), Some(preflight)) => Err(preflight.map(|()| H::Body::from(Bytes::new()))),
        // Boxed, because hyper moves this function's future more than once.
        (Ok(()), None) => Ok(Box::pin(Arc::clone(&service.handler).handle(request, service.peer))),
    };
    async move {
        let mut response = match response {
            Ok(response) => response.await,
            Err(immediate) => immediate,
        };
        cors.add_headers(response.headers_mut());
        if active.is_last() {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(response.map(|body| ResponseBody::new(body, active)))
    }
}

/// Waits for the server's next phase. A connection that is already closing ignores
/// [`Phase::Draining`].
async fn next_phase(phase: &mut watch::Receiver<Phase>, closing: bool) -> Phase {
    let next = phase.wait_for(|phase| match phase {
        Phase::Serving => false,
        Phase::Draining => !closing,
        Phase::Closing => true,
    });
    // The channel is closed only when the server is gone.
    next.await.map_or(Phase::Closing, |phase| *phase)
}
