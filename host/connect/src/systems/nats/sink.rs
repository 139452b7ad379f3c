//! The sink: the stream drops a repeated `Nats-Msg-Id` within its duplicate window.

use std::{collections::HashMap, time::Duration};

use async_nats::{
    HeaderMap, HeaderValue, header,
    jetstream::{
        context::{PublishError, PublishErrorKind},
        publish::PublishAck,
        stream::{RetentionPolicy, Stream},
    },
};
use async_trait::async_trait;
use bytes::Bytes;
use serde::Deserialize;
use tokio::time::Instant;

use super::{
    connection::{Connection, ServerConfig},
    stored_value::{ATTEMPTS_MAX, StoredValue},
    subjects,
};
use crate::{
    context::Context,
    dead_letters::DeadLetters,
    error::{Error, Result},
    event::{Event, EventTemplate},
    format::{Format, Unusable},
    sink::{Page, Sink, Written},
    systems::level_escape,
};

/// Bounds the messages that await their acknowledgement.
const IN_FLIGHT_MAX: usize = 512;
/// Bounds a subject. A server closes the connection if a line of the protocol exceeds 4 KiB.
const SUBJECT_BYTES_MAX: usize = 2048;
/// An instance that has not written the cursor for this long may have been frozen and replaced.
const CLAIM_AGE_MAX: Duration = Duration::from_secs(1);

/// The table `[to.nats]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct SinkConfig {
    #[serde(flatten)]
    server: ServerConfig,
    subject: EventTemplate,
    #[serde(default = "Format::cloud_events")]
    format: Format,
}

/// Publishes to a stream. The instance that has written the cursor last is the active one.
pub struct NatsSink {
    connection: Connection,
    stream: Stream,
    subject: EventTemplate,
    format: Format,
    name: String,
    stored: StoredValue,
    /// The stored cursor. Empty before the first page.
    cursor: Bytes,
    claimed_at: Instant,
}

struct Publication {
    subject: String,
    headers: HeaderMap,
    payload: Bytes,
}

#[async_trait]
impl Sink for NatsSink {
    type Config = SinkConfig;

    async fn check(config: &SinkConfig, context: &Context) -> Result<Vec<String>> {
        let (connection, stream) = open_stream(config, context).await?;
        let stored = StoredValue::peek(&connection, &config.server.bucket, &key(context)).await?;
        let settings = &stream.cached_info().config;
        let window = humantime::format_duration(settings.duplicate_window);
        Ok(vec![
            format!("{connection} has the stream {}", settings.name),
            format!("the stream drops a repeated event within {window}"),
            match cursor_text(stored)? {
                Some(_) => "the sink continues at its stored cursor".into(),
                None => "the sink has no stored cursor yet".into(),
            },
        ])
    }

    async fn stored_cursor(config: &SinkConfig, context: &Context) -> Result<Option<String>> {
        let connection = Connection::open(&config.server, context).await?;
        cursor_text(StoredValue::peek(&connection, &config.server.bucket, &key(context)).await?)
    }

    async fn open(config: &SinkConfig, context: &Context) -> Result<(Self, Option<String>)> {
        let (connection, stream) = open_stream(config, context).await?;
        let bucket = &config.server.bucket;
        let mut stored = StoredValue::open(&connection, bucket, &key(context), &stream).await?;
        let claimed_at = Instant::now();
        let cursor = claim(&connection, &mut stored).await?;
        let text = cursor_text(Some(cursor.clone()))?;
        let (subject, format, name) = (config.subject.clone(), config.format, context.name.clone());
        Ok((Self { connection, stream, subject, format, name, stored, cursor, claimed_at }, text))
    }

    async fn write(&mut self, page: &Page, dead_letters: &DeadLetters) -> Result<Written> {
        for round in rounds(&page.events) {
            let mut publications = Vec::with_capacity(round.len());
            for event in round {
                match self.publication(event) {
                    Ok(publication) => publications.push(publication),
                    Err(reason) => dead_letters.refuse(event, reason).await?,
                }
            }
            // The duplicate window may have ended for what the next instance has published meanwhile.
            if self.claimed_at.elapsed() > CLAIM_AGE_MAX {
                self.store(self.cursor.clone()).await?;
            }
            self.publish(publications).await?;
        }
        self.store(page.cursor.clone().into()).await?;
        Ok(Written::Stored)
    }

    async fn tick(&mut self) -> Result<Written> {
        self.connection.watch(std::future::ready(Written::Stored)).await
    }
}

impl NatsSink {
    fn publication(&self, event: &Event) -> Result<Publication, Unusable> {
        let subject = event.render(&self.subject, level_escape::subject_token)?;
        if subject.len() > SUBJECT_BYTES_MAX {
            return Err(Unusable(format!("the subject has more than {SUBJECT_BYTES_MAX} bytes")));
        }
        if !subjects::is_literal(&subject) {
            return Err(Unusable(format!("the subject {subject:?} has an empty token")));
        }
        let settings = &self.stream.cached_info().config;
        // With the name, two connectors can write one event to the same stream.
        let id = HeaderValue::from_lossy(&format!("{}/{}", self.name, event.id));
        let mut headers = HeaderMap::new();
        headers.insert(header::NATS_MESSAGE_ID, id);
        headers.insert("Content-Type", self.format.content_type());
        let payload = event.payload(self.format)?;
        let bytes = header_bytes(&headers) + payload.len();
        let bytes_max = usize::try_from(settings.max_message_size).ok().filter(|max| *max > 0);
        let bytes_max =
            bytes_max.unwrap_or(usize::MAX).min(self.connection.jetstream.client().max_payload());
        if bytes > bytes_max {
            return Err(Unusable(format!("the message has {bytes} bytes; NATS takes {bytes_max}")));
        }
        Ok(Publication { subject, headers, payload })
    }

    /// Sends all publications, and then awaits their acknowledgements.
    async fn publish(&self, publications: Vec<Publication>) -> Result<()> {
        let (connection, jetstream) = (&self.connection, &self.connection.jetstream);
        let mut acknowledgements = Vec::with_capacity(publications.len());
        for Publication { subject, headers, payload } in publications {
            require_captured(&self.stream, &subject)?;
            let sending = jetstream.publish_with_headers(subject, headers, payload);
            acknowledgements.push(connection.call("publish", sending).await?);
        }
        for acknowledgement in acknowledgements {
            let acknowledgement = connection.watch(acknowledgement).await?;
            self.require_stored(&acknowledgement.map_err(|error| self.publish_error(&error))?)?;
        }
        Ok(())
    }

    /// An older cluster answers with the sequence 0 while it still replicates the first copy, which can
    /// fail. A stream with interest retention does so for a message that nobody wants.
    fn require_stored(&self, acknowledgement: &PublishAck) -> Result<()> {
        let settings = &self.stream.cached_info().config;
        if acknowledgement.sequence > 0 || settings.retention == RetentionPolicy::Interest {
            return Ok(());
        }
        let action = format!("publish to the stream {}", settings.name);
        Err(self.connection.error(action, "an earlier copy of a message is not stored yet"))
    }

    fn publish_error(&self, error: &PublishError) -> Error {
        let action = format!("publish to the stream {}", self.stream.cached_info().config.name);
        match error.kind() {
            PublishErrorKind::StreamNotFound => self.connection.error(action, "it is unavailable"),
            _ => self.connection.error(action, error),
        }
    }

    async fn store(&mut self, cursor: Bytes) -> Result<()> {
        // Taken before the request, because the process may be frozen before it sees the response.
        let claimed_at = Instant::now();
        if !self.stored.replace(&self.connection, cursor.clone()).await? {
            return Err(taken_over(&self.stored));
        }
        (self.cursor, self.claimed_at) = (cursor, claimed_at);
        Ok(())
    }
}

/// Divides events into rounds with at most one event of each entity, and keeps the order of each entity.
///
/// A stream can refuse or miss a message and store the next. So an event must wait for the acknowledgement of its
/// entity's previous event. Then the order also holds while two instances publish.
fn rounds(events: &[Event]) -> Vec<Vec<&Event>> {
    let mut rounds: Vec<Vec<&Event>> = Vec::new();
    let mut next_rounds = HashMap::new();
    for event in events {
        let next = next_rounds.entry(&event.address).or_insert(0);
        while rounds.get(*next).is_some_and(|round| round.len() == IN_FLIGHT_MAX) {
            *next += 1;
        }
        match rounds.get_mut(*next) {
            Some(round) => round.push(event),
            None => rounds.push(vec![event]),
        }
        *next += 1;
    }
    rounds
}

/// Writes the cursor again, so that the next write of every other instance fails.
async fn claim(connection: &Connection, stored: &mut StoredValue) -> Result<Bytes> {
    for _ in 0..ATTEMPTS_MAX {
        let cursor = stored.load(connection).await?.unwrap_or_default();
        if stored.replace(connection, cursor.clone()).await? {
            return Ok(cursor);
        }
    }
    Err(taken_over(stored))
}

fn taken_over(stored: &StoredValue) -> Error {
    Error::fenced(format!("another instance has written {stored}"))
}

async fn open_stream(config: &SinkConfig, context: &Context) -> Result<(Connection, Stream)> {
    let pattern = config.subject.with_placeholder("{}");
    if !subjects::is_literal(&pattern) {
        let message = "nats: `subject` has a wildcard, a space or an empty token";
        return Err(Error::config(message));
    }
    let connection = Connection::open(&config.server, context).await?;
    let stream = connection.stream(&config.server.stream).await?;
    let tokens = pattern.split('.').map(|token| if token.contains("{}") { "*" } else { token });
    require_captured(&stream, &tokens.collect::<Vec<_>>().join("."))?;
    let settings = &stream.cached_info().config;
    if settings.no_ack {
        let message = format!("the stream {} does not acknowledge messages", settings.name);
        return Err(Error::config(message));
    }
    Ok((connection, stream))
}

/// The subjects of streams don't overlap. So no other stream gets a message that passes this test.
fn require_captured(stream: &Stream, subject: &str) -> Result<()> {
    let settings = &stream.cached_info().config;
    if settings.subjects.iter().any(|listed| subjects::overlap(listed, subject)) {
        return Ok(());
    }
    let (name, listed) = (&settings.name, settings.subjects.join(", "));
    Err(Error::config(format!("the stream {name} has the subjects {listed}, not {subject:?}"))
        .hint("change `subject`, or add the subject with `nats stream edit`"))
}

/// The size of the headers in the protocol, which counts towards the limits of a message.
fn header_bytes(headers: &HeaderMap) -> usize {
    let lines = headers.iter().flat_map(|(name, values)| {
        let name: &str = name.as_ref();
        values.iter().map(|value| name.len() + ": \r\n".len() + value.as_str().len())
    });
    "NATS/1.0\r\n\r\n".len() + lines.sum::<usize>()
}

fn cursor_text(stored: Option<Bytes>) -> Result<Option<String>> {
    let text =
        stored.filter(|value| !value.is_empty()).map(|value| String::from_utf8(value.into()));
    text.transpose().map_err(|_| Error::fatal("nats: the stored cursor is not text"))
}

fn key(context: &Context) -> String {
    format!("sink.{}", context.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(id: usize, sequence: u64) -> Event {
        Event::example(&format!("order/{id}"), sequence, "placed", "{}")
    }

    #[test]
    fn round_has_one_event_of_each_entity() {
        let events = [event(1, 1), event(1, 2), event(2, 1), event(1, 3), event(2, 2)];
        let ids = |round: &Vec<&Event>| round.iter().map(|e| &*e.id).collect::<Vec<_>>().join(" ");
        let rounds: Vec<_> = rounds(&events).iter().map(ids).collect();
        assert_eq!(rounds, ["order/1/1 order/2/1", "order/1/2 order/2/2", "order/1/3"]);
    }

    #[test]
    fn full_round_delays_the_later_events_too() {
        let mut events: Vec<_> = (0..=IN_FLIGHT_MAX).map(|id| event(id, 1)).collect();
        events.push(event(IN_FLIGHT_MAX, 2));
        let sizes: Vec<_> = rounds(&events).iter().map(Vec::len).collect();
        assert_eq!(sizes, [IN_FLIGHT_MAX, 1, 1]);
    }
}
