//! The role of the cluster in a pair, its changes, and the endpoint that the other cluster calls.

use axum::{
    Json,
    extract::{Request, State},
};
use bytes::Bytes;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use stead_api::{PEER_MESSAGE_BYTES_MAX, Promotion, StandbyError, StandbyStatus};
use utoipa::ToSchema;

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, Binary, read_body, read_json},
};
use crate::{problem::Problem, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![status, exchange, switchover, promote]
}

/// The cluster's role and this node's lag.
#[utoipa::path(get, path = "/standby", responses((status = 200, body = StandbyStatus)))]
async fn status(State(admin): State<AdminState>) -> Json<StandbyStatus> {
    Json(admin.service.standby_status())
}

/// Whether a request is for [`exchange`], which has rules of its own for access and audit.
pub fn is_exchange<B>(request: &http::Request<B>) -> bool {
    request.method() == Method::POST && request.uri().path() == "/standby/exchange"
}

/// Answers a message of the other cluster.
#[utoipa::path(post, path = "/standby/exchange",
    security(("token" = ["standby"])), request_body(content = Binary, content_type = "application/octet-stream"),
    responses((status = 200, body = Binary, content_type = "application/octet-stream")))]
async fn exchange(State(admin): State<AdminState>, request: Request) -> AdminResult<Bytes> {
    let body = read_body(&admin, request, PEER_MESSAGE_BYTES_MAX).await?;
    complete(async move {
        // The whole body is moved here, so that it stays in the memory budget.
        let body = body;
        Ok(admin.service.exchange_with_peer(body.bytes.clone()).await)
    })
    .await
}

/// Makes this standby the primary, and the primary its standby. Nothing is lost.
#[utoipa::path(post, path = "/standby/switchover", responses((status = 200, body = PromotionReport)))]
async fn switchover(State(admin): State<AdminState>) -> AdminResult<Json<PromotionReport>> {
    let promotion = complete(async move { admin.service.switch_over().await }).await?;
    Ok(Json(PromotionReport { done: true, promotion }))
}

/// Options of a forced promotion.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct PromotionRequest {
    /// Carry out the promotion. Otherwise nothing is changed.
    #[serde(default)]
    accept_data_loss: bool,
}

/// What a switchover or a promotion did, or would do.
#[derive(Serialize, ToSchema)]
struct PromotionReport {
    /// Whether it was carried out.
    done: bool,
    #[serde(flatten)]
    promotion: Promotion,
}

/// Makes this cluster the primary without the other one, or reports what that may lose.
#[utoipa::path(post, path = "/standby/promote",
    request_body = PromotionRequest, responses((status = 200, body = PromotionReport)))]
async fn promote(
    State(admin): State<AdminState>,
    request: Request,
) -> AdminResult<Json<PromotionReport>> {
    let PromotionRequest { accept_data_loss } = read_json(&admin, request).await?;
    let promotion = complete(async move { admin.service.promote(!accept_data_loss).await }).await?;
    Ok(Json(PromotionReport { done: accept_data_loss, promotion }))
}

/// Runs an operation to its end even if the client disconnects. An interrupted switchover would leave no primary.
async fn complete<T: Send + 'static>(
    operation: impl Future<Output = Result<T, StandbyError>> + Send + 'static,
) -> AdminResult<T> {
    let result = tokio::spawn(operation).await;
    let result = result.unwrap_or_else(|error| Err(StandbyError::Incomplete(error.to_string())));
    result.map_err(|error| match error {
        StandbyError::Refused(_) => {
            Problem::new(StatusCode::CONFLICT, "refused", error.to_string())
        }
        StandbyError::Incomplete(_) => {
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "incomplete", error.to_string())
        }
    })
}
