//! The events of a partition in the order of its log, over all entities.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use axum::{
    Json,
    extract::{Path, State},
    response::{IntoResponse, Response},
};
use http::StatusCode;
use serde::{Deserialize, Serialize};
use stead_api::{CallError, FeedEvent, FeedPage};
use stead_feed::{Cursor, Feed, FeedError, FollowedPage, Follower, KnownDrops};
use stead_model::{
    AddressError, Backoff, EntityType, Event, FeedPosition, FeedPositionError, PartitionId,
};
use utoipa::{IntoParams, ToSchema};

use super::{
    AdminInner, AdminRoutes, AdminState,
    event_stream::{self, EventSource},
    events::{self, EventWriter},
    extract::{AdminResult, QueryParameters},
};
use crate::{feed_pages::events_dropped, problem::Problem, routes::routes};

pub fn routes() -> AdminRoutes {
    routes![list]
}

/// The page size if the request has no `limit`.
const PAGE_SIZE_DEFAULT: u64 = 100;
/// The largest page size.
const PAGE_SIZE_MAX: u64 = 1_000;
/// About the most bytes of a page for a client that follows the feed. A slow client holds three pages in memory.
const FOLLOWED_BYTES_MAX: u64 = 1 << 20;
/// The delay before a failed read for such a client is repeated, once.
const RETRY: Backoff = Backoff::from_millis(200, 200);

/// The events that a request selects.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct Selection {
    /// The position of the last event that the client has.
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
    /// Whether the response is the error `events-dropped` if retention has dropped events after the position.
    #[serde(default, rename = "refuse-gaps")]
    refuses_gaps: bool,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
struct FeedList {
    position: String,
    is_last: bool,
    /// Whether retention has dropped events after the request's position, in this page or beyond it.
    has_gap: bool,
    events: Vec<FeedEntry>,
}

#[derive(Serialize, ToSchema)]
struct FeedEntry {
    position: String,
    entity: String,
    #[serde(flatten)]
    event: events::Event,
}

/// A page of a partition's feed, or with `follow` a stream of its events.
#[utoipa::path(get, path = "/partitions/{partition}/events",
    params(Selection),
    responses((status = 200, content((FeedList = "application/json"), (FeedEntry = "application/x-ndjson")))))]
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
    let mut gaps = GapCheck {
        known_drops: KnownDrops::of_positions([(partition, after)]),
        is_error: selection.refuses_gaps,
    };
    if selection.follow {
        if selection.limit.is_some() {
            return Err(Problem::bad_request(
                "malformed-argument",
                "`follow` can't be combined with `limit`",
            ));
        }
        let followed =
            FollowedFeed::start(feed, Cursor::at(after, [partition]), selection.deletions, gaps);
        let followed = followed.await.map_err(|error| feed_problem(&admin, error))?;
        return event_stream::follow(admin, followed).await;
    }
    let page = feed.page(partition, after).await.map_err(|error| feed_problem(&admin, error))?;
    let has_gap = gaps.check(partition, &page)?;
    let (position, is_last) = (page.position.to_string(), page.is_last);
    let events = entries(&admin, page.events, selection.deletions);
    Ok(Json(FeedList { position, is_last, has_gap, events }).into_response())
}

fn entries(admin: &AdminInner, mut events: Vec<FeedEvent>, has_deletions: bool) -> Vec<FeedEntry> {
    events.retain(|event| has_deletions || event.event.name != Event::DELETED);
    let mut writers = BTreeMap::new();
    let entry = |FeedEvent { position, address, event }| {
        let entity = address.to_string();
        let writer =
            writers.entry(address.entity_type).or_insert_with_key(|of| EventWriter::new(admin, of));
        FeedEntry { position: position.to_string(), entity, event: writer.write(event) }
    };
    events.into_iter().map(entry).collect()
}

fn position(text: Option<&str>) -> AdminResult<FeedPosition> {
    let Some(text) = text else { return Ok(FeedPosition::default()) };
    text.parse().map_err(|error: FeedPositionError| {
        Problem::bad_request("malformed-argument", format!("after: {error}"))
    })
}

pub(super) fn types(text: Option<&str>) -> AdminResult<BTreeSet<EntityType>> {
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

/// Finds the gaps of one request.
struct GapCheck {
    known_drops: KnownDrops,
    is_error: bool,
}

impl GapCheck {
    /// Whether a page reveals a gap that the client accepts.
    fn check(&mut self, partition: PartitionId, page: &FeedPage) -> AdminResult<bool> {
        match self.known_drops.pass(partition, page) {
            true if self.is_error => Err(events_dropped(partition, "omit `refuse-gaps`")),
            has_gap => Ok(has_gap),
        }
    }
}

/// A feed that a client follows.
struct FollowedFeed {
    gaps: GapCheck,
    has_deletions: bool,
    follower: Follower,
    /// What the client gets next.
    next: Option<Result<FollowedPage, FeedError>>,
    /// Whether the last read has failed.
    has_failed: bool,
}

impl FollowedFeed {
    /// Reads the first page, so that an error becomes an HTTP status instead of a line.
    async fn start(
        feed: Feed,
        cursor: Cursor,
        has_deletions: bool,
        gaps: GapCheck,
    ) -> Result<Self, FeedError> {
        let (bytes_max, read_delay) = (FOLLOWED_BYTES_MAX, Duration::ZERO);
        let feed = Feed { bytes_max, confirms_end: false, read_delay, retry: RETRY, ..feed };
        let mut follower = feed.follow(cursor).expect("the route has checked the partition");
        let next = Some(Ok(follower.next_attempt().await?));
        Ok(Self { gaps, has_deletions, follower, next, has_failed: false })
    }
}

impl EventSource for FollowedFeed {
    async fn read(&mut self, admin: &AdminInner) -> AdminResult<Vec<u8>> {
        let FollowedPage { partition, page, .. } = match self.next.take() {
            None => return Ok(Vec::new()),
            Some(Ok(read)) => read,
            Some(Err(FeedError::Unavailable(error))) => return Err(admin.call_problem(error)),
            Some(Err(FeedError::Lost(_))) => {
                let error = CallError::unavailable("the last event was lost with a quorum");
                return Err(admin.call_problem(error));
            }
        };
        self.gaps.check(partition, &page)?;
        let events = entries(admin, page.events, self.has_deletions);
        if events.is_empty() && !page.is_last {
            // A heartbeat, because the search for matching events may take long.
            return Ok(b"\n".to_vec());
        }
        Ok(event_stream::to_lines(events))
    }

    async fn wait(&mut self, _: &AdminInner) {
        let read = self.follower.next_attempt().await;
        let has_failed = matches!(read, Err(FeedError::Unavailable(_)));
        // A failure is reported if it persists.
        self.next = (!has_failed || self.has_failed).then_some(read);
        self.has_failed = has_failed;
    }
}
