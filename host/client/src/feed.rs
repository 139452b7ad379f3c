//! Reads pages of the merged feed of all partitions, from the ingress or the admin API.

use std::{borrow::Cow, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Deserialize;
use serde_json::value::RawValue;
use stead_config::duration;
use stead_model::{Address, EntityType, Event, RecordedEvent, SequenceNumber, TimestampMs};
use stead_terminal::{CliError, ExitCode};

use crate::{Client, Request, Response, http_client::SendError, path_segment};

/// The cursor before the oldest event that is stored.
pub const CURSOR_FIRST: &str = "first";
/// The cursor behind the latest event.
pub const CURSOR_NOW: &str = "now";

const ACTION: &str = "could not read events";
/// How long a response may take beyond the wait for events.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

/// The API that a [`FeedReader`]'s client talks to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FeedApi {
    /// Has the public events. A type with `[authentication]` needs a caller's token with its read scope.
    Ingress,
    /// Has all events. Needs an operator's token with the role `read`.
    Admin,
}

/// The events that a [`FeedReader`] returns.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeedSelection {
    /// The types of the entities. The ingress needs at least one. On the admin API, none means all.
    pub types: Vec<EntityType>,
    /// The names of the events, as `NAME` or `TYPE/NAME`. None means all.
    pub events: Vec<String>,
    /// Whether deletions come, as the event `@deleted`. On the ingress, that event must be public.
    pub deletions: bool,
    /// The most events in a page: 1,000 by default, and at most 100,000. A page also ends at 4 MiB of ids, names and bodies.
    pub limit: Option<u32>,
}

/// An event of a [`FeedPage`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedEvent {
    /// Identifies the event in the cluster, like the `Idempotency-Key` of a webhook. Visible ASCII.
    pub id: String,
    /// The entity, the sequence number, the time, the name, and the body as it was recorded.
    pub recorded: RecordedEvent,
}

/// The events after a cursor. Those of an entity are in order.
///
/// Two reads at the same cursor may return different pages. So store a cursor together with all events before it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedPage {
    /// The events. A page may have none although the reader has not caught up.
    pub events: Vec<FeedEvent>,
    /// Where to continue. It also advances past events that are not selected. Has the characters `a-z0-9._-`.
    pub cursor: String,
    /// Whether the page reaches the end of all partitions.
    pub is_caught_up: bool,
    /// About the age of the oldest event that is still to be read, by the node's clock. Zero if the reader has caught up.
    pub lag: Duration,
    /// The partitions that could not be read this time. Later pages have their events.
    pub unavailable_partitions: Vec<u16>,
}

/// Why no page was read.
#[derive(Debug)]
pub enum FeedReadError {
    /// The same read can succeed later.
    Temporary(CliError),
    /// Retention has dropped events that the reader has not read.
    EventsDropped {
        /// What happened.
        error: CliError,
        /// Continues with the events that are left. Use it only if the user accepts the gap.
        cursor_after_gap: String,
    },
    /// Somebody has to act: the token, the selection or the cursor is wrong, or the cursor was lost by a restore.
    Refused(CliError),
}

impl FeedReadError {
    /// The message and the hints.
    pub fn into_error(self) -> CliError {
        match self {
            Self::Temporary(error) | Self::Refused(error) | Self::EventsDropped { error, .. } => {
                error
            }
        }
    }
}

/// Reads pages. It keeps no position, and doesn't retry.
#[derive(Clone)]
pub struct FeedReader {
    client: Client,
    /// The path and the query, up to the parameters of a single read.
    target: String,
}

impl FeedReader {
    /// Creates a reader. `client` has the URL and the token of `api`.
    pub fn new(client: Client, api: FeedApi, selection: &FeedSelection) -> Self {
        Self { client, target: target(api, selection) }
    }

    /// Reads the page after [`CURSOR_FIRST`], [`CURSOR_NOW`] or the cursor of a page. Cancel safe.
    ///
    /// If there is no event, the node waits for one up to `wait`, and at most 30 seconds. It doesn't wait at the first
    /// two cursors, so that the reader can store where it has started.
    pub async fn read(&self, cursor: &str, wait: Duration) -> Result<FeedPage, FeedReadError> {
        let (cursor, wait_ms) = (path_segment(cursor), duration::as_ms(wait));
        let request = Request::get(format!("{}cursor={cursor}&wait-ms={wait_ms}", self.target));
        let client = self.client.with_timeout_min(wait.saturating_add(RESPONSE_TIMEOUT));
        let response = client.try_send(request, None).await.map_err(read_error)?;
        parse_page(&response).map_err(|cause| {
            let message = format!("{ACTION}: the response is no page of events: {cause}");
            FeedReadError::Refused(CliError::failed(message).hint("is the URL that of a node?"))
        })
    }
}

fn target(api: FeedApi, selection: &FeedSelection) -> String {
    let FeedSelection { types, events, deletions, limit } = selection;
    let types = types.iter().map(EntityType::as_str).collect::<Vec<_>>().join(",");
    let events = events.iter().map(|name| path_segment(name)).collect::<Vec<_>>().join(",");
    let path = match api {
        FeedApi::Ingress => format!("/events/{types}?"),
        FeedApi::Admin if types.is_empty() => "/events?".to_owned(),
        FeedApi::Admin => format!("/events?types={types}&"),
    };
    let parameters = [
        (!events.is_empty()).then(|| format!("events={events}&")),
        deletions.then(|| "deletions=true&".to_owned()),
        limit.map(|limit| format!("limit={limit}&")),
    ];
    std::iter::once(path).chain(parameters.into_iter().flatten()).collect()
}

fn read_error(error: SendError) -> FeedReadError {
    let is_temporary = match &error {
        SendError::Problem(problem) => problem.is_retriable(),
        SendError::NoResponse { retriable, .. } => *retriable,
    };
    let mut error = error.into_error(ACTION);
    if is_temporary {
        if error.exit_code != ExitCode::Unreachable {
            // The hints of these problems are about commands.
            error.hints.clear();
        }
        return FeedReadError::Temporary(error);
    }
    let member = error.problem.as_ref().and_then(|members| members.get("cursor-after-gap"));
    match member.and_then(|cursor| cursor.as_str()).map(str::to_owned) {
        Some(cursor_after_gap) => {
            // The hints would show the cursor. How a user accepts the gap depends on the program.
            error.hints.clear();
            FeedReadError::EventsDropped { error, cursor_after_gap }
        }
        None => FeedReadError::Refused(error),
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct PageJson<'a> {
    #[serde(borrow)]
    events: Vec<EventJson<'a>>,
    cursor: String,
    caught_up: bool,
    lag_ms: u64,
    unavailable_partitions: Vec<u16>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct EventJson<'a> {
    id: String,
    #[serde(borrow)]
    entity: Cow<'a, str>,
    sequence: u64,
    name: String,
    time_ms: u64,
    /// `None` also stands for the body `null`.
    #[serde(borrow)]
    body: Option<&'a RawValue>,
    body_base64: Option<String>,
}

type ParseError = Box<dyn std::error::Error>;

fn parse_page(response: &Response) -> Result<FeedPage, ParseError> {
    let page: PageJson<'_> = serde_json::from_str(std::str::from_utf8(&response.body)?)?;
    Ok(FeedPage {
        events: page.events.into_iter().map(parse_event).collect::<Result<_, _>>()?,
        cursor: page.cursor,
        is_caught_up: page.caught_up,
        lag: Duration::from_millis(page.lag_ms),
        unavailable_partitions: page.unavailable_partitions,
    })
}

fn parse_event(json: EventJson<'_>) -> Result<FeedEvent, ParseError> {
    let body = match json.body_base64 {
        Some(encoded) => STANDARD.decode(encoded)?,
        None => json.body.map_or("null", RawValue::get).into(),
    };
    let recorded = RecordedEvent {
        from: json.entity.parse::<Address>()?,
        sequence: SequenceNumber(json.sequence),
        at: TimestampMs(json.time_ms),
        event: Event { name: json.name, body },
    };
    Ok(FeedEvent { id: json.id, recorded })
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, StatusCode};

    use super::*;
    use crate::Problem;

    #[test]
    fn bodies_are_returned_byte_for_byte() {
        for (member, body) in [
            (r#""body":{"n": 98765432109876543210.10}"#, &br#"{"n": 98765432109876543210.10}"#[..]),
            (r#""body":null"#, b"null"),
            (r#""body-base64":"""#, b""),
            (r#""body-base64":"/w==""#, &[255]),
        ] {
            let page = format!(
                r#"{{"events":[{{"id":"a/%22/1","entity":"a/\"","sequence":1,"name":"b","time-ms":5,{member}}}],
                "cursor":"c","caught-up":true,"lag-ms":0,"unavailable-partitions":[]}}"#
            );
            let response = Response { headers: HeaderMap::new(), body: page.into() };
            let events = parse_page(&response).expect("a page").events;
            assert_eq!(events[0].recorded.event.body, body);
            assert_eq!(events[0].recorded.from.id.as_str(), "\"");
        }
    }

    #[test]
    fn selection_is_in_the_path_or_the_query() {
        let types = ["a", "b"].map(|name| name.parse().expect("a type")).into();
        let events = vec!["a/x".into(), "y".into()];
        let selection = FeedSelection { types, events, deletions: true, limit: Some(7) };
        let rest = "events=a%2Fx,y&deletions=true&limit=7&";
        assert_eq!(target(FeedApi::Ingress, &selection), format!("/events/a,b?{rest}"));
        assert_eq!(target(FeedApi::Admin, &selection), format!("/events?types=a,b&{rest}"));
        assert_eq!(target(FeedApi::Admin, &FeedSelection::default()), "/events?");
    }

    #[test]
    fn gap_is_neither_temporary_nor_a_plain_refusal() {
        let error = |status, body: &str| {
            let problem = Problem::read(status, &HeaderMap::new(), body.as_bytes());
            read_error(SendError::Problem(Box::new(problem)))
        };
        let gap = error(StatusCode::GONE, r#"{"cursor-after-gap":"c"}"#);
        assert!(
            matches!(gap, FeedReadError::EventsDropped { cursor_after_gap, .. } if cursor_after_gap == "c")
        );
        assert!(matches!(error(StatusCode::GONE, "{}"), FeedReadError::Refused(_)));
        assert!(matches!(error(StatusCode::BAD_GATEWAY, ""), FeedReadError::Temporary(_)));
    }
}
