//! The public events of a type, at `/events/{type}`: server-sent events that contain CloudEvents.
//!
//! The id of a server-sent event has the client's position in each partition. A client that connects again sends it
//! in the header `Last-Event-ID`, and continues after that event, on any node.
//!
//! With the parameter `cursor`, the same path has [`pages`].

mod event_stream;
mod pages;
mod recent_events;

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, future, stream};
use http::{Method, Request, Response, StatusCode};
use stead_api::CallError;
use stead_feed::{Cursor, EventId, Feed};
use stead_model::{EntityType, FeedPosition, PartitionId};

pub use self::recent_events::RecentEventsByType;
use self::{event_stream::EventStream, recent_events::feed_of};
use super::{Ingress, access::SharedData, ingress_body::IngressBody, target};
use crate::{
    bearer_token,
    feed_pages::{no_public_events, partition_range, public_events},
    problem::Problem,
    query_pairs,
    server_sent_events::{self, ServerSentEvent},
    service_errors,
};

/// The prefix of the paths.
const PREFIX: &str = "/events/";
/// The most clients that follow events on a node.
pub const FOLLOWERS_MAX: usize = 2_048;
/// The most concurrent reads for clients that are behind. Each takes a thread.
pub const FEED_READS_MAX: usize = 4;
/// The most clients with `start=now` that look for the ends of the feeds at once, and how long others wait for that.
pub const LIVE_STARTS_MAX: usize = 2;
const LIVE_START_TIMEOUT: Duration = Duration::from_secs(10);

/// The type that a path names. `None` if it is another path.
pub fn type_in_path(path: &str) -> Option<&str> {
    path.strip_prefix(PREFIX)
}

/// Sends the events of a type until the client leaves, or one page of them.
pub async fn follow<B>(
    ingress: &Arc<Ingress>,
    request: &Request<B>,
    entity_type: &str,
) -> Result<Response<IngressBody>, Problem> {
    if request.method() != Method::GET {
        let detail = "events are followed with GET";
        return Err(
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", detail).allow("GET")
        );
    }
    let service = &ingress.service;
    service.check_types_synced().map_err(|error| service_errors::call_problem(error, &[]))?;
    let name = target::decode("the type", entity_type)?;
    if pages::is_requested(request) {
        return Box::pin(pages::read(ingress, request, &name)).await;
    }
    let entity_type = public_type(ingress, &name)?;
    let data = SharedData::Events(entity_type.clone());
    data.authorize(ingress, bearer_token::find(request.headers())).await?;
    let permit = server_sent_events::follower_permit(&ingress.event_followers, "events")?;
    let feed = feed_of(service, &entity_type);
    let cursor = start(ingress, &feed, request).await?;
    let recent = ingress.recent_events.subscribe(&feed, &entity_type);
    let feed_reads = Arc::clone(&ingress.feed_reads);
    let event_stream =
        EventStream::new(Arc::clone(service), feed, entity_type, recent, feed_reads, &cursor);
    // Otherwise, a client that is disconnected before the first event would miss it.
    let first = ServerSentEvent { id: Some(event_stream.id()), ..Default::default() };
    let rest = stream::unfold(event_stream, |mut event_stream| async {
        Some((event_stream.next_event().await, event_stream))
    });
    let events = stream::once(future::ready(Ok(first))).chain(rest).map(move |event| {
        // Held until the client leaves.
        let _ = &permit;
        event
    });
    let response = server_sent_events::response(
        data.while_authorized(ingress, request.headers(), Box::pin(events)),
        ingress.phase.clone(),
    );
    Ok(response.map(IngressBody::Streamed))
}

/// The deployed type with this name, if it has public events.
fn public_type(ingress: &Ingress, name: &str) -> Result<EntityType, Problem> {
    let is_public = |entity_type: &_| public_events(&*ingress.service, entity_type).is_some();
    name.parse().ok().filter(is_public).ok_or_else(|| no_public_events(name))
}

/// Where a request starts reading.
async fn start<B>(ingress: &Ingress, feed: &Feed, request: &Request<B>) -> Result<Cursor, Problem> {
    let malformed = |detail: String| Problem::bad_request("malformed-argument", detail);
    let (mut after, mut partitions) = (None, partition_range(&*ingress.service, None)?);
    let mut is_live = false;
    for (name, value) in query_pairs::parse(request.uri().query().unwrap_or_default())? {
        match (&*name, &*value) {
            ("after", _) => after = Some(value),
            ("start", "now") => is_live = true,
            ("start", "first") => is_live = false,
            ("partitions", _) => partitions = partition_range(&*ingress.service, Some(&value))?,
            _ => {
                let known = "after=POSITION, start=first, start=now and partitions=0-31";
                return Err(malformed(format!("{name}={value} is unknown; known are {known}")));
            }
        }
    }
    // A client that connects again repeats the URL, so the header is more recent.
    if let Some(last) = request.headers().get("last-event-id").filter(|last| !last.is_empty()) {
        after = Some(last.to_str().unwrap_or("?").to_owned());
    }
    let partitions = partitions.map(PartitionId);
    if let Some(after) = after {
        return EventId::parse(&after, partitions).ok_or_else(|| {
            malformed("Last-Event-ID is not the id of an event of these partitions".into())
        });
    }
    if !is_live {
        return Ok(Cursor::at(FeedPosition::default(), partitions));
    }
    let permit = tokio::time::timeout(LIVE_START_TIMEOUT, ingress.live_starts.acquire()).await;
    let _permit = permit.map_err(|_| {
        service_errors::call_problem(
            CallError::unavailable("too many clients connect at once"),
            &[],
        )
    })?;
    feed.end(partitions).await.map_err(|error| service_errors::call_problem(error, &[]))
}
