//! The endpoint that `stead backup` reads from.

use axum::extract::{Request, State};

use super::{
    AdminState,
    extract::{AdminResult, read_body},
};
use crate::{problem::Problem, service_errors::call_problem};

/// `POST /backup`: the body is a [`BackupRequest`](stead_api::BackupRequest).
pub async fn read(State(admin): State<AdminState>, request: Request) -> AdminResult<Vec<u8>> {
    let body = read_body(&admin, request, admin.options.json_bytes_max).await?;
    let request = postcard::from_bytes(&body.bytes).map_err(|_| {
        Problem::bad_request("malformed-body", "use `stead backup` of the node's version")
    })?;
    let response = admin.service.backup(request).await.map_err(|error| call_problem(error, &[]))?;
    Ok(postcard::to_stdvec(&response).expect("plain data can be encoded"))
}
