//! Health checks and metrics. They have a server of their own, which needs no token. The admin API has them, too.

mod health;
mod metrics;
pub mod request_metrics;

use std::{net::IpAddr, sync::Arc};

use axum::{Router, body::Body};
use futures::future::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use stead_api::Service;
use tokio::sync::watch;
use tower::ServiceExt as _;
use utoipa_axum::router::OpenApiRouter;

pub use self::health::respond_while_starting;
use crate::{
    ConnectionCounts, ConnectionLimits,
    routes::routes,
    server::{self, Handler, Listener, Phase},
};

const CONNECTIONS_MAX: usize = 128;

/// Serves `/healthz`, `/readyz` and `/metrics`, like [`serve_ingress`](crate::serve_ingress).
pub fn serve_monitoring(
    listener: Listener,
    service: BoxFuture<'static, Arc<dyn Service>>,
    shutdown: BoxFuture<'static, ()>,
) -> BoxFuture<'static, ConnectionCounts> {
    Box::pin(async move {
        let limits = ConnectionLimits {
            connections_max: CONNECTIONS_MAX,
            http2_streams_max: 4,
            ..ConnectionLimits::default()
        };
        let handler = async { Arc::new(Router::from(routes::<()>(service.await))) };
        server::serve_with_startup(
            listener,
            &limits,
            handler,
            respond_while_starting,
            watch::Sender::new(Phase::Serving),
            shutdown,
        )
        .await
    })
}

pub fn routes<S: Clone + Send + Sync + 'static>(service: Arc<dyn Service>) -> OpenApiRouter<S> {
    routes![health::alive, health::ready, metrics::scrape].with_state(service)
}

impl Handler for Router {
    type Body = Body;

    async fn handle(self: Arc<Self>, request: Request<Incoming>, _: IpAddr) -> Response<Body> {
        let Ok(response) = Self::clone(&self).oneshot(request.map(Body::new)).await;
        response
    }
}
