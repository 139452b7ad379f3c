//! An entity's events, a page at a time.

use std::collections::HashSet;

use axum::{
    extract::State,
    response::{IntoResponse, Response},
};
use http::header::CONTENT_TYPE;
use serde::Deserialize;
use stead_api::{CallError, EventPage, StoredEvent};
use stead_model::{Address, EntityType, SequenceNumber, is_json, media_type};

use super::{
    AdminInner, AdminState,
    event_stream::{self, EventSource},
    extract::{AdminResult, PathAddress, QueryParameters},
};
use crate::{json::ObjectWriter, problem::Problem};

/// The page size if the request has no `limit`.
const PAGE_SIZE_DEFAULT: usize = 100;
/// The largest page size.
const PAGE_SIZE_MAX: usize = 1_000;
/// The most events that a follower gets at once.
const FOLLOWED_MAX: usize = 100;

/// The range of events that a request selects.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Selection {
    from: Option<u64>,
    to: Option<u64>,
    limit: Option<usize>,
    /// Whether to stream events as they are recorded, instead of returning a page.
    #[serde(default)]
    follow: bool,
}

/// `GET /entities/{type}/{id}/events`.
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
    let json = page_json(&EventWriter::new(&admin, &address.entity_type), &address, &page);
    Ok(([(CONTENT_TYPE, "application/json")], json).into_response())
}

/// The events of an entity, for a client that follows them.
struct EntityEvents {
    address: Address,
    /// The sequence number of the next event.
    next: u64,
}

impl EventSource for EntityEvents {
    async fn read(&mut self, admin: &AdminInner) -> Result<Vec<u8>, CallError> {
        let range = self.next..=u64::MAX;
        let page = admin.service.events(self.address.clone(), range, FOLLOWED_MAX).await?;
        let (writer, mut lines) = (EventWriter::new(admin, &self.address.entity_type), Vec::new());
        for event in page.events {
            lines.extend(writer.write(&event));
            lines.push(b'\n');
            self.next = event.sequence.next().get();
        }
        Ok(lines)
    }

    async fn wait(&self, admin: &AdminInner) {
        let after = SequenceNumber(self.next.saturating_sub(1));
        admin.service.wait_for_events(self.address.clone(), after).await;
    }
}

fn page_json(writer: &EventWriter, address: &Address, page: &EventPage) -> Vec<u8> {
    let mut events = vec![b'['];
    for (index, event) in page.events.iter().enumerate() {
        if index > 0 {
            events.push(b',');
        }
        events.extend(writer.write(event));
    }
    events.push(b']');
    let mut object = ObjectWriter::new();
    object
        .field("address", &address.to_string())
        .field("last-sequence", &page.last_sequence)
        .field("first-stored", &page.first_stored)
        .field("deleted-through", &page.deleted_through)
        .raw("events", &events);
    object.finish()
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

    /// Writes an event. The object has no line breaks.
    pub(super) fn write(&self, event: &StoredEvent) -> Vec<u8> {
        let mut object = ObjectWriter::new();
        self.write_fields(event, &mut object);
        object.finish()
    }

    /// Writes the fields of an event.
    pub(super) fn write_fields(&self, event: &StoredEvent, object: &mut ObjectWriter) {
        object
            .field("sequence", &event.sequence)
            .field("name", &event.name)
            .field("recorded-at", &event.recorded_at)
            .field("version", &event.version)
            .field("cause", &event.cause)
            .bytes("body", &event.body, !self.binary_kinds.contains(&event.name));
    }
}
