//! The node's status.

use axum::{Json, extract::State};
use stead_api::{NodeStatus, StandbyStatus};
use utoipa::ToSchema;

use super::{AdminRoutes, AdminState};
use crate::routes::routes;

pub fn routes() -> AdminRoutes {
    routes![show]
}

/// The status of the service, and the address at which it is served.
#[derive(serde::Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct StatusResponse {
    #[serde(flatten)]
    status: NodeStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    ingress_address: Option<std::net::SocketAddr>,
    standby: StandbyStatus,
}

/// The node's status.
#[utoipa::path(get, path = "/status", responses((status = 200, body = StatusResponse)))]
pub async fn show(State(admin): State<AdminState>) -> Json<StatusResponse> {
    Json(StatusResponse {
        status: admin.service.node_status(),
        ingress_address: admin.options.ingress_address,
        standby: admin.service.standby_status(),
    })
}
