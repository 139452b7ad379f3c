//! An entity's timers.

use axum::{
    Json,
    extract::{Path, State},
};
use http::StatusCode;
use serde::Serialize;
use stead_api::TimerReport;
use utoipa::ToSchema;

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, PathAddress},
};
use crate::{problem::Problem, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![list, cancel]
}

/// The response to a listing.
#[derive(Serialize, ToSchema)]
pub struct TimerList {
    timers: Vec<TimerReport>,
}

/// The timers that are set, by name.
#[utoipa::path(get, path = "/entities/{type}/{id}/timers", responses((status = 200, body = TimerList)))]
pub async fn list(
    State(admin): State<AdminState>,
    PathAddress(address): PathAddress,
) -> AdminResult<Json<TimerList>> {
    let service = &admin.service;
    let found = tokio::try_join!(service.timers(address.clone()), service.timer_failures(address));
    let (timers, failures) = found.map_err(|error| admin.call_problem(error))?;
    let reports = timers.into_iter().map(|timer| {
        let failure = failures.iter().find(|one| (&*one.name, one.due) == (&timer.name, timer.due));
        let last_error = failure.map(|failure| failure.last_error.to_string());
        TimerReport { timer, failures: failure.map_or(0, |failure| failure.failures), last_error }
    });
    Ok(Json(TimerList { timers: reports.collect() }))
}

/// Cancels a timer.
#[utoipa::path(delete, path = "/entities/{type}/{id}/timers/{name}", responses((status = 204)))]
pub async fn cancel(
    State(admin): State<AdminState>,
    PathAddress(address): PathAddress,
    Path((_type, _id, name)): Path<(String, String, String)>,
) -> AdminResult<StatusCode> {
    let cancelled = admin.service.cancel_timer(address.clone(), name.clone()).await;
    match cancelled.map_err(|error| admin.call_problem(error))? {
        true => Ok(StatusCode::NO_CONTENT),
        false => Err(Problem::new(
            StatusCode::NOT_FOUND,
            "no-timer",
            format!("{address} has no timer {name:?}"),
        )),
    }
}
