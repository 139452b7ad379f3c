//! Traces: everything that a request has caused.

use axum::{
    Json,
    extract::{Path, State},
};
use http::StatusCode;
use serde::Serialize;
use stead_api::TracedCommand;
use stead_model::TraceId;
use utoipa::ToSchema;

use super::{AdminRoutes, AdminState, extract::AdminResult};
use crate::{problem::Problem, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![show]
}

/// The most commands in a response.
const COUNT_MAX: usize = 1_000;

/// The response to a request for a trace.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Trace {
    /// Whether the trace has more commands than the response.
    is_truncated: bool,
    /// The commands, ordered by time. Their ids and those of their parents make a tree.
    commands: Vec<TracedCommand>,
}

/// The commands of a trace. The id is that of the trace, or of a client's request.
#[utoipa::path(get, path = "/traces/{id}", responses((status = 200, body = Trace)))]
pub async fn show(
    State(admin): State<AdminState>,
    Path(id): Path<String>,
) -> AdminResult<Json<Trace>> {
    let ids = TraceId::candidates(&id)
        .map_err(|error| Problem::bad_request("malformed-id", error.to_string()))?;
    let traced = admin.service.trace(ids, COUNT_MAX).await;
    let commands = traced.map_err(|error| admin.call_problem(error))?;
    if commands.is_empty() {
        let detail = format!(
            "no trace {id} is stored: the request has caused no message, timer or HTTP request, or the \
             trace is older than a day"
        );
        return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-trace", detail));
    }
    Ok(Json(Trace { is_truncated: commands.len() >= COUNT_MAX, commands }))
}
