//! The node's status.

use axum::{Json, extract::State};
use stead_api::NodeStatus;

use super::AdminState;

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
pub async fn show(State(admin): State<AdminState>) -> Json<StatusResponse> {
    Json(StatusResponse {
        status: admin.service.node_status(),
        ingress_address: admin.options.ingress_address,
    })
}
