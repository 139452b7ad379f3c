//! Maps errors of the [service](stead_api::Service) to HTTP problems.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::{HeaderValue, StatusCode};
use stead_api::{CallError, ClusterChangeError, CollectionError, DeployError, ViewError};
use stead_model::{EntityType, Rejection, RequestId};

use crate::{
    json,
    problem::{PRIMARY, Problem},
};

/// When to retry, in milliseconds, after an error that doesn't say.
const RETRY_AFTER_MS: u64 = 1_000;

/// The most entries in a problem's `known` member.
const KNOWN_NAMES_MAX: usize = 200;

/// The problem for a failed call. `known_types` are listed if the type is unknown.
#[must_use]
pub fn call_problem(error: CallError, known_types: &[String]) -> Problem {
    let text = error.to_string();
    match error {
        CallError::Rejected(rejection) => rejection_problem(rejection),
        CallError::UnknownType(_) => unknown_type_problem(text, known_types),
        CallError::UnknownOperation { kind: operation, known, .. } => {
            let kind = if operation == "query" { "unknown-query" } else { "unknown-command" };
            Problem::new(StatusCode::NOT_FOUND, kind, text).with("known", &known)
        }
        CallError::KeyReused(id) => {
            Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "idempotency-key-reused", text)
                .with_request_id(&id.to_string())
        }
        CallError::MailboxFull { retry_after_ms } => {
            Problem::new(StatusCode::TOO_MANY_REQUESTS, "mailbox-full", text)
                .retry_after_ms(retry_after_ms)
        }
        CallError::Unavailable { retry_after_ms, .. } => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                .retry_after_ms(retry_after_ms)
        }
        CallError::CircuitOpen { retry_after_ms, .. } => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "circuit-open", text)
                .retry_after_ms(retry_after_ms)
        }
        CallError::DiskFull { retry_after_ms, .. } => {
            Problem::new(StatusCode::INSUFFICIENT_STORAGE, "disk-full", text)
                .retry_after_ms(retry_after_ms)
        }
        CallError::OutcomeUnknown { request, reason } => {
            let detail = outcome_unknown_detail(&reason, &request);
            Problem::new(StatusCode::GATEWAY_TIMEOUT, "outcome-unknown", detail)
                .with_request_id(&request.to_string())
        }
        CallError::DeadlinePassed => {
            Problem::new(StatusCode::GATEWAY_TIMEOUT, "deadline-passed", text)
        }
        CallError::Guest { incident, .. } => {
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "entity-failed", text)
                .with("incident", &incident)
        }
        CallError::ReplayFailed { .. } => {
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "replay-failed", text)
        }
        // Not 504: some clients would repeat the request by themselves.
        CallError::LeadersCrashed { .. } | CallError::EngineCrashed => {
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "leaders-crashed", text)
        }
        CallError::NotPrimary { primary } => not_primary_problem(text, primary),
        CallError::TooManyProducers(_) => {
            Problem::new(StatusCode::INSUFFICIENT_STORAGE, "too-many-producers", text)
        }
    }
}

/// `503` for a request that only the primary serves. The ingress makes it a
/// [redirection](Problem::redirecting_to_primary) if the primary is known.
fn not_primary_problem(text: String, primary: Option<String>) -> Problem {
    let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-primary", text);
    match primary.and_then(|url| Some((HeaderValue::try_from(&url).ok()?, url))) {
        Some((header, url)) => problem.with("primary", &url).with_header(PRIMARY, header),
        None => problem.retry_after_ms(RETRY_AFTER_MS),
    }
}

/// Explains how to learn the outcome of a command that may or may not be recorded.
#[must_use]
pub fn outcome_unknown_detail(reason: &str, request: &RequestId) -> String {
    format!(
        "{reason}; the command may or may not be recorded: retry with the header \
         `Idempotency-Key: {request}` to get its outcome"
    )
}

/// `404` for a type that is not deployed, with a list of those that are.
#[must_use]
pub fn unknown_type_problem(text: String, known: &[String]) -> Problem {
    let detail = match known {
        [] => text,
        known => format!("{text}; deployed types: {}", join_names(known)),
    };
    let known = known.get(..KNOWN_NAMES_MAX).unwrap_or(known);
    Problem::new(StatusCode::NOT_FOUND, "unknown-type", detail).with("known", known)
}

/// Joins names for a sentence, at most 20 of them.
#[must_use]
pub fn join_names(names: &[String]) -> String {
    const SHOWN_MAX: usize = 20;
    match names.get(..SHOWN_MAX) {
        Some(shown) if names.len() > SHOWN_MAX => {
            format!("{} and {} more", shown.join(", "), names.len() - SHOWN_MAX)
        }
        _ => names.join(", "),
    }
}

/// The entity's rejection with its own status, code and message.
fn rejection_problem(rejection: Rejection) -> Problem {
    let status = match rejection.status {
        400..=499 => StatusCode::from_u16(rejection.status),
        _ => Ok(StatusCode::UNPROCESSABLE_ENTITY),
    };
    let status = status.unwrap_or(StatusCode::UNPROCESSABLE_ENTITY);
    // The command was not rejected, so a client must not try it again under a new key.
    let kind = if rejection.is_forgotten_answer() { "entity-purged" } else { "rejected" };
    let problem = Problem::new(status, kind, rejection.message).with_code(rejection.code);
    match rejection.details {
        Some(details) if json::check(&details).is_ok() => problem.with_raw("details", &details),
        Some(details) => problem.with("details-base64", &BASE64_STANDARD.encode(&details)),
        None => problem,
    }
}

/// The problem for a failed upload or deployment.
#[must_use]
pub fn deploy_problem(error: DeployError, known_types: &[String]) -> Problem {
    let text = error.to_string();
    match error {
        DeployError::Component(_) => {
            Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "component-refused", text)
        }
        DeployError::Manifest(_) => {
            Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "manifest-refused", text)
        }
        DeployError::UnknownComponent(_) => {
            Problem::new(StatusCode::NOT_FOUND, "unknown-component", text)
        }
        DeployError::UnknownType(_) => unknown_type_problem(text, known_types),
        DeployError::UnknownVersion(..) => {
            Problem::new(StatusCode::NOT_FOUND, "unknown-version", text)
        }
        DeployError::UnknownSubscription(_) => {
            Problem::new(StatusCode::NOT_FOUND, "unknown-subscription", text)
        }
        DeployError::RouteTaken { owner, .. } => {
            Problem::new(StatusCode::CONFLICT, "route-taken", text).with("owner", &owner)
        }
        DeployError::Limit(_) => Problem::new(StatusCode::CONFLICT, "limit-reached", text),
        DeployError::Storage(_) => {
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "storage-failed", text)
        }
        DeployError::Stopping => Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
            .retry_after_ms(RETRY_AFTER_MS),
    }
}

/// The problem for a view that was not changed or not queried.
#[must_use]
pub fn view_problem(error: ViewError) -> Problem {
    let text = error.to_string();
    let with_known = |problem: Problem, known: &[String]| {
        problem.with("known", known.get(..KNOWN_NAMES_MAX).unwrap_or(known))
    };
    match error {
        ViewError::Definition { line, .. } => {
            Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "view-refused", text).with("line", &line)
        }
        ViewError::UnknownView { known, .. } => {
            with_known(Problem::new(StatusCode::NOT_FOUND, "unknown-view", text), &known)
        }
        ViewError::UnknownQuery { known, .. } => {
            with_known(Problem::new(StatusCode::NOT_FOUND, "unknown-query", text), &known)
        }
        ViewError::FileTooLarge(_) => {
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body-too-large", text)
        }
        ViewError::Query(_) => Problem::bad_request("query-refused", text),
        ViewError::ResultTooLarge(_) => Problem::bad_request("result-too-large", text),
        ViewError::TimeLimit(_) => Problem::new(StatusCode::GATEWAY_TIMEOUT, "query-timeout", text),
        ViewError::Busy => Problem::new(StatusCode::TOO_MANY_REQUESTS, "too-many-queries", text)
            .retry_after_ms(RETRY_AFTER_MS),
        ViewError::Limit(_) => Problem::new(StatusCode::CONFLICT, "limit-reached", text),
        ViewError::Building { .. } | ViewError::Unavailable(_) => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                .retry_after_ms(RETRY_AFTER_MS)
        }
    }
}

/// The problem for a failed request to a collection.
#[must_use]
pub fn collection_problem(error: CollectionError) -> Problem {
    let text = error.to_string();
    match error {
        CollectionError::UnknownCollection(_) => {
            Problem::new(StatusCode::NOT_FOUND, "unknown-collection", text)
        }
        CollectionError::Invalid(_) => Problem::bad_request("request-refused", text),
        CollectionError::Limit(_) => Problem::new(StatusCode::CONFLICT, "limit-reached", text),
        CollectionError::Memory(_) => {
            Problem::new(StatusCode::INSUFFICIENT_STORAGE, "collections-full", text)
                .retry_after_ms(RETRY_AFTER_MS)
        }
        CollectionError::KeyReused(_) => {
            Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "idempotency-key-reused", text)
        }
        CollectionError::Unavailable(_) => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                .retry_after_ms(RETRY_AFTER_MS)
        }
        CollectionError::Unconfirmed(_) => {
            Problem::new(StatusCode::GATEWAY_TIMEOUT, "outcome-unknown", text)
        }
        CollectionError::NotPrimary { primary } => {
            call_problem(CallError::NotPrimary { primary }, &[])
        }
    }
}

/// `404` for a name that is not that of a collection, with a list of those that are.
#[must_use]
pub fn unknown_collection_problem(detail: String, known: &[String]) -> Problem {
    let known = known.get(..KNOWN_NAMES_MAX).unwrap_or(known);
    Problem::new(StatusCode::NOT_FOUND, "unknown-collection", detail).with("known", known)
}

/// `404` for a request that takes a collection for an entity type.
#[must_use]
pub fn no_entities_problem(name: &EntityType) -> Problem {
    let detail = format!(
        "{name} is a collection, which has no entities; use /collections/{name}/KEY on the ingress, or `stead collections`"
    );
    Problem::new(StatusCode::NOT_FOUND, "unknown-type", detail)
}

/// The problem for a change to the cluster that was not made.
#[must_use]
pub fn cluster_change_problem(error: ClusterChangeError) -> Problem {
    match error {
        ClusterChangeError::UnknownNode(text) => {
            Problem::new(StatusCode::NOT_FOUND, "unknown-node", text)
        }
        ClusterChangeError::Refused(text) => Problem::new(StatusCode::CONFLICT, "refused", text),
        ClusterChangeError::Unavailable(text) => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                .retry_after_ms(RETRY_AFTER_MS)
        }
    }
}
