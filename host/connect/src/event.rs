//! An event on its way to a sink.

use bytes::Bytes;
use stead_model::{Address, RecordedEvent, SequenceNumber, TimestampMs, format_timestamp};

use crate::{
    format::{Format, Unusable},
    json::Document,
    template::{Attribute, Escape, Template, Value},
};

/// An event of the feed, after the connector's filter and mapping.
#[derive(Debug, Clone)]
pub struct Event {
    /// Identifies the event in the cluster, in visible ASCII: `order/7/3`. For deduplication.
    pub id: String,
    /// The entity: `{@type}` and `{@id}` in templates.
    pub address: Address,
    /// The event's number in its entity: `{@sequence}`.
    pub sequence: SequenceNumber,
    /// The kind of event: `{@event}`.
    pub name: String,
    /// When the event was recorded: `{@time}`.
    pub time: TimestampMs,
    /// The event's data.
    pub data: Bytes,
    /// Whether the data is JSON.
    pub is_json: bool,
}

impl Event {
    /// The payload of a message.
    pub fn payload(&self, format: Format) -> Result<Bytes, Unusable> {
        match format {
            Format::Json if !self.is_json => Err(Unusable("the event's data is not JSON".into())),
            Format::Json | Format::Bytes => Ok(self.data.clone()),
            Format::CloudEvents => Ok(String::from(Box::<str>::from(self.to_cloud_event())).into()),
        }
    }

    /// The JSON of the CloudEvent, as webhooks get it.
    pub fn to_cloud_event(&self) -> Box<serde_json::value::RawValue> {
        let event = stead_model::Event { name: self.name.clone(), body: self.data.to_vec() };
        RecordedEvent { from: self.address.clone(), sequence: self.sequence, at: self.time, event }
            .to_cloud_event()
    }

    /// The data, for access to its fields.
    pub fn document(&self) -> Result<Document<'_>, Unusable> {
        Document::parse(&self.data)
    }

    /// Fills in a key, topic or subject. `escape` appends each value; the template's own text stays as it is.
    pub fn render(&self, template: &EventTemplate, escape: Escape) -> Result<String, Unusable> {
        let document = template.has_fields().then(|| self.document()).transpose()?;
        template.render(self, document.as_ref(), escape)
    }
}

/// A template over an event: `orders.{@event}.{customer.country}`.
pub type EventTemplate = Template<EventAttribute>;

/// What `{@NAME}` stands for in an [`EventTemplate`].
#[derive(Debug, Clone, Copy)]
pub enum EventAttribute {
    Type,
    Id,
    Event,
    Sequence,
    Time,
}

impl Attribute for EventAttribute {
    type Owner<'a> = Event;
    const KNOWN: &'static str = "@type, @id, @event, @sequence, @time";

    fn parse(name: &str) -> Option<Self> {
        match name {
            "type" => Some(Self::Type),
            "id" => Some(Self::Id),
            "event" => Some(Self::Event),
            "sequence" => Some(Self::Sequence),
            "time" => Some(Self::Time),
            _ => None,
        }
    }

    fn value<'a>(&self, event: &'a Self::Owner<'_>) -> Result<Option<Value<'a>>, Unusable> {
        Ok(Some(match self {
            Self::Type => Value::Text(event.address.entity_type.as_str().into()),
            Self::Id => Value::Text(event.address.id.as_str().into()),
            Self::Event => Value::Text(event.name.as_str().into()),
            Self::Sequence => Value::Number(event.sequence.0),
            Self::Time => Value::Text(format_timestamp(event.time).into()),
        }))
    }
}

#[cfg(test)]
impl Event {
    /// An event at the time 0.
    pub fn example(address: &str, sequence: u64, name: &str, json: &str) -> Self {
        Self {
            id: format!("{address}/{sequence}"),
            address: address.parse().expect("an address"),
            sequence: SequenceNumber(sequence),
            name: name.into(),
            time: TimestampMs(0),
            data: json.to_owned().into(),
            is_json: Document::parse(json.as_bytes()).is_ok(),
        }
    }
}
