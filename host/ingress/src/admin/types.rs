//! Deployed types and their versions.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Request, State},
};
use http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stead_api::{DeployError, DeployedType, VersionInfo};
use stead_model::{ComponentHash, EntityType, TypeVersion};
use utoipa::ToSchema;

use super::{
    AdminInner, AdminRoutes, AdminState,
    extract::{AdminResult, PathType, read_json},
    hidden_routes,
    reader_warnings::Types,
};
use crate::{check_routes, problem::Problem, routes::routes, service_errors};

pub fn routes() -> AdminRoutes {
    routes![list, show, deploy, undeploy, versions, rollback]
}

#[derive(Serialize, ToSchema)]
struct TypeList {
    types: Vec<Arc<DeployedType>>,
}

/// The deployed types.
#[utoipa::path(get, path = "/types", responses((status = 200, body = TypeList)))]
pub async fn list(State(admin): State<AdminState>) -> Json<Value> {
    Json(json!(TypeList { types: admin.service.types().to_vec() }))
}

/// The current deployment of a type.
#[utoipa::path(get, path = "/types/{type}", responses((status = 200, body = DeployedType)))]
pub async fn show(
    State(admin): State<AdminState>,
    PathType(entity_type): PathType,
) -> AdminResult<Json<Value>> {
    Ok(Json(json!(*find_type(&admin, &entity_type)?)))
}

#[derive(Serialize, ToSchema)]
struct VersionList {
    versions: Vec<VersionInfo>,
}

/// All versions of a type.
#[utoipa::path(get, path = "/types/{type}/versions", responses((status = 200, body = VersionList)))]
pub async fn versions(
    State(admin): State<AdminState>,
    PathType(entity_type): PathType,
) -> AdminResult<Json<Value>> {
    match admin.service.versions(&entity_type) {
        Ok(versions) => Ok(Json(json!(VersionList { versions }))),
        Err(error) => Err(admin.deploy_problem(error)),
    }
}

/// A request to deploy a type.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Deployment {
    #[schema(value_type = String)]
    component: ComponentHash,
    /// The manifest. Its `type` is optional, because the path has it.
    #[schema(value_type = Object)]
    manifest: serde_json::Map<String, Value>,
}

/// Deploys an uploaded component.
#[utoipa::path(put, path = "/types/{type}", request_body = Deployment, responses((status = 200, body = ChangedType)))]
pub async fn deploy(
    State(admin): State<AdminState>,
    PathType(entity_type): PathType,
    request: Request,
) -> AdminResult<Json<Value>> {
    let Deployment { component, mut manifest } = read_json(&admin, request).await?;
    let name = manifest.entry("type").or_insert_with(|| json!(entity_type));
    if name.as_str() != Some(entity_type.as_str()) {
        return Err(manifest_problem(format!(
            "its type is {name}, but the path has {entity_type}"
        )));
    }
    let manifest = serde_json::from_value::<stead_model::Manifest>(Value::Object(manifest))
        .map_err(|error| manifest_problem(error.to_string()))?;
    // The service finds conflicts with other types; malformed routes are found here.
    check_routes([&manifest]).map_err(|error| manifest_problem(error.to_string()))?;
    let previous = find_type(&admin, &entity_type).ok();
    match admin.service.deploy(component, manifest).await {
        Ok(deployed) => Ok(with_warnings(&admin, previous.as_deref(), deployed)),
        Err(error) => Err(admin.deploy_problem(error)),
    }
}

/// A type after a deployment or a rollback.
#[derive(Serialize, ToSchema)]
struct ChangedType {
    #[serde(flatten)]
    deployed: Arc<DeployedType>,
    /// Present if readers of events don't fit the type, or if a collection hides a route.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

fn with_warnings(
    admin: &AdminInner,
    previous: Option<&DeployedType>,
    deployed: Arc<DeployedType>,
) -> Json<Value> {
    let types = admin.service.types();
    let mut warnings = Types(&types).check_deployment(previous, &deployed, &admin.service.views());
    warnings.extend(hidden_routes::warnings(&types, &deployed));
    Json(json!(ChangedType { deployed, warnings }))
}

fn manifest_problem(reason: String) -> Problem {
    service_errors::deploy_problem(DeployError::Manifest(reason), &[])
}

/// A request to roll back to an earlier version.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Rollback {
    #[schema(value_type = u32)]
    version: TypeVersion,
}

/// Makes an earlier version the current one.
#[utoipa::path(post, path = "/types/{type}/rollback",
    request_body = Rollback, responses((status = 200, body = ChangedType)))]
pub async fn rollback(
    State(admin): State<AdminState>,
    PathType(entity_type): PathType,
    request: Request,
) -> AdminResult<Json<Value>> {
    let Rollback { version } = read_json(&admin, request).await?;
    let previous = find_type(&admin, &entity_type).ok();
    match admin.service.rollback(entity_type.clone(), version).await {
        Ok(deployed) => Ok(with_warnings(&admin, previous.as_deref(), deployed)),
        Err(error) => {
            let problem = admin.deploy_problem(error.clone());
            Err(match (error, admin.service.versions(&entity_type)) {
                (DeployError::UnknownVersion(..), Ok(versions)) => {
                    let known: Vec<_> = versions.iter().map(|version| version.version).collect();
                    problem.with("known", &known)
                }
                _ => problem,
            })
        }
    }
}

/// Stops serving a type.
#[utoipa::path(delete, path = "/types/{type}", responses((status = 204)))]
pub async fn undeploy(
    State(admin): State<AdminState>,
    PathType(entity_type): PathType,
) -> AdminResult<StatusCode> {
    match admin.service.undeploy(entity_type).await {
        Ok(()) => Ok(StatusCode::NO_CONTENT),
        Err(error) => Err(admin.deploy_problem(error)),
    }
}

fn find_type(admin: &AdminInner, entity_type: &EntityType) -> Result<Arc<DeployedType>, Problem> {
    let types = admin.service.types();
    let found = types.iter().find(|deployed| deployed.manifest.entity_type == *entity_type);
    found
        .cloned()
        .ok_or_else(|| admin.deploy_problem(DeployError::UnknownType(entity_type.clone())))
}
