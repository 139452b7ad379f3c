//! Lists entities, and shows the status of one.

use axum::{Json, extract::State};
use serde::{Deserialize, Serialize};
use stead_api::EntityStatus;
use stead_model::EntityId;
use utoipa::{IntoParams, ToSchema};

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, PathAddress, PathType, QueryParameters},
};
use crate::routes::routes;

pub fn routes() -> AdminRoutes {
    routes![list, show]
}

/// The page size if the request has no `limit`.
const PAGE_SIZE_DEFAULT: usize = 100;
/// The largest page size.
const PAGE_SIZE_MAX: usize = 1_000;

/// The page that a request selects.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct Page {
    #[param(value_type = Option<String>)]
    after: Option<EntityId>,
    limit: Option<usize>,
}

#[derive(Serialize, ToSchema)]
pub struct EntityList {
    #[schema(value_type = Vec<String>)]
    entities: Vec<EntityId>,
    /// The `after` of the next page, if there is one.
    #[schema(value_type = Option<String>)]
    next: Option<EntityId>,
}

/// A page of ids, in order.
#[utoipa::path(get, path = "/types/{type}/entities", params(Page), responses((status = 200, body = EntityList)))]
pub async fn list(
    State(admin): State<AdminState>,
    PathType(entity_type): PathType,
    QueryParameters(page): QueryParameters<Page>,
) -> AdminResult<Json<EntityList>> {
    admin.check_has_entities(&entity_type)?;
    let limit = page.limit.unwrap_or(PAGE_SIZE_DEFAULT).clamp(1, PAGE_SIZE_MAX);
    // One id more than requested shows whether there is a next page.
    let found = admin.service.entities(entity_type, page.after, limit + 1).await;
    let mut entities = found.map_err(|error| admin.call_problem(error))?;
    let more = entities.len() > limit;
    entities.truncate(limit);
    let next = if more { entities.last().cloned() } else { None };
    Ok(Json(EntityList { entities, next }))
}

/// The entity's status.
#[utoipa::path(get, path = "/entities/{type}/{id}", responses((status = 200, body = EntityStatus)))]
pub async fn show(
    State(admin): State<AdminState>,
    PathAddress(address): PathAddress,
) -> AdminResult<Json<EntityStatus>> {
    let status = admin.service.entity_status(address).await;
    status.map(Json).map_err(|error| admin.call_problem(error))
}
