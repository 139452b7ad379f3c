//! Events for other systems, in the format of [CloudEvents](https://cloudevents.io) 1.0.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::{Address, Event, SequenceNumber, Term, TimestampMs, format_timestamp};

/// What is encoded in the id of an entity. Signatures use dots as separators.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'~');

/// An event that an entity has recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedEvent {
    /// The entity.
    pub from: Address,
    /// The event's sequence number.
    pub sequence: SequenceNumber,
    /// When it was recorded.
    pub at: TimestampMs,
    /// The event.
    pub event: Event,
}

/// The JSON of a CloudEvent.
#[derive(Serialize)]
struct CloudEvent<'a> {
    specversion: &'a str,
    id: String,
    source: String,
    r#type: String,
    subject: &'a str,
    time: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_base64: Option<String>,
}

impl RecordedEvent {
    /// Identifies the event in the cluster. Has visible ASCII characters only.
    ///
    /// `term` is that of the event's log entry. A restored cluster reuses the sequence numbers of lost events, but not
    /// their terms.
    #[must_use]
    pub fn id(&self, term: Term) -> String {
        let Address { entity_type, id } = &self.from;
        let (id, sequence) = (utf8_percent_encode(id.as_str(), ENCODED), self.id_in_entity());
        match term.follows_restore() {
            true => format!("{entity_type}/{id}/{sequence}/{term}"),
            false => format!("{entity_type}/{id}/{sequence}"),
        }
    }

    /// A deletion repeats the sequence number of the event before it, but must not pass for a copy of that event.
    fn id_in_entity(&self) -> String {
        match self.event.name == Event::DELETED {
            true => format!("{}-deleted", self.sequence),
            false => self.sequence.to_string(),
        }
    }

    /// The JSON of the CloudEvent, in one line.
    #[must_use]
    pub fn to_cloud_event(&self) -> Box<RawValue> {
        let Self { from: Address { entity_type, id }, at, event, .. } = self;
        let json = serde_json::from_slice::<&RawValue>(&event.body).ok();
        // JSON strings contain no raw line breaks, so only white space is replaced.
        let line = json.map(|json| json.get().replace(['\n', '\r'], " "));
        let data = line.and_then(|line| RawValue::from_string(line).ok());
        let cloud_event = CloudEvent {
            specversion: "1.0",
            id: self.id_in_entity(),
            source: format!(
                "/entities/{entity_type}/{}",
                utf8_percent_encode(id.as_str(), ENCODED)
            ),
            r#type: format!("{entity_type}.{}", event.name),
            subject: id.as_str(),
            time: format_timestamp(*at),
            data_base64: data.is_none().then(|| STANDARD.encode(&event.body)),
            data,
        };
        serde_json::value::to_raw_value(&cloud_event).expect("the keys are texts")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorded(body: &[u8]) -> RecordedEvent {
        RecordedEvent {
            from: "order/7 ü".parse().expect("an address"),
            sequence: SequenceNumber(3),
            at: TimestampMs(0),
            event: Event { name: "placed".into(), body: body.into() },
        }
    }

    #[test]
    fn event_has_the_required_attributes() {
        let event = recorded(b"{\n\"total\": 98765432109876543210}");
        assert_eq!(event.id(Term(9)), "order/7%20%C3%BC/3");
        assert_eq!(
            event.to_cloud_event().get(),
            "{\"specversion\":\"1.0\",\"id\":\"3\",\"source\":\"/entities/order/7%20%C3%BC\",\
             \"type\":\"order.placed\",\"subject\":\"7 ü\",\"time\":\"1970-01-01T00:00:00.000Z\",\
             \"data\":{ \"total\": 98765432109876543210}}"
        );
    }

    #[test]
    fn deletion_has_another_id_than_the_last_event() {
        let deletion = RecordedEvent { event: Event::deletion(), ..recorded(b"") };
        assert_eq!(deletion.id(Term(9)), "order/7%20%C3%BC/3-deleted");
        assert!(deletion.to_cloud_event().get().contains(r#""id":"3-deleted""#));
    }

    #[test]
    fn other_data_than_json_is_encoded() {
        assert!(recorded(&[255]).to_cloud_event().get().ends_with(r#""data_base64":"/w=="}"#));
    }
}
