//! The table `[from.stead]`: selects the events of a sink, and maps their data.

use serde::{Deserialize, Deserializer, de::Error as _};
use stead_client::{CURSOR_FIRST, CURSOR_NOW, FeedEvent, FeedSelection};
use stead_model::{EntityType, RecordedEvent};

use crate::{
    config::one_or_more,
    event::{Event, EventAttribute},
    fields::Fields,
    format::Unusable,
};

/// The table `[from.stead]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct EventMapping {
    /// Whether the sink reads all events, through the admin API.
    #[serde(default)]
    pub private: bool,
    /// See [`OnGap`].
    #[serde(default)]
    pub on_gap: OnGap,
    #[serde(rename = "type", deserialize_with = "types")]
    types: Vec<EntityType>,
    #[serde(default, deserialize_with = "one_or_more")]
    events: Vec<String>,
    #[serde(default)]
    deletions: bool,
    #[serde(default)]
    start: Start,
    fields: Option<Fields<EventAttribute>>,
}

/// What a sink does if retention has dropped events that it has not read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnGap {
    #[default]
    Stop,
    Continue,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Start {
    #[default]
    Beginning,
    Now,
}

fn types<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<EntityType>, D::Error> {
    one_or_more(deserializer)?.iter().map(|name| name.parse().map_err(D::Error::custom)).collect()
}

impl EventMapping {
    /// Where a sink without a stored cursor starts.
    pub fn first_cursor(&self) -> &'static str {
        match self.start {
            Start::Beginning => CURSOR_FIRST,
            Start::Now => CURSOR_NOW,
        }
    }

    /// Selects pages of at most `limit` events.
    pub fn selection(&self, limit: u32) -> FeedSelection {
        let Self { types, events, deletions, .. } = self;
        FeedSelection {
            types: types.clone(),
            events: events.clone(),
            deletions: *deletions,
            limit: Some(limit),
        }
    }

    /// The event as the sink gets it. An event that doesn't fit `fields` keeps its data.
    pub fn map(
        &self,
        FeedEvent { id, recorded }: FeedEvent,
    ) -> Result<Event, Box<(Event, Unusable)>> {
        let RecordedEvent { from: address, sequence, at: time, event } = recorded;
        let is_json = serde_json::from_slice::<&serde_json::value::RawValue>(&event.body).is_ok();
        let event = Event {
            id,
            address,
            sequence,
            name: event.name,
            time,
            data: event.body.into(),
            is_json,
        };
        let Some(fields) = &self.fields else { return Ok(event) };
        // An event without data, such as a deletion, has only its attributes.
        let document = (fields.has_fields() && !event.data.is_empty()).then(|| event.document());
        match document.transpose().and_then(|document| fields.render(&event, document.as_ref())) {
            Ok(json) => Ok(Event { data: json.into(), is_json: true, ..event }),
            Err(reason) => Err(Box::new((event, reason))),
        }
    }
}
