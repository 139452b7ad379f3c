//! The JSON of a page of the merged feed.

use std::time::{SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::Serialize;
use serde_json::value::RawValue;
use stead_api::FeedEvent;
use stead_feed::MergedPage;
use stead_model::{Event, RecordedEvent};
use utoipa::ToSchema;

use crate::json;

/// A deeper body would make many parsers refuse the whole page.
const BODY_DEPTH_MAX: usize = 100;

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct MergedFeedPage {
    events: Vec<MergedFeedEvent>,
    /// Where to continue.
    cursor: String,
    /// Whether the page reaches the end of all partitions.
    caught_up: bool,
    /// About the age of the oldest event that is still to be read.
    lag_ms: u64,
    /// The partitions that could not be read. Later pages have their events.
    unavailable_partitions: Vec<u16>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
struct MergedFeedEvent {
    /// Identifies the event in the cluster, like the `Idempotency-Key` of a webhook.
    id: String,
    entity: String,
    sequence: u64,
    name: String,
    time_ms: u64,
    /// The version of the type that recorded the event.
    version: u32,
    /// The body, byte for byte, if it is JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    body: Option<Box<RawValue>>,
    /// Any other body.
    #[serde(skip_serializing_if = "Option::is_none")]
    body_base64: Option<String>,
}

pub fn encode(page: MergedPage) -> Vec<u8> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
    let oldest = page.unfinished.values().flatten().min();
    json::to_vec(&MergedFeedPage {
        cursor: page.cursor.to_string(),
        caught_up: page.is_caught_up(),
        lag_ms: oldest.map_or(0, |oldest| now_ms.saturating_sub(oldest.get())),
        unavailable_partitions: page.unavailable.keys().map(|partition| partition.get()).collect(),
        events: page.events.into_iter().map(MergedFeedEvent::from).collect(),
    })
}

impl From<FeedEvent> for MergedFeedEvent {
    fn from(FeedEvent { position, address, event }: FeedEvent) -> Self {
        let (sequence, at, version) = (event.sequence, event.recorded_at, event.version.get());
        let event = Event { name: event.name, body: event.body };
        let recorded = RecordedEvent { from: address, sequence, at, event };
        let body = exact_json(&recorded.event.body);
        Self {
            id: recorded.id(position.entry.term),
            entity: recorded.from.to_string(),
            sequence: sequence.get(),
            time_ms: at.get(),
            version,
            body_base64: body.is_none().then(|| BASE64_STANDARD.encode(&recorded.event.body)),
            body,
            name: recorded.event.name,
        }
    }
}

/// A body as a value of the page. `None` unless a reader would find exactly these bytes there.
fn exact_json(body: &[u8]) -> Option<Box<RawValue>> {
    let json: &RawValue = serde_json::from_str(std::str::from_utf8(body).ok()?).ok()?;
    let is_exact = json.get().len() == body.len() && !json::is_deeper_than(body, BODY_DEPTH_MAX);
    is_exact.then(|| json.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_json_is_embedded() {
        for body in ["null", "1e999", "{\n\"a\": 98765432109876543210.10, \"a\": \"\\u00e4\"}"] {
            assert_eq!(exact_json(body.as_bytes()).expect("JSON").get(), body);
        }
        let deep = format!("{}{}", "[".repeat(101), "]".repeat(101));
        for body in [&b""[..], b"{}\n", b" 1", b"1,2", b"\"\xff\"", b"{", deep.as_bytes()] {
            assert!(exact_json(body).is_none(), "{body:?}");
        }
    }
}
