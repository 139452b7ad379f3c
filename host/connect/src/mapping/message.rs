//! A record whose payload is decoded, and its attributes in templates.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use stead_client::LineBody;

use crate::{
    format::{Format, Unusable},
    json::{self, Document},
    source::Record,
    template::{Attribute, Value},
};

/// What precedes the name of a CloudEvent's attribute in a header of Kafka, NATS and MQTT.
const HEADER_PREFIXES: [&str; 3] = ["ce_", "ce-", ""];

/// A record, ready for templates.
pub struct Message<'a> {
    record: &'a Record,
    topic_separator: char,
    /// The CloudEvent, if the payload has its attributes.
    envelope: Option<Document<'a>>,
    data: Data<'a>,
}

enum Data<'a> {
    Empty,
    Json(Document<'a>),
    Bytes(std::borrow::Cow<'a, [u8]>),
}

impl<'a> Message<'a> {
    /// Decodes the payload. The data of a tombstone is an empty object, unless the format is `bytes`.
    pub fn decode(
        record: &'a Record,
        format: Format,
        topic_separator: char,
    ) -> Result<Self, Unusable> {
        if let Some(defect) = &record.defect {
            return Err(Unusable(defect.clone()));
        }
        let payload = &*record.payload;
        let is_tombstone = payload.is_empty() && record.operation == Some("delete");
        let (envelope, data) = match format {
            Format::Bytes => (None, Data::Bytes(payload.into())),
            _ if is_tombstone => (None, Data::Json(Document::parse(b"{}")?)),
            Format::Json => (None, Data::Json(Document::parse(payload)?)),
            Format::CloudEvents if cloud_event_header(record, "specversion").is_some() => {
                let data = Document::parse(payload).map_or(Data::Bytes(payload.into()), Data::Json);
                (None, data)
            }
            Format::CloudEvents => {
                let envelope = Document::parse(payload)?;
                let data = cloud_event_data(&envelope)?;
                (Some(envelope), data)
            }
        };
        Ok(Self { record, topic_separator, envelope, data })
    }

    /// The data, if it is JSON.
    pub fn document(&self) -> Option<&Document<'a>> {
        match &self.data {
            Data::Json(document) => Some(document),
            Data::Empty | Data::Bytes(_) => None,
        }
    }

    /// The whole data.
    pub fn body(&self) -> LineBody<'_> {
        match &self.data {
            Data::Empty => LineBody::Empty,
            Data::Json(document) => LineBody::Json(document.text()),
            Data::Bytes(bytes) => LineBody::Bytes(bytes),
        }
    }

    /// The record's key, if it has one.
    pub fn key(&self) -> Result<Option<&'a str>, Unusable> {
        self.record.key.as_deref().map(|key| utf8("the key", key)).transpose()
    }
}

fn cloud_event_data<'a>(envelope: &Document<'a>) -> Result<Data<'a>, Unusable> {
    if envelope.member("specversion").is_none() {
        return Err(Unusable("the record is no CloudEvent: it has no `specversion`".into()));
    }
    match (envelope.member("data"), envelope.member("data_base64").and_then(json::text)) {
        (_, Some(encoded)) => match STANDARD.decode(&*encoded) {
            Ok(bytes) => Ok(Data::Bytes(bytes.into())),
            Err(error) => Err(Unusable(format!("`data_base64` is not base64: {error}"))),
        },
        (Some(data), None) => Document::parse(data.get().as_bytes()).map(Data::Json),
        (None, None) => Ok(Data::Empty),
    }
}

/// Of two headers with one name, the last counts.
fn header<'a>(record: &'a Record, prefix: &str, name: &str) -> Option<&'a [u8]> {
    let mut headers = record.headers.iter().rev();
    let found = headers.find(|(found, _)| found.strip_prefix(prefix) == Some(name));
    found.map(|(_, value)| &**value)
}

fn cloud_event_header<'a>(record: &'a Record, name: &str) -> Option<&'a [u8]> {
    HEADER_PREFIXES.iter().find_map(|prefix| header(record, prefix, name))
}

fn utf8<'a>(what: &str, bytes: &'a [u8]) -> Result<&'a str, Unusable> {
    std::str::from_utf8(bytes).map_err(|_| Unusable(format!("{what} is not UTF-8")))
}

/// What `{@NAME}` stands for in `[to.stead]`.
#[derive(Debug, Clone)]
pub enum RecordAttribute {
    Key,
    Topic,
    /// A level of the topic, counted from 0.
    TopicLevel(usize),
    Operation,
    Header(String),
    CloudEvent(String),
}

impl Attribute for RecordAttribute {
    type Owner<'a> = Message<'a>;
    const KNOWN: &'static str = "@key, @topic, @topic.N, @operation, @header.NAME, @ce.NAME";

    fn parse(name: &str) -> Option<Self> {
        match (name, name.split_once('.')) {
            ("key", _) => Some(Self::Key),
            ("topic", _) => Some(Self::Topic),
            ("operation", _) => Some(Self::Operation),
            (_, Some(("topic", level))) => level.parse().ok().map(Self::TopicLevel),
            (_, Some(("header", name))) => Some(Self::Header(name.into())),
            (_, Some(("ce", name))) => Some(Self::CloudEvent(name.into())),
            _ => None,
        }
    }

    fn value<'a>(&self, message: &'a Self::Owner<'_>) -> Result<Option<Value<'a>>, Unusable> {
        let record = message.record;
        let header_text =
            |value: Option<&'a [u8]>| value.map(|it| utf8("a header", it)).transpose();
        let text = match (self, &message.envelope) {
            (Self::Key, _) => message.key()?,
            (Self::Topic, _) => Some(&*record.topic),
            (Self::TopicLevel(level), _) => record.topic.split(message.topic_separator).nth(*level),
            (Self::Operation, _) => record.operation,
            (Self::Header(name), _) => header_text(header(record, "", name))?,
            (Self::CloudEvent(name), None) => header_text(cloud_event_header(record, name))?,
            (Self::CloudEvent(name), Some(envelope)) => {
                return Ok(envelope.member(name).map(Value::Json));
            }
        };
        Ok(text.map(|text| Value::Text(text.into())))
    }
}
