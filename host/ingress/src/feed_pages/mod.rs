//! Pages of the merged feed, for the ingress and the admin API: the parameters, the long poll and the errors.

mod page_json;
mod selection;

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use http::StatusCode;
use serde::Deserialize;
use stead_api::{CallError, Service};
use stead_feed::{Cursor, Feed, LongPolls, MergedPage, MergedPageError};
use stead_model::{FeedPosition, PartitionId};
use tokio::{
    sync::{Semaphore, watch},
    time::Instant,
};
use utoipa::IntoParams;

pub use self::{
    page_json::MergedFeedPage,
    selection::{Audience, EventSelection, no_public_events, public_events},
};
use crate::{problem::Problem, server::Phase, service_errors};

/// The most events in a page if the request has no `limit`, and with any `limit`.
const LIMIT_DEFAULT: u64 = 1_000;
const LIMIT_MAX: u64 = 100_000;
/// The most bytes of ids, names and bodies in a page. A single event may exceed it.
const PAGE_BYTES_MAX: u64 = 4 << 20;
const WAIT_MS_MAX: u64 = 30_000;
/// The most pages that a server reads at once, and how long further requests wait for that.
const CONCURRENT_PAGES_MAX: usize = 8;
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// The page that a request asks for.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[into_params(parameter_in = Query, rename_all = "kebab-case")]
pub struct PageParameters {
    /// The cursor of the page before, `now`, or `first`, which is the default.
    cursor: Option<String>,
    /// The names of types, separated by commas. The default is all types.
    pub types: Option<String>,
    /// The names of events, as `NAME` or `TYPE/NAME`, separated by commas. The default is all events.
    pub events: Option<String>,
    /// Whether to include deletions, as the event `@deleted`.
    #[serde(default)]
    pub deletions: bool,
    /// A range of partitions, such as `0-31`. The default is all partitions.
    partitions: Option<String>,
    /// The most events: 1,000 by default, and at most 100,000.
    limit: Option<u64>,
    /// How long to wait if there is no event: not at all by default, and at most 30,000.
    #[serde(default)]
    wait_ms: u64,
}

/// What the readers of one server share.
pub struct FeedPages {
    service: Arc<dyn Service>,
    phase: watch::Receiver<Phase>,
    turns: Semaphore,
    long_polls: LongPolls,
}

impl FeedPages {
    pub fn new(service: Arc<dyn Service>, phase: watch::Receiver<Phase>) -> Self {
        let (turns, long_polls) = (Semaphore::new(CONCURRENT_PAGES_MAX), LongPolls::default());
        Self { service, phase, turns, long_polls }
    }

    /// The JSON of a page. The caller has authorized the selection.
    pub async fn read(
        &self,
        parameters: &PageParameters,
        selection: &EventSelection,
    ) -> Result<Vec<u8>, Problem> {
        let feed = Feed {
            types: selection.types().clone(),
            count_max: parameters.limit.unwrap_or(LIMIT_DEFAULT).clamp(1, LIMIT_MAX),
            bytes_max: PAGE_BYTES_MAX,
            ..Feed::of_service(Arc::clone(&self.service))
        };
        let partitions = partition_range(&*self.service, parameters.partitions.as_deref())?;
        let partitions = partitions.map(PartitionId);
        let (mut cursor, wait_ms) = match parameters.cursor.as_deref().unwrap_or("first") {
            // A reader has to learn its first cursor at once. If it started again, it would miss events.
            "first" => (Cursor::at(FeedPosition::default(), partitions).accepting_drops(), 0),
            "now" => (self.end(&feed, partitions).await?, 0),
            text => (parse_cursor(text, partitions)?, parameters.wait_ms.min(WAIT_MS_MAX)),
        };
        let deadline = Instant::now() + Duration::from_millis(wait_ms);
        loop {
            let turn = self.turn().await?;
            let page = feed.merged_page(cursor.clone()).await;
            let mut page = page.map_err(|error| page_problem(error, cursor))?;
            selection.apply(&*self.service, &mut page.events)?;
            if !page.events.is_empty() || !page.unfinished.is_empty() {
                return encode(page).await;
            }
            drop(turn);
            if !self.wait(&feed, &page.cursor, deadline).await {
                return encode(page).await;
            }
            cursor = page.cursor;
        }
    }

    async fn turn(&self) -> Result<tokio::sync::SemaphorePermit<'_>, Problem> {
        let turn = tokio::time::timeout(TURN_TIMEOUT, self.turns.acquire()).await;
        turn.ok()
            .and_then(Result::ok)
            .ok_or_else(|| unavailable("too many clients read events at once"))
    }

    async fn end(
        &self,
        feed: &Feed,
        partitions: impl Iterator<Item = PartitionId>,
    ) -> Result<Cursor, Problem> {
        let _turn = self.turn().await?;
        feed.end(partitions).await.map_err(|error| service_errors::call_problem(error, &[]))
    }

    /// Waits for further events. Returns false at the deadline, or when the server stops.
    async fn wait(&self, feed: &Feed, cursor: &Cursor, deadline: Instant) -> bool {
        if Instant::now() >= deadline {
            return false;
        }
        let mut phase = self.phase.clone();
        let stopped = async { drop(phase.wait_for(|phase| *phase != Phase::Serving).await) };
        tokio::select! {
            () = stopped => false,
            () = tokio::time::sleep_until(deadline) => false,
            () = self.long_polls.wait(feed, cursor) => true,
        }
    }
}

/// A large page would block the thread of other requests.
async fn encode(page: MergedPage) -> Result<Vec<u8>, Problem> {
    let json = tokio::task::spawn_blocking(|| page_json::encode(page)).await;
    json.map_err(|error| unavailable(format!("the page was not encoded: {error}")))
}

/// The partitions of the parameter `partitions=FIRST-LAST`. All, if there is none.
pub fn partition_range(
    service: &dyn Service,
    text: Option<&str>,
) -> Result<RangeInclusive<u16>, Problem> {
    let last = service.node_status().partitions - 1;
    let range = text.map_or(Some(0..=last), |text| parse_range(text, last));
    range.ok_or_else(|| malformed(format!("partitions: expected a range within 0-{last}")))
}

fn parse_range(text: &str, last: u16) -> Option<RangeInclusive<u16>> {
    let (from, to) = text.split_once('-')?;
    let range: RangeInclusive<u16> = from.parse().ok()?..=to.parse().ok()?;
    (!range.is_empty() && *range.end() <= last).then_some(range)
}

/// Refuses a cursor that lacks a partition. A column that is too narrow may have cut it off.
fn parse_cursor(
    text: &str,
    partitions: impl Iterator<Item = PartitionId>,
) -> Result<Cursor, Problem> {
    let cursor: Cursor = text.parse().map_err(|error| malformed(format!("cursor: {error}")))?;
    if !cursor.positions().map(|(partition, _)| partition).eq(partitions) {
        return Err(malformed(
            "cursor: it has other partitions than the request; pass the whole cursor, with the same `partitions`, to \
             the cluster that returned it",
        ));
    }
    Ok(cursor)
}

fn page_problem(error: MergedPageError, cursor: Cursor) -> Problem {
    match error {
        MergedPageError::Unavailable(error) => service_errors::call_problem(error, &[]),
        MergedPageError::Lost(lost) => {
            Problem::new(StatusCode::GONE, "position-lost", lost.to_string())
        }
        MergedPageError::Gap(partition) => {
            events_dropped(partition, "continue at `cursor-after-gap`")
                .with("cursor-after-gap", &cursor.accepting_drops().to_string())
        }
    }
}

/// The problem of a reader that has missed events. `way_on` says how it reads those that are left.
pub fn events_dropped(partition: PartitionId, way_on: &str) -> Problem {
    let detail = format!(
        "retention has dropped events of partition {partition} before this reader got them; to go on without them, \
         {way_on}; a higher `events-behind-snapshot` of the type keeps events longer"
    );
    Problem::new(StatusCode::GONE, "events-dropped", detail)
}

fn malformed(detail: impl Into<String>) -> Problem {
    Problem::bad_request("malformed-argument", detail)
}

fn unavailable(reason: impl Into<String>) -> Problem {
    service_errors::call_problem(CallError::unavailable(reason.into()), &[])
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
