//! Dead letters: messages that aren't sent any more, because their receivers kept failing.

use axum::{
    Json,
    extract::{Path, State},
};
use futures::{StreamExt, TryStreamExt, stream};
use http::StatusCode;
use serde::Serialize;
use stead_api::DeadLetter;
use stead_model::{Address, EffectId, EffectIdError, SubscriptionId};
use utoipa::ToSchema;

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, PathAddress},
};
use crate::{problem::Problem, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![list, retry_all, retry, drop]
}

/// The most dead letters in a response.
const COUNT_MAX: usize = 1_000;
/// The most dead letters that are retried at the same time.
const CONCURRENT_RETRIES: usize = 32;

/// The response to a listing.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct DeadLetterList {
    dead_letters: Vec<DeadLetter>,
    has_more: bool,
}

/// The oldest dead letters of all entities.
#[utoipa::path(get, path = "/dead-letters", responses((status = 200, body = DeadLetterList)))]
pub async fn list(State(admin): State<AdminState>) -> AdminResult<Json<DeadLetterList>> {
    oldest(&admin, None).await.map(Json)
}

async fn oldest(
    admin: &AdminState,
    subscription: Option<SubscriptionId>,
) -> AdminResult<DeadLetterList> {
    let letters = admin.service.dead_letters(subscription, COUNT_MAX + 1).await;
    let mut dead_letters = letters.map_err(|error| admin.call_problem(error))?;
    let has_more = dead_letters.len() > COUNT_MAX;
    dead_letters.truncate(COUNT_MAX);
    Ok(DeadLetterList { dead_letters, has_more })
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Retried {
    has_more: bool,
    retried: usize,
}

/// Sends the dead letters of a subscription again.
#[utoipa::path(post, path = "/subscriptions/{type}/{name}/retry", responses((status = 200, body = Retried)))]
pub async fn retry_all(
    State(admin): State<AdminState>,
    Path((entity_type, name)): Path<(String, String)>,
) -> AdminResult<Json<Retried>> {
    let of = SubscriptionId::from(format!("{entity_type}/{name}").as_str());
    let DeadLetterList { dead_letters: letters, has_more } = oldest(&admin, Some(of)).await?;
    let retries: Vec<_> = letters
        .iter()
        .filter_map(|letter| {
            Some(admin.service.resolve_dead_letter(
                letter.from.parse().ok()?,
                letter.id.parse().ok()?,
                true,
            ))
        })
        .collect();
    let results = stream::iter(retries).buffer_unordered(CONCURRENT_RETRIES).try_collect().await;
    let results: Vec<bool> = results.map_err(|error| admin.call_problem(error))?;
    let retried = results.into_iter().filter(|existed| *existed).count();
    Ok(Json(Retried { has_more, retried }))
}

/// Sends a message of the entity again.
#[utoipa::path(post, path = "/entities/{type}/{id}/dead-letters/{letter}/retry", responses((status = 204)))]
pub async fn retry(
    State(admin): State<AdminState>,
    PathAddress(from): PathAddress,
    Path((_type, _id, letter)): Path<(String, String, String)>,
) -> AdminResult<StatusCode> {
    resolve(&admin, from, &letter, true).await
}

/// Drops a message of the entity.
#[utoipa::path(delete, path = "/entities/{type}/{id}/dead-letters/{letter}", responses((status = 204)))]
pub async fn drop(
    State(admin): State<AdminState>,
    PathAddress(from): PathAddress,
    Path((_type, _id, letter)): Path<(String, String, String)>,
) -> AdminResult<StatusCode> {
    resolve(&admin, from, &letter, false).await
}

async fn resolve(
    admin: &AdminState,
    from: Address,
    letter: &str,
    is_retried: bool,
) -> AdminResult<StatusCode> {
    let id: EffectId = letter
        .parse()
        .map_err(|error: EffectIdError| Problem::bad_request("malformed-id", error.to_string()))?;
    let resolved = admin.service.resolve_dead_letter(from.clone(), id, is_retried).await;
    match resolved.map_err(|error| admin.call_problem(error))? {
        true => Ok(StatusCode::NO_CONTENT),
        false => Err(Problem::new(
            StatusCode::NOT_FOUND,
            "no-dead-letter",
            format!("{from} has no dead letter {letter}"),
        )),
    }
}
