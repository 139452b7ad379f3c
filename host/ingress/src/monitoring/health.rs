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
use serde_json::{Value, json};
use stead_api::{NodeStatus, Service};

/// `GET /healthz`: succeeds as long as the process responds. A full disk, for example, doesn't
/// count: a restart would not help.
pub async fn alive() -> Json<Value> {
    Json(json!({ "alive": true }))
}

/// `GET /readyz`: whether the node accepts requests, and if not, why. With `?replicated`, a new node is ready only
/// when it has its replicas.
pub async fn ready(State(service): State<Arc<dyn Service>>, uri: Uri) -> (StatusCode, Json<Value>) {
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
    (status, Json(json!({ "ready": ready, "problems": problems })))
}

/// Responds to health checks while the node is starting.
pub fn respond_while_starting(request: &Request<Incoming>) -> Option<Response<Body>> {
    match (request.method(), request.uri().path()) {
        (&http::Method::GET, "/healthz") => Some(Json(json!({ "alive": true })).into_response()),
        (&http::Method::GET, "/readyz") => {
            let problems = ["the node is starting and reads its journal"];
            let body = Json(json!({ "ready": false, "problems": problems }));
            Some((StatusCode::SERVICE_UNAVAILABLE, body).into_response())
        }
        _ => None,
    }
}
