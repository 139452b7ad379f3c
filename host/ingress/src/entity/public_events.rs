//! The public events of a type, at `/events/{type}`: server-sent events that contain CloudEvents.
//!
//! The id of a server-sent event has the client's position in each partition. A client that connects again sends it
//! in the header `Last-Event-ID`, and continues behind that event, on any node.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

use futures::{Stream, StreamExt, future, stream};
use http::{Method, Request, Response, StatusCode};
use stead_api::{CallError, FeedEvent, FeedPage, FeedQuery, Service};
use stead_model::{EntityType, Event, FeedPosition, PartitionId, RecordedEvent};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::JoinSet,
};

use super::{Ingress, ingress_body::IngressBody, target};
use crate::{
    problem::Problem,
    query_pairs,
    server_sent_events::{self, ServerSentEvent},
    service_errors,
};

/// The prefix of the paths.
const PREFIX: &str = "/events/";
/// The most clients that follow events on a node. Each has a reader for each partition.
pub const FOLLOWERS_MAX: usize = 100;
/// The most events that are read at once, about the most bytes of them, and the most pages that are in memory for one
/// client, besides the one that is being sent.
const PAGE_EVENTS_MAX: u64 = 100;
const PAGE_BYTES_MAX: u64 = 128 << 10;
const PAGES_MAX: usize = 4;
/// How long a partition may have no events until it is asked again.
const WAIT_MS: u64 = 10_000;
/// The delay between reads, so that many events cost few reads, and the delay after an error.
const READ_DELAY: Duration = Duration::from_millis(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Where a client continues in each partition.
type Positions = BTreeMap<PartitionId, FeedPosition>;

/// What a reader has found. The permit is held until the page is received.
type Read = Result<(PartitionId, FeedPage, OwnedSemaphorePermit), Problem>;

/// The type that a path names. `None` if it is another path.
pub fn type_in_path(path: &str) -> Option<&str> {
    path.strip_prefix(PREFIX)
}

/// Sends the events of a type until the client leaves.
pub async fn follow<B>(
    ingress: &Ingress,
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
    let entity_type =
        name.parse().ok().filter(|entity_type| public_events(&**service, entity_type).is_some());
    let entity_type: EntityType = entity_type.ok_or_else(|| no_public_events(&name))?;
    let permit = Arc::clone(&ingress.event_followers).try_acquire_owned().map_err(|_| {
        let detail = format!("{FOLLOWERS_MAX} clients already follow events on this node");
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too-many-followers", detail)
            .retry_after_ms(1_000)
    })?;
    let positions = start(&**service, request).await?;
    let follower = Follower::new(Arc::clone(service), entity_type, positions);
    let events = follower.events().map(move |event| {
        // Held until the client leaves.
        let _ = &permit;
        event
    });
    let response = server_sent_events::response(Box::pin(events), ingress.phase.clone());
    Ok(response.map(IngressBody::Streamed))
}

/// The names of a type's public events. `None` if it has none, or isn't deployed.
fn public_events(service: &dyn Service, entity_type: &EntityType) -> Option<BTreeSet<String>> {
    let types = service.types();
    let deployed = types.iter().find(|one| one.manifest.entity_type == *entity_type)?;
    Some(deployed.manifest.public_events.clone()).filter(|names| !names.is_empty())
}

fn no_public_events(name: &str) -> Problem {
    let name: String = name.chars().take(80).collect();
    let detail = format!("{name:?} is no deployed type with `public-events` in its entity.toml");
    Problem::new(StatusCode::NOT_FOUND, "no-public-events", detail)
}

/// Where a request starts reading.
async fn start<B>(service: &dyn Service, request: &Request<B>) -> Result<Positions, Problem> {
    let malformed = |detail: String| Problem::bad_request("malformed-argument", detail);
    let (mut after, mut partitions) = (None, 0..=service.node_status().partitions - 1);
    let mut is_live = false;
    for (name, value) in query_pairs::parse(request.uri().query().unwrap_or_default())? {
        match (&*name, &*value) {
            ("after", _) => after = Some(value),
            ("start", "now") => is_live = true,
            ("start", "first") => is_live = false,
            ("partitions", _) => {
                partitions = parse_range(&value, *partitions.end()).ok_or_else(|| {
                    malformed(format!("partitions: expected a range within 0-{}", partitions.end()))
                })?;
            }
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
        let positions = parse_positions(&after).filter(|known| known.len() == partitions.len());
        let positions = positions.ok_or_else(|| {
            malformed("Last-Event-ID is not the id of an event of these partitions".into())
        })?;
        return Ok(partitions.zip(positions).collect());
    }
    if !is_live {
        return Ok(partitions.map(|partition| (partition, FeedPosition::default())).collect());
    }
    let ends = partitions.map(async |partition| {
        let end = FeedQuery { wait_ms: 0, ..query(partition, FeedPosition::END, BTreeSet::new()) };
        let page = service.feed(end).await?.unwrap_or_default();
        Ok((partition, page.position))
    });
    let ends = future::join_all(ends).await.into_iter().collect::<Result<_, CallError>>();
    ends.map_err(|error| service_errors::call_problem(error, &[]))
}

/// Parses `FIRST-LAST`.
fn parse_range(text: &str, last: u16) -> Option<RangeInclusive<u16>> {
    let (from, to) = text.split_once('-')?;
    let range: RangeInclusive<u16> = from.parse().ok()?..=to.parse().ok()?;
    (!range.is_empty() && *range.end() <= last).then_some(range)
}

fn parse_positions(text: &str) -> Option<Vec<FeedPosition>> {
    text.split('.').map(|position| position.parse().ok()).collect()
}

fn query(partition: PartitionId, after: FeedPosition, types: BTreeSet<EntityType>) -> FeedQuery {
    FeedQuery {
        partition,
        after,
        types,
        count_max: PAGE_EVENTS_MAX,
        bytes_max: PAGE_BYTES_MAX,
        wait_ms: WAIT_MS,
        needs_read_index: false,
    }
}

/// A client that follows the events of a type.
struct Follower {
    service: Arc<dyn Service>,
    entity_type: EntityType,
    positions: Positions,
    reads: mpsc::Receiver<Read>,
    /// They end with the follower.
    _readers: JoinSet<()>,
}

impl Follower {
    fn new(service: Arc<dyn Service>, entity_type: EntityType, positions: Positions) -> Self {
        let (sender, reads) = mpsc::channel(1);
        let (pages, mut readers) = (Arc::new(Semaphore::new(PAGES_MAX)), JoinSet::new());
        for (partition, after) in &positions {
            let reader = Reader {
                service: Arc::clone(&service),
                query: query(*partition, *after, [entity_type.clone()].into()),
                pages: Arc::clone(&pages),
            };
            readers.spawn(reader.run(sender.clone()));
        }
        Self { service, entity_type, positions, reads, _readers: readers }
    }

    fn events(self) -> impl Stream<Item = Result<ServerSentEvent, Problem>> + Send {
        // Otherwise, a client that is disconnected before the first event would miss it.
        let start = ServerSentEvent { id: Some(self.id()), data: None };
        let rest = stream::unfold(self, |mut follower| async {
            let events = follower.next_events().await?;
            Some((stream::iter(events), follower))
        });
        stream::once(future::ready(Ok(start))).chain(rest.flatten())
    }

    async fn next_events(&mut self) -> Option<Vec<Result<ServerSentEvent, Problem>>> {
        let (partition, page, _permit) = match self.reads.recv().await? {
            Ok(read) => read,
            Err(problem) => return Some(vec![Err(problem)]),
        };
        // Another version of the type may have other public events.
        let Some(names) = public_events(&*self.service, &self.entity_type) else {
            return Some(vec![Err(no_public_events(self.entity_type.as_str()))]);
        };
        self.positions.insert(partition, page.position);
        let public = page.events.into_iter().filter(|event| names.contains(&event.event.name));
        let mut events: Vec<_> = public.map(server_sent_event).collect();
        if let Some(last) = events.last_mut() {
            last.id = Some(self.id());
        }
        Some(events.into_iter().map(Ok).collect())
    }

    /// The positions as a text.
    fn id(&self) -> String {
        let positions: Vec<_> = self.positions.values().map(FeedPosition::to_string).collect();
        positions.join(".")
    }
}

fn server_sent_event(FeedEvent { address, event, .. }: FeedEvent) -> ServerSentEvent {
    let recorded = RecordedEvent {
        from: address,
        sequence: event.sequence,
        at: event.recorded_at,
        event: Event { name: event.name, body: event.body },
    };
    let json: Box<str> = recorded.to_cloud_event().into();
    ServerSentEvent { id: None, data: Some(String::from(json).into()) }
}

/// Reads the feed of one partition.
struct Reader {
    service: Arc<dyn Service>,
    query: FeedQuery,
    /// Limits the pages in memory.
    pages: Arc<Semaphore>,
}

impl Reader {
    /// Reads until nobody receives the pages. Waits while they are not received.
    async fn run(mut self, reads: mpsc::Sender<Read>) {
        loop {
            let Ok(permit) = Arc::clone(&self.pages).acquire_owned().await else { return };
            let stored = FeedQuery { wait_ms: 0, ..self.query.clone() };
            let read = match self.service.feed(stored).await {
                Ok(Some(page)) if page.events.is_empty() => {
                    self.query.after = page.position;
                    drop(permit);
                    if page.is_last {
                        self.wait_for_event().await;
                    }
                    continue;
                }
                Ok(Some(page)) => {
                    self.query.after = page.position;
                    Ok((self.query.partition, page, permit))
                }
                Ok(None) => {
                    let detail = "events that this client has read were lost with a quorum; start again without \
                                  Last-Event-ID";
                    Err(Problem::new(StatusCode::GONE, "position-lost", detail))
                }
                Err(_) => {
                    drop(permit);
                    self.wait_for_event().await;
                    continue;
                }
            };
            let is_end = read.is_err();
            if reads.send(read).await.is_err() || is_end {
                return;
            }
        }
    }

    /// Waits until the partition responds, and has an event or had none for some seconds. This needs no permit, so a
    /// partition without a leader delays no other.
    async fn wait_for_event(&self) {
        let next = FeedQuery { count_max: 1, ..self.query.clone() };
        while self.service.feed(next.clone()).await.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
        tokio::time::sleep(READ_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_is_within_the_partitions() {
        assert_eq!(parse_range("0-31", 63), Some(0..=31));
        for text in ["", "7", "-7", "7-", "8-7", "0-64", "a-b"] {
            assert_eq!(parse_range(text, 63), None, "{text:?}");
        }
    }
}
