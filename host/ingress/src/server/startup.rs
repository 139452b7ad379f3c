//! Serves requests while the node is still starting.

use std::{
    future::Future,
    net::IpAddr,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use tokio::sync::watch;

use super::{ConnectionCounts, Handler, Listener, Phase, serve};
use crate::{ConnectionLimits, problem::Problem};

/// When to retry, in milliseconds.
const RETRY_AFTER_MS: u64 = 1_000;

/// Responds to some requests while the node is starting, such as health checks.
pub(crate) type StartupResponder<B> = fn(&Request<Incoming>) -> Option<Response<B>>;

/// Forwards requests to a handler once there is one.
struct StartupHandler<H: Handler> {
    handler: OnceLock<Arc<H>>,
    respond_while_starting: StartupResponder<H::Body>,
}

impl<H: Handler> Handler for StartupHandler<H> {
    type Body = H::Body;

    async fn handle(
        self: Arc<Self>,
        request: Request<Incoming>,
        peer: IpAddr,
    ) -> Response<H::Body> {
        if let Some(handler) = self.handler.get() {
            return Arc::clone(handler).handle(request, peer).await;
        }
        (self.respond_while_starting)(&request).unwrap_or_else(|| {
            starting().into_response_with(|json| H::Body::from(Bytes::from(json)))
        })
    }
}

/// `503` for all other requests.
pub(crate) fn starting() -> Problem {
    let detail = "the node is starting and reads its journal; this request recorded nothing";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail)
        .retry_after_ms(RETRY_AFTER_MS)
}

/// Like [`serve`], but accepts connections before the `handler` exists. Until `handler`
/// resolves, `respond_while_starting` may respond, and all other requests get `503`.
pub(crate) async fn serve_with_startup<H: Handler>(
    listener: Listener,
    limits: &ConnectionLimits,
    handler: impl Future<Output = Arc<H>> + Send,
    respond_while_starting: StartupResponder<H::Body>,
    phase: watch::Sender<Phase>,
    shutdown: impl Future<Output = ()> + Send,
) -> ConnectionCounts {
    let startup = Arc::new(StartupHandler { handler: OnceLock::new(), respond_while_starting });
    let mut counts = std::pin::pin!(serve(listener, limits, Arc::clone(&startup), phase, shutdown));
    tokio::select! {
        counts = &mut counts => return counts,
        handler = handler => {
            startup.handler.get_or_init(|| handler);
        }
    }
    counts.await
}
