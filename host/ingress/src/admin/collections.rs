//! The node's copy of the collections, and what operators change in it.

use axum::{Json, extract::State};
use http::StatusCode;
use serde::Serialize;
use stead_api::CollectionsStatus;
use utoipa::ToSchema;

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, PathNode, PathType},
};
use crate::{routes::routes, service_errors::collection_problem};

pub fn routes() -> AdminRoutes {
    routes![status, clear, forget_member]
}

/// The state of this node's copy of the collections.
#[utoipa::path(get, path = "/collections", responses((status = 200, body = CollectionsStatus)))]
pub async fn status(State(admin): State<AdminState>) -> Json<CollectionsStatus> {
    Json(admin.service.collections_status())
}

/// The result of clearing a collection.
#[derive(Serialize, ToSchema)]
pub struct ClearedCollection {
    /// The number of keys that were deleted.
    deleted: u64,
}

/// Deletes all keys that this node has of a collection, also of an undeployed one.
#[utoipa::path(delete, path = "/collections/{type}/keys", responses((status = 200, body = ClearedCollection)))]
pub async fn clear(
    State(admin): State<AdminState>,
    PathType(name): PathType,
) -> AdminResult<Json<ClearedCollection>> {
    let deleted = admin.service.clear_collection(name).await.map_err(collection_problem)?;
    Ok(Json(ClearedCollection { deleted }))
}

/// Stops waiting for an absent node. If it returns, it loses the updates that no other node has.
#[utoipa::path(delete, path = "/collection-members/{node}", responses((status = 204)))]
pub async fn forget_member(
    State(admin): State<AdminState>,
    PathNode(node): PathNode,
) -> AdminResult<StatusCode> {
    admin.service.forget_member(node).await.map_err(collection_problem)?;
    Ok(StatusCode::NO_CONTENT)
}
