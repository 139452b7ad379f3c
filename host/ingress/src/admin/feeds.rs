//! The events of a partition in the order of its log, over all entities.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use axum::{
    extract::{Path, State},
    response::{IntoResponse, Response},
};
use http::{StatusCode, header::CONTENT_TYPE};
use serde::Deserialize;
use stead_api::{CallError, FeedEvent, FeedPage};
use stead_feed::{Cursor, Feed, FeedError, FollowedPage, Follower};
use stead_model::{
    AddressError, Backoff, EntityType, Event, FeedPosition, FeedPositionError, PartitionId,
};
use tokio::sync::Mutex;

use super::{
    AdminInner, AdminState,
    event_stream::{self, EventSource},
    events::EventWriter,
    extract::{AdminResult, QueryParameters},
};
use crate::{json::ObjectWriter, problem::Problem};

/// The page size if the request has no `limit`.
const PAGE_SIZE_DEFAULT: u64 = 100;
/// The largest page size.
const PAGE_SIZE_MAX: u64 = 1_000;
/// About the most bytes of a page for a client that follows the feed. A slow client holds three pages in memory.
const FOLLOWED_BYTES_MAX: u64 = 1 << 20;
/// The delay before a failed read for such a client is repeated, once.
const RETRY: Backoff = Backoff::from_millis(200, 200);

/// The events that a request selects.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Selection {
    after: Option<String>,
    /// The names of types, separated by commas.
    types: Option<String>,
    limit: Option<u64>,
    /// Whether to stream events as they are committed, instead of returning a page.
    #[serde(default)]
    follow: bool,
    /// Whether to include deletions. They repeat sequence numbers, which other clients may not expect.
    #[serde(default)]
    deletions: bool,
}

/// `GET /partitions/{partition}/events`.
pub async fn list(
    State(admin): State<AdminState>,
    Path(partition): Path<String>,
    QueryParameters(selection): QueryParameters<Selection>,
) -> AdminResult<Response> {
    let count = admin.service.node_status().partitions;
    let known = partition.parse().ok().filter(|partition| *partition < count);
    let partition = PartitionId(known.ok_or_else(|| {
        let detail =
            format!("there is no partition {partition}; they count from 0 to {}", count - 1);
        Problem::new(StatusCode::NOT_FOUND, "unknown-partition", detail)
    })?);
    let after = position(selection.after.as_deref())?;
    let feed = Feed {
        types: types(selection.types.as_deref())?,
        count_max: selection.limit.unwrap_or(PAGE_SIZE_DEFAULT).clamp(1, PAGE_SIZE_MAX),
        ..Feed::of_service(Arc::clone(&admin.service))
    };
    if selection.follow {
        if selection.limit.is_some() {
            return Err(Problem::bad_request(
                "malformed-argument",
                "`follow` can't be combined with `limit`",
            ));
        }
        let followed =
            FollowedFeed::start(feed, Cursor::at(after, [partition]), selection.deletions);
        let followed = followed.await.map_err(|error| feed_problem(&admin, error))?;
        return event_stream::follow(admin, followed).await;
    }
    let page = feed.page(partition, after).await.map_err(|error| feed_problem(&admin, error))?;
    let json = page_json(&admin, &select(page, selection.deletions));
    Ok(([(CONTENT_TYPE, "application/json")], json).into_response())
}

fn select(mut page: FeedPage, has_deletions: bool) -> FeedPage {
    page.events.retain(|event| has_deletions || event.event.name != Event::DELETED);
    page
}

fn position(text: Option<&str>) -> AdminResult<FeedPosition> {
    let Some(text) = text else { return Ok(FeedPosition::default()) };
    text.parse().map_err(|error: FeedPositionError| {
        Problem::bad_request("malformed-argument", format!("after: {error}"))
    })
}

fn types(text: Option<&str>) -> AdminResult<BTreeSet<EntityType>> {
    let names = text.into_iter().flat_map(|text| text.split(','));
    let types = names.map(|name| {
        name.parse().map_err(|error: AddressError| {
            Problem::bad_request("malformed-argument", format!("types: {error}"))
        })
    });
    types.collect()
}

fn feed_problem(admin: &AdminInner, error: FeedError) -> Problem {
    let position = match error {
        FeedError::Unavailable(error) => return admin.call_problem(error),
        FeedError::Lost(lost) => lost.position,
    };
    let detail = format!(
        "the log entry of position {position} was lost with a quorum or by a restore, and its events don't exist any \
         more; read the feed from the beginning"
    );
    Problem::new(StatusCode::GONE, "position-lost", detail)
}

fn page_json(admin: &AdminInner, page: &FeedPage) -> Vec<u8> {
    let (mut writer, mut events) = (FeedWriter::new(admin), vec![b'[']);
    for (nth, event) in page.events.iter().enumerate() {
        if nth > 0 {
            events.push(b',');
        }
        events.extend(writer.write(event));
    }
    events.push(b']');
    let mut object = ObjectWriter::new();
    object
        .field("position", &page.position.to_string())
        .field("is-last", &page.is_last)
        .raw("events", &events);
    object.finish()
}

/// Writes events of several types as JSON objects.
struct FeedWriter<'a> {
    admin: &'a AdminInner,
    writers: BTreeMap<EntityType, EventWriter>,
}

impl<'a> FeedWriter<'a> {
    fn new(admin: &'a AdminInner) -> Self {
        Self { admin, writers: BTreeMap::new() }
    }

    fn write(&mut self, event: &FeedEvent) -> Vec<u8> {
        let entity_type = &event.address.entity_type;
        let writer = self.writers.entry(entity_type.clone());
        let writer = writer.or_insert_with(|| EventWriter::new(self.admin, entity_type));
        let mut object = ObjectWriter::new();
        object
            .field("position", &event.position.to_string())
            .field("entity", &event.address.to_string());
        writer.write_fields(&event.event, &mut object);
        object.finish()
    }
}

/// A feed that a client follows.
struct FollowedFeed {
    /// In a mutex, because [`EventSource::wait`] has only a shared reference.
    reads: Mutex<Reads>,
    has_deletions: bool,
}

struct Reads {
    follower: Follower,
    /// What the client gets next.
    next: Option<Result<FollowedPage, FeedError>>,
    /// Whether the last read has failed.
    has_failed: bool,
}

impl FollowedFeed {
    /// Reads the first page, so that an error becomes an HTTP status instead of a line.
    async fn start(feed: Feed, cursor: Cursor, has_deletions: bool) -> Result<Self, FeedError> {
        let (bytes_max, read_delay) = (FOLLOWED_BYTES_MAX, Duration::ZERO);
        let feed = Feed { bytes_max, confirms_end: false, read_delay, retry: RETRY, ..feed };
        let mut follower = feed.follow(cursor).expect("the route has checked the partition");
        let next = Some(Ok(follower.next_attempt().await?));
        Ok(Self { reads: Mutex::new(Reads { follower, next, has_failed: false }), has_deletions })
    }
}

impl EventSource for FollowedFeed {
    async fn read(&mut self, admin: &AdminInner) -> Result<Vec<u8>, CallError> {
        let page = match self.reads.get_mut().next.take() {
            None => return Ok(Vec::new()),
            Some(Ok(read)) => select(read.page, self.has_deletions),
            Some(Err(FeedError::Unavailable(error))) => return Err(error),
            Some(Err(FeedError::Lost(_))) => {
                return Err(CallError::unavailable("the last event was lost with a quorum"));
            }
        };
        if page.events.is_empty() && !page.is_last {
            // A heartbeat, because the search for matching events may take long.
            return Ok(b"\n".to_vec());
        }
        let (mut writer, mut lines) = (FeedWriter::new(admin), Vec::new());
        for event in &page.events {
            lines.extend(writer.write(event));
            lines.push(b'\n');
        }
        Ok(lines)
    }

    async fn wait(&self, _: &AdminInner) {
        let reads = &mut *self.reads.lock().await;
        let read = reads.follower.next_attempt().await;
        let has_failed = matches!(read, Err(FeedError::Unavailable(_)));
        // A failure is reported if it persists.
        reads.next = (!has_failed || reads.has_failed).then_some(read);
        reads.has_failed = has_failed;
    }
}
