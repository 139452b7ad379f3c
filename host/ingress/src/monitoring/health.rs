//! Liveness and readiness checks.

use std::sync::Arc;

use axum::{
    Json,
    body::Body,
    extract::State,
    response::{IntoResponse, Response},
};
use http::{Request, StatusCode, Uri};
use hyper::body::Incoming;
use serde::Serialize;
use stead_api::{NodeStatus, Service};
use utoipa::ToSchema;

#[derive(Serialize, ToSchema)]
pub struct Liveness {
    alive: bool,
}

#[derive(Serialize, ToSchema)]
pub struct Readiness {
    problems: Vec<String>,
    ready: bool,
}

/// Succeeds as long as the process responds. A full disk, for example, doesn't
/// count: a restart would not help.
#[utoipa::path(get, path = "/healthz", responses((status = 200, body = Liveness)))]
pub async fn alive() -> Json<Liveness> {
    Json(Liveness { alive: true })
}

/// Whether the node accepts requests, and if not, why. With `?replicated`, a new node is ready only
/// when it has its replicas.
#[utoipa::path(get, path = "/readyz",
    params(("replicated" = Option<String>, Query, description = "Has no value, and no equals sign.")),
    responses((status = 200, body = Readiness), (status = 503, body = Readiness)))]
pub async fn ready(
    State(service): State<Arc<dyn Service>>,
    uri: Uri,
) -> (StatusCode, Json<Readiness>) {
    let NodeStatus { mut ready, mut problems, .. } = service.node_status();
    for problem in &mut problems {
        problem.truncate(problem.find(stead_api::PRIVATE_DETAIL).unwrap_or(problem.len()));
    }
    if ready && uri.query() == Some("replicated") && service.awaits_replicas().await {
        ready = false;
        problems.push(
            "this node is new, and replicas are still missing or views are being built; see `stead cluster status`".into(),
        );
    }
    let status = if ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, Json(Readiness { problems, ready }))
}

/// Responds to health checks while the node is starting.
pub fn respond_while_starting(request: &Request<Incoming>) -> Option<Response<Body>> {
    match (request.method(), request.uri().path()) {
        (&http::Method::GET, "/healthz") => Some(Json(Liveness { alive: true }).into_response()),
        (&http::Method::GET, "/readyz") => {
            let problems = vec!["the node is starting and reads its journal".into()];
            let body = Json(Readiness { problems, ready: false });
            Some((StatusCode::SERVICE_UNAVAILABLE, body).into_response())
        }
        _ => None,
    }
}
