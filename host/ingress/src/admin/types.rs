//! Deployed types and their versions.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Request, State},
};
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use stead_api::{DeployError, DeployedType};
use stead_model::{ComponentHash, EntityType, TypeVersion};

use super::{
    AdminInner, AdminState,
    extract::{AdminResult, PathType, read_json},
    reader_warnings::Types,
};
use crate::{check_routes, problem::Problem, service_errors};

/// `GET /types`.
pub async fn list(State(admin): State<AdminState>) -> Json<Value> {
    let types = admin.service.types();
    let types: Vec<&DeployedType> = types.iter().map(AsRef::as_ref).collect();
    Json(json!({ "types": types }))
}

/// `GET /types/{type}`.
pub async fn show(
    State(admin): State<AdminState>,
    PathType(entity_type): PathType,
) -> AdminResult<Json<Value>> {
    Ok(Json(json!(*find_type(&admin, &entity_type)?)))
}

/// `GET /types/{type}/versions`.
pub async fn versions(
    State(admin): State<AdminState>,
    PathType(entity_type): PathType,
) -> AdminResult<Json<Value>> {
    match admin.service.versions(&entity_type) {
        Ok(versions) => Ok(Json(json!({ "versions": versions }))),
        Err(error) => Err(admin.deploy_problem(error)),
    }
}

/// A request to deploy a type.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Deployment {
    component: ComponentHash,
    /// The manifest. Its `type` is optional, because the path has it.
    manifest: serde_json::Map<String, Value>,
}

/// `PUT /types/{type}`: deploys an uploaded component.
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
        Ok(deployed) => Ok(with_warnings(&admin, previous.as_deref(), &deployed)),
        Err(error) => Err(admin.deploy_problem(error)),
    }
}

/// The type after a change, with the member `warnings` if readers of events don't fit it.
fn with_warnings(
    admin: &AdminInner,
    previous: Option<&DeployedType>,
    new: &DeployedType,
) -> Json<Value> {
    let warnings =
        Types(&admin.service.types()).check_deployment(previous, new, &admin.service.views());
    let mut document = json!(new);
    if let Some(members) = document.as_object_mut().filter(|_| !warnings.is_empty()) {
        members.insert("warnings".into(), json!(warnings));
    }
    Json(document)
}

fn manifest_problem(reason: String) -> Problem {
    service_errors::deploy_problem(DeployError::Manifest(reason), &[])
}

/// A request to roll back to an earlier version.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Rollback {
    version: TypeVersion,
}

/// `POST /types/{type}/rollback`: makes an earlier version the current one.
pub async fn rollback(
    State(admin): State<AdminState>,
    PathType(entity_type): PathType,
    request: Request,
) -> AdminResult<Json<Value>> {
    let Rollback { version } = read_json(&admin, request).await?;
    let previous = find_type(&admin, &entity_type).ok();
    match admin.service.rollback(entity_type.clone(), version).await {
        Ok(deployed) => Ok(with_warnings(&admin, previous.as_deref(), &deployed)),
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

/// `DELETE /types/{type}`: stops serving a type.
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
