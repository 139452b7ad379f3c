//! Liveness and readiness checks, and the node's status.

use axum::{
    Json,
    body::Body,
    extract::State,
    response::{IntoResponse, Response},
};
use http::{Request, StatusCode};
use hyper::body::Incoming;
use serde_json::{Value, json};
use stead_api::NodeStatus;

use super::AdminState;

/// `GET /healthz`: succeeds as long as the process responds. A full disk, for example, doesn't
/// count: a restart would not help.
pub async fn alive() -> Json<Value> {
    Json(json!({ "alive": true }))
}

/// `GET /readyz`: whether the node accepts requests, and if not, why.
pub async fn ready(State(admin): State<AdminState>) -> (StatusCode, Json<Value>) {
    let NodeStatus { ready, problems, .. } = admin.service.node_status();
    let status = if ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, Json(json!({ "ready": ready, "problems": problems })))
}

/// Responds to health checks while the node is starting.
pub fn starting(request: &Request<Incoming>) -> Option<Response<Body>> {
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

/// The status of the service, and the address at which it is served.
#[derive(serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct StatusResponse {
    #[serde(flatten)]
    status: NodeStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    ingress_address: Option<std::net::SocketAddr>,
}

/// `GET /status`.
pub async fn status(State(admin): State<AdminState>) -> Json<StatusResponse> {
    Json(StatusResponse {
        status: admin.service.node_status(),
        ingress_address: admin.options.ingress_address,
    })
}
