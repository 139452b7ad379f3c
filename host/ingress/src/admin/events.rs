//! An entity's events, a page at a time.

use std::collections::HashSet;

use axum::{
    Json,
    extract::State,
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use stead_api::{Cause, StoredEvent};
use stead_model::{
    Address, EntityType, SequenceNumber, TimestampMs, TypeVersion, is_json, media_type,
};
use utoipa::{IntoParams, ToSchema};

use super::{
    AdminInner, AdminRoutes, AdminState,
    event_stream::{self, EventSource},
    extract::{AdminResult, PathAddress, QueryParameters},
};
use crate::{json::json_or_base64, problem::Problem, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![list]
}

/// The page size if the request has no `limit`.
const PAGE_SIZE_DEFAULT: usize = 100;
/// The largest page size.
const PAGE_SIZE_MAX: usize = 1_000;
/// The most events that a follower gets at once.
const FOLLOWED_MAX: usize = 100;

/// The range of events that a request selects.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct Selection {
    /// The first sequence number.
    from: Option<u64>,
    /// The last sequence number.
    to: Option<u64>,
    limit: Option<usize>,
    /// Whether to stream events as they are recorded, instead of returning a page.
    #[serde(default)]
    follow: bool,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
struct EventList {
    address: String,
    #[schema(value_type = u64)]
    last_sequence: SequenceNumber,
    #[schema(value_type = u64)]
    first_stored: SequenceNumber,
    #[schema(value_type = u64)]
    deleted_through: SequenceNumber,
    events: Vec<Event>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Event {
    #[schema(value_type = u64)]
    sequence: SequenceNumber,
    name: String,
    #[schema(value_type = u64)]
    recorded_at: TimestampMs,
    #[schema(value_type = u32)]
    version: TypeVersion,
    cause: Option<Cause>,
    /// The body, if it is JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    body: Option<Box<RawValue>>,
    /// The body, if it isn't JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    body_base64: Option<String>,
}

/// A page of an entity's events, or with `follow` a stream of them.
#[utoipa::path(get, path = "/entities/{type}/{id}/events",
    params(Selection),
    responses((status = 200, content((EventList = "application/json"), (Event = "application/x-ndjson")))))]
pub async fn list(
    State(admin): State<AdminState>,
    PathAddress(address): PathAddress,
    QueryParameters(selection): QueryParameters<Selection>,
) -> AdminResult<Response> {
    let from = selection.from.unwrap_or(1).max(1);
    if selection.follow {
        if selection.to.is_some() || selection.limit.is_some() {
            return Err(Problem::bad_request(
                "malformed-argument",
                "`follow` can't be combined with `to` or `limit`",
            ));
        }
        return event_stream::follow(admin, EntityEvents { address, next: from }).await;
    }
    let range = from..=selection.to.unwrap_or(u64::MAX);
    let limit = selection.limit.unwrap_or(PAGE_SIZE_DEFAULT).min(PAGE_SIZE_MAX);
    let page = admin.service.events(address.clone(), range, limit).await;
    let page = page.map_err(|error| admin.call_problem(error))?;
    let writer = EventWriter::new(&admin, &address.entity_type);
    let list = EventList {
        address: address.to_string(),
        last_sequence: page.last_sequence,
        first_stored: page.first_stored,
        deleted_through: page.deleted_through,
        events: page.events.into_iter().map(|event| writer.write(event)).collect(),
    };
    Ok(Json(list).into_response())
}

/// The events of an entity, for a client that follows them.
struct EntityEvents {
    address: Address,
    /// The sequence number of the next event.
    next: u64,
}

impl EventSource for EntityEvents {
    async fn read(&mut self, admin: &AdminInner) -> AdminResult<Vec<u8>> {
        let range = self.next..=u64::MAX;
        let page = admin.service.events(self.address.clone(), range, FOLLOWED_MAX).await;
        let page = page.map_err(|error| admin.call_problem(error))?;
        self.next = page.events.last().map_or(self.next, |event| event.sequence.next().get());
        let writer = EventWriter::new(admin, &self.address.entity_type);
        Ok(event_stream::to_lines(page.events.into_iter().map(|event| writer.write(event))))
    }

    async fn wait(&mut self, admin: &AdminInner) {
        let after = SequenceNumber(self.next.saturating_sub(1));
        admin.service.wait_for_events(self.address.clone(), after).await;
    }
}

/// Writes events as JSON objects. An event's data is written as JSON, unless the type's
/// description says that events of this kind have another content type.
pub(super) struct EventWriter {
    binary_kinds: HashSet<String>,
}

impl EventWriter {
    pub(super) fn new(admin: &AdminInner, entity_type: &EntityType) -> Self {
        let types = admin.service.types();
        let deployed = types.iter().find(|t| t.manifest.entity_type == *entity_type);
        let kinds = deployed.iter().flat_map(|deployed| &deployed.description.events);
        let binary_kinds = kinds.filter(|kind| !is_json(&media_type(&kind.content_type)));
        Self { binary_kinds: binary_kinds.map(|kind| kind.name.clone()).collect() }
    }

    pub(super) fn write(&self, event: StoredEvent) -> Event {
        let StoredEvent { sequence, name, recorded_at, version, body, cause } = event;
        let (body, body_base64) = json_or_base64(&body, !self.binary_kinds.contains(&name));
        Event { sequence, name, recorded_at, version, cause, body, body_base64 }
    }
}
