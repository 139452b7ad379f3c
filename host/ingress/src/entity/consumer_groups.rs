//! The endpoints of consumer groups: `POST /consumer-groups/{type}/{name}/receive` and `…/acknowledge`.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header::CONTENT_TYPE};
use hyper::body::Incoming;
use serde::{Deserialize, de::DeserializeOwned};
use stead_api::{AckIdError, Acknowledgement, LeasedEvent};
use stead_model::{Backoff, EntityType, SubscriptionId};
use tokio::time::Instant;

use super::{Ingress, access::SharedData, ingress_body::IngressBody};
use crate::{bearer_token, problem::Problem, server::Phase, service_errors::call_problem};

/// The prefix of the paths.
pub const PREFIX: &str = "/consumer-groups/";
/// The most consumers that wait for events on a node.
pub const WAITING_MAX: usize = 256;
/// The most events in one request or response.
const COUNT_MAX: usize = 1_000;
const WAIT_MS_MAX: u64 = 20_000;
/// A longer reason for a rejection is truncated.
const REASON_CHARS_MAX: usize = 200;
/// The intervals between polls while a consumer waits.
const POLL_INTERVALS: Backoff = Backoff::from_millis(2, 100);

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
struct ReceiveRequest {
    count: usize,
    wait_ms: u64,
}

impl Default for ReceiveRequest {
    fn default() -> Self {
        Self { count: 100, wait_ms: 10_000 }
    }
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct AcknowledgeRequest {
    accepted: Vec<String>,
    /// The reasons, by ack id.
    rejected: BTreeMap<String, String>,
}

/// Handles a request whose path starts with [`PREFIX`].
pub async fn handle(
    ingress: &Ingress,
    request: Request<Incoming>,
) -> Result<Response<IngressBody>, Problem> {
    let (head, body) = request.into_parts();
    let path = head.uri.path().strip_prefix(PREFIX).and_then(|rest| rest.rsplit_once('/'));
    let Some((group, verb @ ("receive" | "acknowledge"))) = path else {
        let detail = "the path is /consumer-groups/TYPE/NAME/receive, or ends with /acknowledge";
        return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-route", detail));
    };
    if head.method != Method::POST {
        let detail = "events are received and acknowledged with POST";
        return Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", detail)
            .allow("POST"));
    }
    if head.uri.query().is_some() {
        return Err(malformed("the parameters belong in the body, not in a query string".into()));
    }
    let group: SubscriptionId = group.into();
    SharedData::Events(type_of_group(ingress, &group)?)
        .authorize(ingress, bearer_token::find(&head.headers))
        .await?;
    let bytes_max = ingress.options.requests.body_bytes_max;
    let body = ingress.body_budget.read(&head.headers, body, bytes_max).await?;
    let json = match verb {
        "receive" => {
            let request = parse(&body.bytes)?;
            drop(body);
            receive(ingress, group, request).await?
        }
        _ => acknowledge(ingress, group, parse(&body.bytes)?).await?,
    };
    let mut response = Response::new(Bytes::from(json).into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(response)
}

fn type_of_group(ingress: &Ingress, id: &SubscriptionId) -> Result<EntityType, Problem> {
    let (synced, types) = (ingress.service.check_types_synced(), ingress.service.types());
    let deployed = types.iter().find(|one| one.manifest.entity_type.as_str() == id.subscriber());
    if let Some(deployed) =
        deployed.filter(|one| one.manifest.consumer_groups.contains_key(id.name()))
    {
        return Ok(deployed.manifest.entity_type.clone());
    }
    synced.map_err(|error| call_problem(error, &[]))?;
    let detail = format!("no deployed manifest declares the consumer group {:.130}", id.as_str());
    Err(Problem::new(StatusCode::NOT_FOUND, "unknown-consumer-group", detail))
}

async fn receive(
    ingress: &Ingress,
    group: SubscriptionId,
    request: ReceiveRequest,
) -> Result<String, Problem> {
    if !(1..=COUNT_MAX).contains(&request.count) || request.wait_ms > WAIT_MS_MAX {
        return Err(malformed(format!(
            "count must be from 1 to {COUNT_MAX}, and wait-ms at most {WAIT_MS_MAX}"
        )));
    }
    let _permit = ingress.consumers.try_acquire().map_err(|_| {
        let detail = format!("{WAITING_MAX} consumers already wait for events on this node");
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too-many-consumers", detail)
            .retry_after_ms(1_000)
    })?;
    let deadline = Instant::now() + Duration::from_millis(request.wait_ms);
    let mut intervals = POLL_INTERVALS;
    loop {
        let leased = ingress.service.lease_events(group.clone(), request.count).await;
        let is_last = Instant::now() >= deadline || *ingress.phase.borrow() != Phase::Serving;
        if is_last || leased.as_ref().is_ok_and(|events| !events.is_empty()) {
            return leased.map(|events| to_json(&events)).map_err(|error| call_problem(error, &[]));
        }
        tokio::time::sleep_until((Instant::now() + intervals.next_delay()).min(deadline)).await;
    }
}

fn to_json(events: &[LeasedEvent]) -> String {
    let events = events.iter().map(|LeasedEvent { ack_id, cloud_event }| {
        format!(r#"{{"ack-id":"{ack_id}","event":{cloud_event}}}"#)
    });
    format!("[{}]", events.collect::<Vec<_>>().join(","))
}

async fn acknowledge(
    ingress: &Ingress,
    group: SubscriptionId,
    request: AcknowledgeRequest,
) -> Result<String, Problem> {
    if request.accepted.len() + request.rejected.len() > COUNT_MAX {
        return Err(malformed(format!("a request can acknowledge {COUNT_MAX} events at most")));
    }
    let accepted = request.accepted.iter().map(|id| (id, None));
    let rejected = request
        .rejected
        .iter()
        .map(|(id, reason)| (id, Some(reason.chars().take(REASON_CHARS_MAX).collect())));
    let all = accepted
        .chain(rejected)
        .map(|(id, rejection)| Ok(Acknowledgement { ack_id: id.parse()?, rejection }));
    let all =
        all.collect::<Result<_, AckIdError>>().map_err(|error| malformed(error.to_string()))?;
    let count =
        ingress.service.acknowledge(group, all).await.map_err(|error| call_problem(error, &[]))?;
    Ok(format!(r#"{{"acknowledged":{count}}}"#))
}

fn parse<T: Default + DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    if body.is_empty() {
        return Ok(T::default());
    }
    crate::json::parse(body).map_err(Problem::unparsable_body)
}

fn malformed(detail: String) -> Problem {
    Problem::bad_request("malformed-argument", detail)
}
