//! The admin API. Each file has the handlers of one resource.
//!
//! It is an ordinary axum router, because speed doesn't matter here.

mod access;
mod audit;
mod backup;
mod cluster;
mod components;
mod dead_letters;
mod entities;
mod event_stream;
mod events;
mod extract;
mod feeds;
mod reader_warnings;
mod snapshots;
mod status;
mod subscriptions;
mod timers;
mod traces;
mod types;
mod views;

use std::{future::Future, net::IpAddr, sync::Arc};

use axum::{
    Router,
    body::Body,
    body::HttpBody as _,
    extract::Request as AxumRequest,
    response::IntoResponse as _,
    routing::{delete, get, post, put},
};
use futures::{StreamExt as _, future::BoxFuture};
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use stead_api::Service;
use tokio::sync::{Semaphore, watch};
use tower::ServiceExt;

use crate::{
    AdminOptions, ConnectionCounts, monitoring,
    problem::{Problem, has_trailing_slash},
    request_body::BodyBudget,
    server::{self, Handler, Listener, Phase},
};

/// Serves the admin API on a listener, like [`serve_ingress`](crate::serve_ingress).
///
/// Health checks work before `service` resolves. When `shutdown` resolves, clients that follow
/// events are disconnected immediately.
pub async fn serve_admin<S: Service>(
    listener: impl Into<Listener>,
    service: impl Future<Output = S> + Send,
    options: AdminOptions,
    shutdown: impl Future<Output = ()> + Send,
) -> ConnectionCounts {
    let service = async { Arc::new(service.await) as Arc<dyn Service> };
    serve(listener.into(), Box::pin(service), options, Box::pin(shutdown)).await
}

/// Runs the server. Neither generic nor `async`, so that dependent crates don't compile it again.
fn serve<'a>(
    listener: Listener,
    service: BoxFuture<'a, Arc<dyn Service>>,
    options: AdminOptions,
    shutdown: BoxFuture<'a, ()>,
) -> BoxFuture<'a, ConnectionCounts> {
    Box::pin(async move {
        let connections = options.connections.clone();
        let (phase, seen) = watch::channel(Phase::Serving);

        let handler = async {
            let admin = AdminState(Arc::new(AdminInner {
                service: service.await,
                body_budget: BodyBudget::new(&options.bodies),
                followers: Arc::new(Semaphore::new(options.followers_max)),
                options,
                phase: seen,
            }));
            Arc::new(AdminHandler { router: router(admin.clone()), admin })
        };
        server::serve_with_startup(
            listener,
            &connections,
            handler,
            monitoring::respond_while_starting,
            phase,
            shutdown,
        )
        .await
    })
}

/// The state that all handlers share.
struct AdminInner {
    service: Arc<dyn Service>,
    body_budget: Arc<BodyBudget>,
    followers: Arc<Semaphore>,
    options: AdminOptions,
    phase: watch::Receiver<Phase>,
}

/// A handle to the shared state.
#[derive(Clone)]
struct AdminState(Arc<AdminInner>);

impl std::ops::Deref for AdminState {
    type Target = AdminInner;

    fn deref(&self) -> &AdminInner {
        &self.0
    }
}

impl AdminInner {
    /// The names of the deployed types, to be listed in the response to an unknown type.
    fn type_names(&self) -> Vec<String> {
        let types = self.service.types();
        types.iter().map(|deployed| deployed.manifest.entity_type.to_string()).collect()
    }
}

fn router(admin: AdminState) -> Router {
    monitoring::routes(Arc::clone(&admin.service))
        .route("/status", get(status::show))
        .route("/cluster", get(cluster::status).put(cluster::create))
        .route("/cluster/counters", get(cluster::counters))
        .route("/cluster/nodes/{node}/drain", put(cluster::drain).delete(cluster::undrain))
        .route("/cluster/recover", post(cluster::recover))
        .route("/chaos/blocked-nodes", put(cluster::set_blocked_nodes))
        .route("/backup", post(backup::read))
        .route("/components", post(components::upload))
        .route("/types", get(types::list))
        .route("/types/{type}", get(types::show).put(types::deploy).delete(types::undeploy))
        .route("/types/{type}/versions", get(types::versions))
        .route("/types/{type}/rollback", post(types::rollback))
        .route("/types/{type}/entities", get(entities::list))
        .route("/entities/{type}/{id}", get(entities::show))
        .route("/entities/{type}/{id}/events", get(events::list))
        .route(
            "/entities/{type}/{id}/snapshot",
            get(snapshots::show).post(snapshots::take).delete(snapshots::discard),
        )
        .route("/partitions/{partition}/events", get(feeds::list))
        .route("/traces/{id}", get(traces::show))
        .route("/dead-letters", get(dead_letters::list))
        .route("/entities/{type}/{id}/dead-letters/{letter}", delete(dead_letters::drop))
        .route("/entities/{type}/{id}/dead-letters/{letter}/retry", post(dead_letters::retry))
        .route("/entities/{type}/{id}/timers", get(timers::list))
        .route("/entities/{type}/{id}/timers/{name}", delete(timers::cancel))
        .route("/subscriptions", get(subscriptions::list))
        .route("/subscriptions/{type}/{name}/{change}", post(subscriptions::change))
        .route("/subscriptions/{type}/{name}/retry", post(dead_letters::retry_all))
        .route("/views", get(views::list))
        .route("/views/{view}", put(views::deploy).delete(views::delete))
        .route("/views/{view}/query", post(views::query))
        .fallback(unknown_route)
        .method_not_allowed_fallback(wrong_method)
        .with_state(admin)
}

async fn unknown_route(uri: http::Uri) -> Problem {
    let problem =
        Problem::new(StatusCode::NOT_FOUND, "unknown-route", "nothing is served at this path")
            .with(
                "known",
                &[
                    "GET /healthz",
                    "GET /readyz",
                    "GET /metrics",
                    "GET /status",
                    "GET, PUT /cluster",
                    "GET /cluster/counters",
                    "PUT, DELETE /cluster/nodes/{node}/drain",
                    "POST /cluster/recover",
                    "PUT /chaos/blocked-nodes",
                    "POST /backup",
                    "POST /components",
                    "GET /types",
                    "GET, PUT, DELETE /types/{type}",
                    "GET /types/{type}/versions",
                    "POST /types/{type}/rollback",
                    "GET /types/{type}/entities",
                    "GET /entities/{type}/{id}",
                    "GET /entities/{type}/{id}/events",
                    "GET, POST, DELETE /entities/{type}/{id}/snapshot",
                    "GET /entities/{type}/{id}/timers",
                    "GET /partitions/{partition}/events",
                    "GET /traces/{id}",
                    "GET /dead-letters",
                    "DELETE /entities/{type}/{id}/dead-letters/{letter}",
                    "POST /entities/{type}/{id}/dead-letters/{letter}/retry",
                    "DELETE /entities/{type}/{id}/timers/{name}",
                    "GET /subscriptions",
                    "POST /subscriptions/{type}/{name}/{pause, resume, reset, skip or retry}",
                    "GET /views",
                    "PUT, DELETE /views/{view}",
                    "POST /views/{view}/query",
                ],
            );
    if has_trailing_slash(uri.path()) { problem.noting_trailing_slash() } else { problem }
}

async fn wrong_method(request: AxumRequest) -> Problem {
    let detail = format!("{} is not supported here; see the header Allow", request.method());
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", detail)
}

struct AdminHandler {
    router: Router,
    admin: AdminState,
}

impl AdminHandler {
    async fn route(&self, request: Request<Incoming>) -> Response<Body> {
        let Ok(response) = self.router.clone().oneshot(request.map(Body::new)).await;
        response
    }
}

impl Handler for AdminHandler {
    type Body = Body;

    async fn handle(self: Arc<Self>, request: Request<Incoming>, peer: IpAddr) -> Response<Body> {
        let operator = match access::authenticate(&self.admin.options, request.headers(), peer) {
            Ok(operator) => operator,
            Err(problem) => return problem.into_response(),
        };
        if !access::is_change(&request) {
            return self
                .route(request)
                .await
                .map(|body| end_stream_after(body, operator.remaining()));
        }
        let change = audit::AuditedChange::begin(&operator.name, peer, &request);
        let response = match access::authorize_change(&operator) {
            Ok(()) => self.route(request).await,
            Err(problem) => problem.into_response(),
        };
        change.end(response.status());
        response
    }
}

fn end_stream_after(body: Body, duration: std::time::Duration) -> Body {
    match body.size_hint().exact() {
        Some(_) => body,
        None => Body::from_stream(body.into_data_stream().take_until(tokio::time::sleep(duration))),
    }
}
