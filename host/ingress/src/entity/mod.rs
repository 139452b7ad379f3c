//! The entity endpoints: commands and queries, at `/entities/…` and at custom routes.
//!
//! Queries of views are at `/views/…`, see [`view_queries`], and events at `/events/…`, see [`public_events`].
//! [`batch`] serves `/batch`, [`consumer_groups`] serves `/consumer-groups/…`, and [`collections`] serves `/collections/…`. [`grpc`] and [`mcp`] are
//! other protocols for the same commands and queries, and [`openapi`] describes them.
//!
//! [`request`] handles a request: it resolves the [`target`], checks the [`headers`], reads the
//! body, builds the [`argument`] and calls the service. The [`type_table`] caches what depends
//! only on the deployed types. Paths under `/entities/` are split by hand, which is faster than
//! a router.

mod access;
mod argument;
mod batch;
mod collections;
mod consumer_groups;
mod custom_routes;
mod deferred;
mod grpc;
mod headers;
mod ingress_body;
mod local_reads;
mod mcp;
mod openapi;
mod producer;
mod public_events;
mod reply;
mod request;
mod target;
mod translation;
mod type_entry;
mod type_table;
mod view_queries;

use std::{future::Future, net::IpAddr, sync::Arc};

use futures::future::BoxFuture;
use http::{Method, Request, Response, uri::PathAndQuery};
use hyper::body::Incoming;
use stead_api::Service;
use tokio::sync::{Semaphore, watch};

pub use self::custom_routes::{RouteError, check_routes};

use self::{ingress_body::IngressBody, type_table::TypeTableCache};
use crate::{
    ConnectionCounts, IngressOptions,
    feed_pages::FeedPages,
    problem::{Problem, has_trailing_slash},
    request_body::BodyBudget,
    server::{self, Handler, Listener, Phase},
    server_sent_events,
};

/// Serves the entity endpoints on a listener.
///
/// Until `service` resolves, requests get `503`. When `shutdown` resolves, the server accepts no
/// more connections and finishes active requests. Connections that are still active after
/// [`drain_ms_max`](crate::ConnectionLimits::drain_ms_max) are aborted.
///
/// Needs a Tokio runtime with timer and I/O enabled.
pub async fn serve_ingress<S: Service>(
    listener: impl Into<Listener>,
    service: impl Future<Output = S> + Send,
    options: IngressOptions,
    shutdown: impl Future<Output = ()> + Send,
) -> ConnectionCounts {
    let service = async { Arc::new(service.await) as Arc<dyn Service> };
    serve(listener.into(), Box::pin(service), options, Box::pin(shutdown)).await
}

/// Runs the server. Neither generic nor `async`, so that dependent crates don't compile it again.
fn serve<'a>(
    listener: Listener,
    service: BoxFuture<'a, Arc<dyn Service>>,
    options: IngressOptions,
    shutdown: BoxFuture<'a, ()>,
) -> BoxFuture<'a, ConnectionCounts> {
    Box::pin(async move {
        let connections = options.connections.clone();
        let is_loopback =
            listener.socket.local_addr().is_ok_and(|address| address.ip().is_loopback());
        let has_tls = listener.certificate.is_some();
        let (phase, seen) = watch::channel(Phase::Serving);
        let ingress =
            async { Arc::new(Ingress::new(service.await, options, seen, is_loopback, has_tls)) };
        server::serve_with_startup(
            listener,
            &connections,
            ingress,
            respond_while_starting,
            phase,
            shutdown,
        )
        .await
    })
}

/// Keeps the clients of streams from giving up.
fn respond_while_starting(request: &Request<Incoming>) -> Option<Response<IngressBody>> {
    let path = request.uri().path();
    let is_stream = view_queries::query_path(path).is_some()
        || public_events::type_in_path(path).is_some()
        || path.starts_with(collections::PREFIX);
    is_stream.then(|| reconnection(server::starting(), request).ok()).flatten()
}

/// See [`server_sent_events::reconnection`].
fn reconnection(
    problem: Problem,
    request: &Request<Incoming>,
) -> Result<Response<IngressBody>, Problem> {
    if request.method() != Method::GET {
        return Err(problem);
    }
    Ok(server_sent_events::reconnection(problem, request.headers())?.map(IngressBody::Streamed))
}

/// The entity endpoints' shared state.
struct Ingress {
    service: Arc<dyn Service>,
    type_table: TypeTableCache,
    body_budget: Arc<BodyBudget>,
    options: IngressOptions,
    phase: watch::Receiver<Phase>,
    /// Limits the clients that follow queries or keys, so that connections remain for others.
    followers: Arc<Semaphore>,
    /// Limits the clients that follow events or whole collections.
    event_followers: Arc<Semaphore>,
    recent_events: public_events::RecentEventsByType,
    feed_pages: FeedPages,
    /// Limits the reads for clients that follow events and are behind.
    feed_reads: Arc<Semaphore>,
    /// Limits the clients that look for the ends of the feeds.
    live_starts: Semaphore,
    /// Limits the consumers that wait for events.
    consumers: Semaphore,
    /// Whether all clients are on this machine.
    is_loopback: bool,
    has_tls: bool,
}

impl Ingress {
    fn new(
        service: Arc<dyn Service>,
        options: IngressOptions,
        phase: watch::Receiver<Phase>,
        is_loopback: bool,
        has_tls: bool,
    ) -> Self {
        let (type_table, body_budget) = (Default::default(), BodyBudget::new(&options.bodies));
        let followers = Arc::new(Semaphore::new(options.connections.connections_max / 2));
        let consumers = Semaphore::new(consumer_groups::WAITING_MAX);
        let event_followers =
            public_events::FOLLOWERS_MAX.min(options.connections.connections_max.div_ceil(4));
        let event_followers = Arc::new(Semaphore::new(event_followers));
        Self {
            feed_pages: FeedPages::new(Arc::clone(&service), phase.clone()),
            service,
            type_table,
            body_budget,
            options,
            phase,
            followers,
            consumers,
            recent_events: Default::default(),
            live_starts: Semaphore::new(public_events::LIVE_STARTS_MAX),
            feed_reads: Arc::new(Semaphore::new(public_events::FEED_READS_MAX)),
            event_followers,
            is_loopback,
            has_tls,
        }
    }
}

impl Handler for Ingress {
    type Body = IngressBody;

    async fn handle(
        self: Arc<Self>,
        request: Request<Incoming>,
        _: IpAddr,
    ) -> Response<IngressBody> {
        if grpc::is_call(&request) {
            return Box::pin(grpc::handle(self, request)).await;
        }
        let path = request.uri().path();
        let has_trailing_slash = has_trailing_slash(path);
        // A copy, so that the connection's read buffer can be used again.
        let target = request.uri().path_and_query().map_or(path, PathAndQuery::as_str).to_owned();
        let response = if let Some(path) = view_queries::query_path(path) {
            view_queries::run(&self, &request, path)
                .await
                .or_else(|problem| reconnection(problem, &request))
        } else if let Some(entity_type) = public_events::type_in_path(path) {
            public_events::follow(&self, &request, entity_type)
                .await
                .or_else(|problem| reconnection(problem, &request))
        } else if let Some(found) = collections::find(&self, path) {
            Box::pin(collections::handle(&self, request, found)).await
        } else if batch::serves(&self, &request) {
            Box::pin(batch::handle(&self, request)).await
        } else if path.starts_with(consumer_groups::PREFIX) {
            Box::pin(consumer_groups::handle(&self, request)).await
        } else if path.trim_end_matches('/') == mcp::PATH {
            Box::pin(mcp::handle(&self, request)).await
        } else if let Some(metadata) = mcp::resource_metadata(&self, &request) {
            Ok(metadata)
        } else if openapi::serves(path) {
            openapi::handle(&self, request.method(), path)
        } else {
            let response = request::handle(&self, request).await;
            response.map(|response| response.map(IngressBody::Complete))
        };
        match response {
            Ok(response) => response,
            Err(problem) => {
                let problem =
                    if has_trailing_slash { problem.noting_trailing_slash() } else { problem };
                let problem = problem.redirecting_to_primary(&target);
                let status = problem.status();
                if status.is_server_error() {
                    tracing::debug!(%status, "a request failed");
                }
                problem.into_full_response().map(IngressBody::Complete)
            }
        }
    }
}
