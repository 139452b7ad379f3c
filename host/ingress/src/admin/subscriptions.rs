//! The subscriptions and webhooks of entity types.

use axum::{
    Json,
    extract::{Path, RawQuery, State},
};
use http::StatusCode;
use serde::Serialize;
use stead_api::SubscriptionReport;
use stead_model::{SubscriptionChange, TimestampMs, parse_timestamp};
use utoipa::ToSchema;

use super::{AdminRoutes, AdminState, extract::AdminResult};
use crate::{problem::Problem, query_pairs, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![list, change]
}

/// The response to a listing.
#[derive(Serialize, ToSchema)]
pub struct SubscriptionList {
    subscriptions: Vec<SubscriptionReport>,
}

/// How far each subscription has read the events of each partition.
#[utoipa::path(get, path = "/subscriptions", responses((status = 200, body = SubscriptionList)))]
pub async fn list(State(admin): State<AdminState>) -> AdminResult<Json<SubscriptionList>> {
    let (statuses, problems) =
        tokio::join!(admin.service.subscriptions(), admin.service.subscription_problems());
    let statuses = statuses.map_err(|error| admin.call_problem(error))?;
    Ok(Json(SubscriptionList { subscriptions: SubscriptionReport::join(statuses, problems) }))
}

/// Pauses, resumes, resets or skips a subscription.
#[utoipa::path(post, path = "/subscriptions/{type}/{name}/{change}",
    responses((status = 204)), params(
    ("change" = String, Path, pattern = "^(pause|resume|reset|skip)$"),
    ("to" = Option<String>, Query, description = "For reset and skip: a time in the format of RFC 3339.")))]
pub async fn change(
    State(admin): State<AdminState>,
    Path((entity_type, name, change)): Path<(String, String, String)>,
    RawQuery(query): RawQuery,
) -> AdminResult<StatusCode> {
    let entity_type = entity_type
        .parse()
        .map_err(|error| Problem::bad_request("malformed-path", format!("{error}")))?;
    let change = match (change.as_str(), time_in(&query.unwrap_or_default())?) {
        ("pause", None) => SubscriptionChange::Pause,
        ("resume", None) => SubscriptionChange::Resume,
        ("reset", to) => SubscriptionChange::Reset(to),
        ("skip", to) => SubscriptionChange::Skip(to),
        _ => {
            let detail = "the changes are pause, resume, reset?to=TIME and skip?to=TIME";
            return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-route", detail));
        }
    };
    let changed = admin.service.change_subscription(entity_type, name, change).await;
    changed.map(|()| StatusCode::NO_CONTENT).map_err(|error| admin.deploy_problem(error))
}

/// The parameter `to` of a query string.
fn time_in(query: &str) -> Result<Option<TimestampMs>, Problem> {
    let malformed = |detail: String| Problem::bad_request("malformed-argument", detail);
    match query_pairs::parse(query)?.as_slice() {
        [] => Ok(None),
        [(name, time)] if name == "to" => {
            parse_timestamp(time).map(Some).map_err(|error| malformed(format!("to: {error}")))
        }
        _ => Err(malformed("the only parameter is to=TIME".into())),
    }
}
