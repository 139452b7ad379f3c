//! The topic for records and events that can't be used.

use std::{collections::BTreeMap, fmt, sync::Arc};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};
use stead_client::{Batch, Line, LineBody, LineIdentity, LineOutcome, LineTarget};
use stead_model::EntityType;

use crate::{
    error::{Error, Result},
    event::Event,
    nodes::{Nodes, line_error},
    retry::Retry,
    source::{Identity, Record},
    status::{SharedStatus, Side},
};

/// Bounds each text of a letter that was too large as a whole.
const CUT_BYTES_MAX: usize = 1024;

/// Stores dead letters. Without a topic, the first one stops the connector.
#[derive(Clone)]
pub struct DeadLetters(Option<Arc<Topic>>);

struct Topic {
    name: EntityType,
    connector: String,
    ingress: Nodes,
    status: SharedStatus,
}

/// A record or an event, and why it can't be used.
#[derive(Debug)]
pub struct Letter {
    /// Names the record or event in messages. It has no payload.
    subject: String,
    /// Is the same if the record or event comes again.
    id: String,
    reason: String,
    /// The members that come from the connector.
    facts: Map<String, Value>,
    /// The members that may be large, or no text.
    contents: Vec<(&'static str, Bytes)>,
    headers: Vec<(String, Bytes)>,
}

impl DeadLetters {
    /// Has no topic.
    pub fn none() -> Self {
        Self(None)
    }

    /// Publishes to a topic, with the connector's name as the key.
    pub fn new(name: EntityType, connector: &str, ingress: Nodes, status: SharedStatus) -> Self {
        Self(Some(Arc::new(Topic { name, connector: connector.into(), ingress, status })))
    }

    /// Fails if the topic takes no publications. Returns a finding.
    pub async fn verify(&self, retry: Option<&mut Retry>) -> Result<String> {
        let Some(topic) = &self.0 else {
            return Ok("without `dead-letter-topic`, an unusable record stops the connector".into());
        };
        let Some(problem) = topic.ingress.probe(topic.target(), retry).await? else {
            return Ok(format!("the topic {} takes the dead letters", topic.name));
        };
        Err(Error::from(problem.into_error("`dead-letter-topic`"))
            .hint(format!("`stead deploy --topic {}` creates the topic", topic.name)))
    }

    /// Stores an event that a sink can never take.
    pub async fn refuse(&self, event: &Event, reason: impl fmt::Display) -> Result<()> {
        self.store(vec![Letter::of_event(event, reason.to_string())]).await
    }

    /// Returns when Stead has the letters.
    pub async fn store(&self, letters: Vec<Letter>) -> Result<()> {
        let Some(Letter { subject, reason, .. }) = letters.first() else { return Ok(()) };
        let Some(topic) = &self.0 else {
            return Err(Error::fatal(format!("can't use {subject}: {reason}")).hint(
                "with `dead-letter-topic = \"NAME\"`, the connector stores it there and goes on",
            ));
        };
        let too_large = topic.publish(&letters.iter().collect::<Vec<_>>(), usize::MAX).await?;
        if let Some(letter) = topic.publish(&too_large, CUT_BYTES_MAX).await?.first() {
            let message =
                format!("the dead letter of {} is too large for the topic", letter.subject);
            return Err(
                Error::fatal(message).hint("raise the limits of the nodes for bodies and events")
            );
        }
        let count = letters.len() as u64;
        let before = {
            let mut status = topic.status.lock();
            status.dead_letters += count;
            status.dead_letters - count
        };
        // After the first ones, the log has a line only when the number has doubled.
        if before < 16 || before.ilog2() != (before + count).ilog2() {
            let (name, total) = (&topic.name, before + count);
            tracing::warn!("can't use {subject}: {reason}; dead letters sent to {name}: {total}");
        }
        Ok(())
    }
}

impl Topic {
    fn target(&self) -> LineTarget<'_> {
        LineTarget::Topic { topic: self.name.as_str(), key: Some(&self.connector) }
    }

    /// Returns the letters that are too large.
    async fn publish<'a>(
        &self,
        letters: &[&'a Letter],
        bytes_max: usize,
    ) -> Result<Vec<&'a Letter>> {
        let mut batch = Batch::default();
        for letter in letters {
            let key = digest(&format!("{} {bytes_max} {}", self.connector, letter.id));
            let body = letter.to_json(&self.connector, bytes_max).to_string();
            let (body, identity) = (LineBody::Json(&body), LineIdentity::Key(&key));
            batch.push(&Line { target: self.target(), body, identity });
        }
        let (mut too_large, mut retry) = (Vec::new(), Retry::new(Side::Stead, &self.status));
        while !batch.is_finished() {
            let mut failure = None;
            for (index, outcome) in self.ingress.send(&mut batch, &mut retry).await? {
                let (LineOutcome::Rejected(problem)
                | LineOutcome::Refused(problem)
                | LineOutcome::Failed(problem)) = &outcome
                else {
                    continue;
                };
                let error = || problem.clone().into_error("could not store a dead letter");
                match (problem.code(), &outcome) {
                    // The topic has the letter, with another reason.
                    ("idempotency-key-reused", _) => {}
                    ("body-too-large", _) => too_large.extend(letters.get(index)),
                    (_, LineOutcome::Failed(_)) => failure = Some(line_error(error())),
                    _ => return Err(Error::fatal(error().message)),
                }
            }
            match failure {
                Some(error) if error.is_fatal() => return Err(error),
                Some(error) => retry.pause(&error).await,
                None => retry.succeeded(),
            }
        }
        Ok(too_large)
    }
}

impl fmt::Display for Letter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.subject, self.reason)
    }
}

impl Letter {
    /// The letter of a source's record. `code` is that of Stead's problem, or of the entity's rejection.
    pub fn of_record(record: &Record, reason: String, code: Option<&str>) -> Self {
        let mut facts = Map::new();
        facts.extend(code.map(|code| ("code".into(), code.into())));
        facts.extend(record.operation.map(|operation| ("operation".into(), operation.into())));
        let (subject, id) = match &record.identity {
            Identity::Sequence(producer, sequence) => {
                facts.insert("producer".into(), producer.as_str().into());
                facts.insert("position".into(), sequence.to_string().into());
                let subject = format!("the record {sequence} of {producer}");
                (subject.clone(), subject)
            }
            Identity::None => {
                (format!("a record of {}", record.topic), rand::random::<u128>().to_string())
            }
        };
        let mut contents = vec![("topic", Bytes::copy_from_slice(record.topic.as_bytes()))];
        contents.extend(record.key.clone().map(|key| ("key", key)));
        contents.push(("payload", record.payload.clone()));
        Self { subject, id, reason, facts, contents, headers: record.headers.clone() }
    }

    /// The letter of a sink's event.
    pub fn of_event(event: &Event, reason: String) -> Self {
        let facts = [
            ("entity", json!(event.address.to_string())),
            ("sequence", json!(event.sequence.0)),
            ("event", json!(event.name)),
            ("time", json!(stead_model::format_timestamp(event.time))),
        ];
        Self {
            subject: format!("the event {} of {}", event.sequence.0, event.address),
            id: event.id.clone(),
            reason,
            facts: facts.into_iter().map(|(name, value)| (name.into(), value)).collect(),
            contents: vec![("payload", event.data.clone())],
            headers: Vec::new(),
        }
    }

    /// A payload is a string, since it may be no JSON. With a limit, the letter has no headers.
    fn to_json(&self, connector: &str, bytes_max: usize) -> Value {
        let mut members = self.facts.clone();
        members.insert("connector".into(), connector.into());
        members.insert(
            "reason".into(),
            self.reason.chars().take(bytes_max).collect::<String>().into(),
        );
        for (name, bytes) in &self.contents {
            members.extend([content(name, bytes.get(..bytes_max).unwrap_or(bytes))]);
        }
        if bytes_max < usize::MAX {
            members.insert("truncated".into(), true.into());
        } else if !self.headers.is_empty() {
            let headers = self.headers.iter().map(|(name, value)| {
                json!(BTreeMap::from([("name".into(), json!(name)), content("value", value)]))
            });
            members.insert("headers".into(), headers.collect());
        }
        members.into()
    }
}

/// The member `NAME` for text, and otherwise `NAME-base64`.
fn content(name: &str, bytes: &[u8]) -> (String, Value) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (name.into(), text.into()),
        Err(_) => (format!("{name}-base64"), STANDARD.encode(bytes).into()),
    }
}

/// An idempotency key for any text.
pub fn digest(text: &str) -> String {
    format!("sha256:{}", STANDARD.encode(Sha256::digest(text)))
}
