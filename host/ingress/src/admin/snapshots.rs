//! An entity's snapshots.

use axum::{
    extract::State,
    response::{IntoResponse, Response},
};
use http::{StatusCode, header::CONTENT_TYPE};
use stead_api::EntitySnapshot;
use stead_model::Address;

use super::{
    AdminInner, AdminState,
    extract::{AdminResult, PathAddress},
};
use crate::{json::ObjectWriter, problem::Problem};

/// `GET /entities/{type}/{id}/snapshot`: the latest stored snapshot.
pub async fn show(
    State(admin): State<AdminState>,
    PathAddress(address): PathAddress,
) -> AdminResult<Response> {
    let found = admin.service.snapshot(address.clone()).await;
    match found.map_err(|error| admin.call_problem(error))? {
        Some(snapshot) => Ok(view(&admin, &address, &snapshot)),
        None => Err(no_snapshot(&address)),
    }
}

/// `DELETE /entities/{type}/{id}/snapshot`: replaces the snapshot by one that is computed from all events.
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

/// `POST /entities/{type}/{id}/snapshot`: takes a snapshot.
pub async fn take(
    State(admin): State<AdminState>,
    PathAddress(address): PathAddress,
) -> AdminResult<Response> {
    let result = admin.service.take_snapshot(address.clone()).await;
    let snapshot = result.map_err(|error| admin.call_problem(error))?;
    Ok(view(&admin, &address, &snapshot))
}

fn view(admin: &AdminInner, address: &Address, snapshot: &EntitySnapshot) -> Response {
    let types = admin.service.types();
    let deployed = types.iter().find(|t| t.manifest.entity_type == address.entity_type);
    let is_json = deployed.is_none_or(|deployed| deployed.description.state_schema.is_some());
    let mut object = ObjectWriter::new();
    object
        .field("address", &address.to_string())
        .field("sequence", &snapshot.sequence)
        .field("version", &snapshot.version)
        .field("stored-at", &snapshot.stored_at)
        .bytes("state", &snapshot.state, is_json);
    ([(CONTENT_TYPE, "application/json")], object.finish()).into_response()
}
