//! The endpoint that `stead backup` reads from.

use axum::extract::{Request, State};

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, Binary, read_body},
};
use crate::{problem::Problem, routes::routes, service_errors::call_problem};

pub fn routes() -> AdminRoutes {
    routes![read]
}

/// Reads data for `stead backup`. The body is a `BackupRequest`, encoded with postcard.
#[utoipa::path(post, path = "/backup",
    security(("token" = ["read"])), request_body(content = Binary, content_type = "application/octet-stream"),
    responses((status = 200, body = Binary, content_type = "application/octet-stream")))]
pub async fn read(State(admin): State<AdminState>, request: Request) -> AdminResult<Vec<u8>> {
    let body = read_body(&admin, request, admin.options.json_bytes_max).await?;
    let request = postcard::from_bytes(&body.bytes).map_err(|_| {
        Problem::bad_request("malformed-body", "use `stead backup` of the node's version")
    })?;
    let response = admin.service.backup(request).await.map_err(|error| call_problem(error, &[]))?;
    Ok(postcard::to_stdvec(&response).expect("plain data can be encoded"))
}
