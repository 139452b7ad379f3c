//! Uploads of components.

use axum::{
    Json,
    extract::{Request, State},
};
use http::StatusCode;
use stead_api::ComponentInfo;

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, Binary, read_body},
};
use crate::{problem::Problem, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![upload]
}

/// Uploads a component. The body is its Wasm.
#[utoipa::path(post, path = "/components",
    request_body(content((Binary = "application/wasm"), (Binary = "application/octet-stream"))),
    responses((status = 201, body = ComponentInfo)))]
pub async fn upload(
    State(admin): State<AdminState>,
    request: Request,
) -> AdminResult<(StatusCode, Json<ComponentInfo>)> {
    let body = read_body(&admin, request, admin.options.component_bytes_max).await?;
    if body.bytes.is_empty() {
        return Err(Problem::bad_request(
            "malformed-body",
            "the body is empty, but must be a WebAssembly component",
        ));
    }
    let uploaded = admin.service.upload(body.bytes.clone()).await;
    match uploaded {
        Ok(info) => Ok((StatusCode::CREATED, Json(info))),
        Err(error) => Err(admin.deploy_problem(error)),
    }
}
