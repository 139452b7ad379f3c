//! Lists and deletes producers.

use axum::{
    Json,
    extract::{Path, State},
};
use http::StatusCode;
use serde::{Deserialize, Serialize};
use stead_api::ProducerStatus;
use stead_model::ProducerName;
use utoipa::{IntoParams, ToSchema};

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, QueryParameters},
};
use crate::{problem::Problem, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![list, delete]
}

/// The most producers in a page.
const PAGE_SIZE: usize = 1_000;

/// The page that a request selects.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct Page {
    #[param(value_type = Option<String>)]
    after: Option<ProducerName>,
}

#[derive(Serialize, ToSchema)]
pub struct ProducerList {
    producers: Vec<ProducerStatus>,
    /// The `after` of the next page, if there is one.
    #[schema(value_type = Option<String>)]
    next: Option<ProducerName>,
}

/// A page of producers, by name.
#[utoipa::path(get, path = "/producers", params(Page), responses((status = 200, body = ProducerList)))]
pub async fn list(
    State(admin): State<AdminState>,
    QueryParameters(page): QueryParameters<Page>,
) -> AdminResult<Json<ProducerList>> {
    // One more shows whether there is a next page.
    let found = admin.service.producers(page.after, PAGE_SIZE + 1).await;
    let mut producers = found.map_err(|error| admin.call_problem(error))?;
    let has_more = producers.len() > PAGE_SIZE;
    producers.truncate(PAGE_SIZE);
    let next = producers.last().filter(|_| has_more).map(|last| last.name.clone());
    Ok(Json(ProducerList { producers, next }))
}

/// Deletes a producer. Its commands are handled again if it sends them again.
#[utoipa::path(delete, path = "/producers/{name}", responses((status = 204)))]
pub async fn delete(
    State(admin): State<AdminState>,
    Path(name): Path<String>,
) -> AdminResult<StatusCode> {
    let deleted = admin.service.delete_producer(ProducerName::stored(&name)).await;
    match deleted.map_err(|error| admin.call_problem(error))? {
        true => Ok(StatusCode::NO_CONTENT),
        false => Err(Problem::new(
            StatusCode::NOT_FOUND,
            "unknown-producer",
            format!("there is no producer {name:?}; `stead producers` lists them"),
        )),
    }
}
