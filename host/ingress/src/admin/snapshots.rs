//! An entity's snapshots.

use axum::{Json, extract::State};
use http::StatusCode;
use serde::Serialize;
use serde_json::value::RawValue;
use stead_api::EntitySnapshot;
use stead_model::{Address, SequenceNumber, TimestampMs, TypeVersion};
use utoipa::ToSchema;

use super::{
    AdminInner, AdminRoutes, AdminState,
    extract::{AdminResult, PathAddress},
};
use crate::{json::json_or_base64, problem::Problem, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![show, take, discard]
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Snapshot {
    address: String,
    #[schema(value_type = u64)]
    sequence: SequenceNumber,
    #[schema(value_type = u32)]
    version: TypeVersion,
    #[schema(value_type = u64)]
    stored_at: TimestampMs,
    /// The state, if it is JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    state: Option<Box<RawValue>>,
    /// The state, if it isn't JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    state_base64: Option<String>,
}

/// The latest stored snapshot.
#[utoipa::path(get, path = "/entities/{type}/{id}/snapshot", responses((status = 200, body = Snapshot)))]
pub async fn show(
    State(admin): State<AdminState>,
    PathAddress(address): PathAddress,
) -> AdminResult<Json<Snapshot>> {
    let found = admin.service.snapshot(address.clone()).await;
    match found.map_err(|error| admin.call_problem(error))? {
        Some(snapshot) => Ok(view(&admin, &address, snapshot)),
        None => Err(no_snapshot(&address)),
    }
}

/// Replaces the snapshot by one that is computed from all events.
#[utoipa::path(delete, path = "/entities/{type}/{id}/snapshot", responses((status = 204)))]
pub async fn discard(
    State(admin): State<AdminState>,
    PathAddress(address): PathAddress,
) -> AdminResult<StatusCode> {
    let result = admin.service.discard_snapshot(address.clone()).await;
    match result.map_err(|error| admin.call_problem(error))? {
        true => Ok(StatusCode::NO_CONTENT),
        false => Err(no_snapshot(&address)),
    }
}

fn no_snapshot(address: &Address) -> Problem {
    let detail = format!("{address} has no stored snapshot; send a POST to this path to take one");
    Problem::new(StatusCode::NOT_FOUND, "no-snapshot", detail)
}

/// Takes a snapshot.
#[utoipa::path(post, path = "/entities/{type}/{id}/snapshot", responses((status = 200, body = Snapshot)))]
pub async fn take(
    State(admin): State<AdminState>,
    PathAddress(address): PathAddress,
) -> AdminResult<Json<Snapshot>> {
    let result = admin.service.take_snapshot(address.clone()).await;
    let snapshot = result.map_err(|error| admin.call_problem(error))?;
    Ok(view(&admin, &address, snapshot))
}

fn view(admin: &AdminInner, address: &Address, snapshot: EntitySnapshot) -> Json<Snapshot> {
    let types = admin.service.types();
    let deployed = types.iter().find(|t| t.manifest.entity_type == address.entity_type);
    let is_json = deployed.is_none_or(|deployed| deployed.description.state_schema.is_some());
    let EntitySnapshot { sequence, version, stored_at, state } = snapshot;
    let (address, (state, state_base64)) = (address.to_string(), json_or_base64(&state, is_json));
    Json(Snapshot { address, sequence, version, stored_at, state, state_base64 })
}
