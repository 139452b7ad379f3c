//! The admin API. Each subject's file has its handlers, their descriptions, and the list of its routes.
//!
//! The router, the OpenAPI description, the roles and the response to an unknown path all follow from those.
//! A `GET` needs the role `read`. Other methods need `operate` and are audited, unless the handler's
//! description says `security(("token" = ["read"]))`. They are refused unless the cluster is the primary.
//!
//! It is an ordinary axum router, because speed doesn't matter here.

mod access;
mod audit;
mod backup;
mod cluster;
mod collections;
mod components;
mod dead_letters;
mod entities;
mod event_stream;
mod events;
mod extract;
mod feeds;
mod hidden_routes;
mod merged_feed;
mod openapi;
mod primary_only;
mod producers;
mod reader_warnings;
mod snapshots;
mod standby;
mod status;
mod subscriptions;
mod timers;
mod traces;
mod types;
mod views;

use std::{future::Future, net::IpAddr, sync::Arc};

use axum::{
    Router,
    body::{Body, HttpBody as _},
    extract::State,
    response::IntoResponse as _,
};
use futures::{StreamExt as _, future::BoxFuture};
use http::{Method, Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use stead_api::Service;
use stead_auth::Role;
use tokio::sync::{Semaphore, watch};
use tower::ServiceExt;
use utoipa_axum::router::OpenApiRouter;

use crate::{
    AdminOptions, ConnectionCounts,
    feed_pages::FeedPages,
    monitoring,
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
            let service = service.await;
            let (router, handlers) = routes(Arc::clone(&service)).split_for_parts();
            let admin = Arc::new(AdminInner {
                feed_pages: FeedPages::new(Arc::clone(&service), seen.clone()),
                service,
                description: openapi::Description::new(&handlers),
                body_budget: BodyBudget::new(&options.bodies),
                followers: Arc::new(Semaphore::new(options.followers_max)),
                options,
                phase: seen,
            });
            let router = router.fallback(unknown_route).method_not_allowed_fallback(wrong_method);
            let router = router.with_state(Arc::clone(&admin));
            Arc::new(AdminHandler { router, admin, exchanges: audit::ExchangeAudit::default() })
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
    description: openapi::Description,
    body_budget: Arc<BodyBudget>,
    followers: Arc<Semaphore>,
    feed_pages: FeedPages,
    options: AdminOptions,
    phase: watch::Receiver<Phase>,
}

type AdminState = Arc<AdminInner>;
type AdminRoutes = OpenApiRouter<AdminState>;

impl AdminInner {
    /// The names of the deployed types, to be listed in the response to an unknown type.
    fn type_names(&self) -> Vec<String> {
        let types = self.service.types();
        types.iter().map(|deployed| deployed.manifest.entity_type.to_string()).collect()
    }
}

fn routes(service: Arc<dyn Service>) -> AdminRoutes {
    monitoring::routes(service)
        .merge(status::routes())
        .merge(cluster::routes())
        .merge(standby::routes())
        .merge(backup::routes())
        .merge(components::routes())
        .merge(types::routes())
        .merge(entities::routes())
        .merge(events::routes())
        .merge(snapshots::routes())
        .merge(feeds::routes())
        .merge(merged_feed::routes())
        .merge(traces::routes())
        .merge(timers::routes())
        .merge(dead_letters::routes())
        .merge(subscriptions::routes())
        .merge(producers::routes())
        .merge(views::routes())
        .merge(collections::routes())
        .merge(openapi::routes())
}

async fn unknown_route(State(admin): State<AdminState>, uri: Uri) -> Problem {
    let problem =
        Problem::new(StatusCode::NOT_FOUND, "unknown-route", "nothing is served at this path")
            .with("known", &admin.description.routes);
    if has_trailing_slash(uri.path()) { problem.noting_trailing_slash() } else { problem }
}

async fn wrong_method(method: Method) -> Problem {
    let detail = format!("{method} is not supported here; see the header Allow");
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", detail)
}

struct AdminHandler {
    router: Router,
    admin: AdminState,
    exchanges: audit::ExchangeAudit,
}

impl AdminHandler {
    async fn route(&self, request: Request<Incoming>) -> Response<Body> {
        let Ok(response) = self.router.clone().oneshot(request.map(Body::new)).await;
        response
    }

    async fn handle_exchange(&self, request: Request<Incoming>, peer: IpAddr) -> Response<Body> {
        let operator = access::authenticate(&self.admin.options, request.headers(), peer);
        let access = operator.and_then(|operator| {
            let access = access::authorize_peer(&operator);
            self.exchanges.record(&operator.name, peer, access.is_ok());
            access
        });
        match access {
            Ok(()) => self.route(request).await,
            // Releases without standbys refuse the token, too. This member tells the other cluster that it isn't one.
            Err(problem) => problem.with("needed-role", &Role::Standby).into_response(),
        }
    }
}

impl Handler for AdminHandler {
    type Body = Body;

    async fn handle(self: Arc<Self>, request: Request<Incoming>, peer: IpAddr) -> Response<Body> {
        if standby::is_exchange(&request) {
            return self.handle_exchange(request, peer).await;
        }
        let operator = match access::authenticate(&self.admin.options, request.headers(), peer) {
            Ok(operator) => operator,
            Err(problem) => return problem.into_response(),
        };
        if !access::is_change(&request, &self.admin.description.reads) {
            return self
                .route(request)
                .await
                .map(|body| end_stream_after(body, operator.remaining()));
        }
        let change = audit::AuditedChange::begin(&operator.name, peer, &request);
        let access = access::authorize_change(&operator).and_then(|()| {
            primary_only::check(request.uri().path(), self.admin.service.standby_status())
        });
        let response = match access {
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
