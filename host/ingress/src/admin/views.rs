//! Views: tables that follow the events of entities.

use std::collections::BTreeMap;

use axum::{
    Json,
    extract::{Request, State},
    response::{IntoResponse, Response},
};
use http::{StatusCode, header::CONTENT_TYPE};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use stead_api::{ViewParameter, ViewQuery, ViewStatus};
use stead_model::SequenceNumber;
use utoipa::ToSchema;

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, PathView, read_body, read_json},
    reader_warnings::Types,
};
use crate::{problem::Problem, read_your_writes, routes::routes, service_errors, view_response};

pub fn routes() -> AdminRoutes {
    routes![list, deploy, delete, query]
}

/// The response to a listing.
#[derive(Serialize, ToSchema)]
pub struct ViewList {
    views: Vec<ViewStatus>,
}

/// This node's copies of the views.
#[utoipa::path(get, path = "/views", responses((status = 200, body = ViewList)))]
pub async fn list(State(admin): State<AdminState>) -> Json<ViewList> {
    let (types, mut views) = (admin.service.types(), admin.service.views());
    for view in &mut views {
        let warnings = Types(&types).check_view(view);
        view.warnings.extend(warnings);
    }
    Json(ViewList { views })
}

/// The response to a deployment.
#[derive(Serialize, ToSchema)]
pub struct DeployedView {
    #[schema(value_type = u64)]
    version: SequenceNumber,
}

/// Creates or replaces a view. The body is the content of its file.
#[utoipa::path(put, path = "/views/{view}", request_body = String, responses((status = 200, body = DeployedView)))]
pub async fn deploy(
    State(admin): State<AdminState>,
    PathView(name): PathView,
    request: Request,
) -> AdminResult<Json<DeployedView>> {
    let body = read_body(&admin, request, admin.options.json_bytes_max).await?;
    let sql = stead_model::text_encoding::decode_text(&body.bytes)
        .map_err(|error| Problem::bad_request("malformed-body", error.to_string()))?
        .into_owned();
    let deployed = admin.service.deploy_view(name, sql).await;
    let version = deployed.map_err(service_errors::view_problem)?;
    Ok(Json(DeployedView { version }))
}

/// Deletes a view.
#[utoipa::path(delete, path = "/views/{view}", responses((status = 204)))]
pub async fn delete(
    State(admin): State<AdminState>,
    PathView(name): PathView,
) -> AdminResult<StatusCode> {
    let deleted = admin.service.delete_view(name).await;
    deleted.map(|()| StatusCode::NO_CONTENT).map_err(service_errors::view_problem)
}

/// A statement that only reads.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SqlQuery {
    sql: String,
    #[serde(default)]
    #[schema(value_type = Object)]
    parameters: BTreeMap<String, Box<RawValue>>,
}

/// Returns the rows of any statement that only reads.
#[utoipa::path(post, path = "/views/{view}/query",
    security(("token" = ["read"])), request_body = SqlQuery,
    params(("Stead-After" = Option<String>, Header, description = "Entities whose events the rows must include.")),
    responses((status = 200, body = Vec<Object>, headers(("Stead-Ignored-Entities" = u64)))))]
pub async fn query(
    State(admin): State<AdminState>,
    PathView(name): PathView,
    request: Request,
) -> AdminResult<Response> {
    let after = read_your_writes::entities(request.headers())?;
    let SqlQuery { sql, parameters } = read_json(&admin, request).await?;
    let parameters = parameters.into_iter().map(|(name, json)| parameter(name, json.get()));
    let query = ViewQuery::Sql { sql, parameters: parameters.collect::<Result<_, _>>()? };
    let rows = admin.service.query_view(name.clone(), query, after).await;
    let rows = rows.map_err(service_errors::view_problem)?;
    let response = ([(CONTENT_TYPE, "application/json")], rows).into_response();
    Ok(view_response::mark_ignored(&*admin.service, &name, response))
}

/// A number gets the value that it would have as the field of an event.
fn parameter(name: String, json: &str) -> Result<(String, ViewParameter), Problem> {
    let value = match serde_json::from_str(json) {
        Ok(ViewParameter::Real(_)) => ViewParameter::of_number(json),
        Ok(value) => value,
        Err(_) => {
            let detail =
                format!("the parameter {name:?} is not null, a boolean, a number or a string");
            return Err(Problem::bad_request("malformed-body", detail));
        }
    };
    Ok((name, value))
}
