//! The subscriptions and webhooks of entity types.

use axum::{Json, extract::State};
use serde::Serialize;
use stead_api::SubscriptionStatus;

use super::{AdminState, extract::AdminResult};

/// The response to a listing.
#[derive(Serialize)]
pub struct SubscriptionList {
    subscriptions: Vec<SubscriptionStatus>,
}

/// `GET /subscriptions`: how far each subscription has read the events of each partition.
pub async fn list(State(admin): State<AdminState>) -> AdminResult<Json<SubscriptionList>> {
    let subscriptions = admin.service.subscriptions().await;
    let subscriptions = subscriptions.map_err(|error| admin.call_problem(error))?;
    Ok(Json(SubscriptionList { subscriptions }))
}
