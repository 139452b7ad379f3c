//! The source: a message's time and stream sequence are the producer's number.

use std::{sync::Arc, time::Duration};

use async_nats::jetstream::{
    message::StreamMessage,
    stream::{RawMessageError, RawMessageErrorKind, RetentionPolicy, Stream},
};
use async_trait::async_trait;
use bytes::Bytes;
use serde::Deserialize;
use stead_model::ProducerName;
use tokio::time::Instant;

use super::{
    connection::{Connection, ServerConfig},
    position::{Continuity, Position, StreamState},
    reader::{Delivery, Reader},
    stored_value::{ATTEMPTS_MAX, StoredValue},
    subjects,
};
use crate::{
    context::Context,
    error::{Error, Result},
    format::Format,
    source::{Chunk, Identity, Lag, Record, Source},
};

/// How often an idle source moves its position past the messages of other subjects.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// The table `[from.nats]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct SourceConfig {
    #[serde(flatten)]
    server: ServerConfig,
    subject: Option<String>,
    #[serde(default)]
    start: Start,
    #[serde(default = "Format::json")]
    format: Format,
}

/// Where a source without a stored position starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Start {
    #[default]
    Beginning,
    Now,
}

/// Reads a stream. All instances read all messages, and the stored position is that of the fastest.
pub struct NatsSource {
    connection: Connection,
    stream: Stream,
    subject: Option<String>,
    reader: Reader,
    stored: StoredValue,
    producer: Arc<ProducerName>,
    /// The last message that was read.
    position: Position,
    /// Set until the first message of a source that starts at the oldest message, which may expire at any moment.
    is_at_oldest: bool,
    committed_deliveries: u64,
    idle_since: Instant,
}

/// The end of a chunk.
pub struct Checkpoint {
    position: Position,
    deliveries: u64,
}

#[async_trait]
impl Source for NatsSource {
    type Config = SourceConfig;
    type Checkpoint = Checkpoint;
    const HAS_KEYS: bool = false;

    fn format(config: &SourceConfig) -> Format {
        config.format
    }

    async fn check(config: &SourceConfig, context: &Context) -> Result<Vec<String>> {
        let (connection, stream) = open_stream(config, context).await?;
        let stored = StoredValue::peek(&connection, &config.server.bucket, &key(context)).await?;
        let (position, _) = resume(&connection, &stream, stored, config, context).await?;
        let messages = stream.cached_info().state.messages;
        Ok(vec![
            format!("{connection} has the stream {} with {messages} messages", position.stream),
            format!("the source starts after the sequence {}", position.sequence),
        ])
    }

    async fn open(config: &SourceConfig, context: &Context) -> Result<Self> {
        let (connection, stream) = open_stream(config, context).await?;
        let bucket = &config.server.bucket;
        let mut stored = StoredValue::open(&connection, bucket, &key(context), &stream).await?;
        let value = stored.load(&connection).await?;
        let (position, is_new) = resume(&connection, &stream, value, config, context).await?;
        // Instances must agree on the producer before they send a record.
        if is_new && !stored.replace(&connection, encode(&position)?).await? {
            return Err(connection.error(format!("write {stored}"), "another instance was first"));
        }
        let subject = config.subject.clone();
        let reader =
            Reader::open(&connection, &stream, subject.as_deref(), position.sequence).await?;
        let has_messages = position.sequence < stream.cached_info().state.last_sequence;
        Ok(Self {
            producer: Arc::new(producer(context, &position)?),
            is_at_oldest: is_new && has_messages,
            committed_deliveries: 0,
            idle_since: Instant::now(),
            connection,
            stream,
            subject,
            reader,
            stored,
            position,
        })
    }

    async fn read(&mut self, wait: Duration) -> Result<Option<Chunk<Checkpoint>>> {
        let deliveries = self.reader.read(&self.connection, wait).await?;
        if deliveries.is_empty() && !self.advance_while_idle().await? {
            return Ok(None);
        }
        self.require_no_gap(&deliveries).await?;
        self.is_at_oldest = false;
        let records = deliveries.into_iter().map(|delivery| self.record(delivery)).collect();
        let checkpoint =
            Checkpoint { position: self.position.clone(), deliveries: self.reader.received() };
        Ok(Some(Chunk { records, checkpoint }))
    }

    async fn commit(&mut self, checkpoints: Vec<Checkpoint>) -> Result<()> {
        if let Some(last) = checkpoints.last() {
            self.store(&last.position).await?;
            self.committed_deliveries = last.deliveries;
        }
        Ok(())
    }

    async fn lag(&mut self) -> Result<Option<Lag>> {
        let (sent, pending) = self.reader.progress(&self.connection).await?;
        Ok(Some(Lag::Records(pending + sent.saturating_sub(self.committed_deliveries))))
    }

    async fn close(self) -> Result<()> {
        self.reader.close(&self.connection, &self.stream).await
    }
}

impl NatsSource {
    /// Moves the position to the delivery.
    fn record(&mut self, Delivery { sequence, time_ns, message }: Delivery) -> Record {
        let number = self.position.read(sequence, time_ns);
        let headers = message.headers.iter().flat_map(|headers| headers.iter());
        let headers = headers.flat_map(|(name, values)| {
            values.iter().map(move |value| (name.to_string(), value.to_string().into()))
        });
        Record {
            identity: Identity::Sequence(self.producer.clone(), number),
            topic: message.subject.as_str().into(),
            headers: headers.collect(),
            payload: message.payload,
            ..Default::default()
        }
    }

    /// A consumer jumps in silence over messages that the stream's limits have removed. It also jumps over other
    /// subjects, so the stream's first sequence decides.
    async fn require_no_gap(&self, deliveries: &[Delivery]) -> Result<()> {
        let sequences = || deliveries.iter().map(|delivery| delivery.sequence);
        let steps = std::iter::once(self.position.sequence).chain(sequences()).zip(sequences());
        match steps.skip(self.is_at_oldest.into()).find(|(from, to)| *to != from + 1) {
            Some((from, _)) => self.require_retained(from).await,
            None => Ok(()),
        }
    }

    /// The error is transient, because another instance may have read the messages. `open` decides.
    async fn require_retained(&self, after: u64) -> Result<()> {
        if self.state().await?.has_passed(after) {
            let cause = format!("the stream has removed the messages after {after}");
            return Err(self.connection.error("read on", cause));
        }
        Ok(())
    }

    /// Moves the position to the end of the stream if only other subjects follow. Otherwise the limits of a busy
    /// stream would pass the position of a quiet subject.
    async fn advance_while_idle(&mut self) -> Result<bool> {
        if !self.reader.is_between_pulls() || self.idle_since.elapsed() < IDLE_INTERVAL {
            return Ok(false);
        }
        self.idle_since = Instant::now();
        let end = self.state().await?.end;
        if end.sequence <= self.position.sequence {
            return Ok(false);
        }
        if self.reader.progress(&self.connection).await?.0 != self.reader.received() {
            return Err(self.connection.error("read in order", "a delivery is lost"));
        }
        let subject = self.subject.as_deref().unwrap_or(">");
        let next =
            self.stream.get_first_raw_message_by_subject(subject, self.position.sequence + 1);
        if find_message(&self.connection, next).await?.is_some() {
            return Ok(false);
        }
        if !self.is_at_oldest {
            self.require_retained(self.position.sequence).await?;
        }
        self.position.skip_to(end.sequence, end.time_ns);
        Ok(true)
    }

    async fn state(&self) -> Result<StreamState> {
        let info =
            self.connection.call("ask for the stream's state", self.stream.get_info()).await?;
        Ok(StreamState::of(&info))
    }

    /// Stores a position, unless another instance has stored a later one.
    async fn store(&mut self, position: &Position) -> Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            // After a conflict, this instance knows the other's revision. So it must compare again each time.
            let other = self.stored.load(&self.connection).await?;
            let other = other.and_then(|value| serde_json::from_slice::<Position>(&value).ok());
            let Some(other) = other.filter(|other| other.created_ns == position.created_ns) else {
                break;
            };
            if other.sequence >= position.sequence
                || self.stored.replace(&self.connection, encode(position)?).await?
            {
                return Ok(());
            }
        }
        Err(self.connection.error(format!("write {}", self.stored), "somebody else has changed it"))
    }
}

async fn open_stream(config: &SourceConfig, context: &Context) -> Result<(Connection, Stream)> {
    let connection = Connection::open(&config.server, context).await?;
    let stream = connection.stream(&config.server.stream).await?;
    let settings = &stream.cached_info().config;
    let name = &settings.name;
    if settings.retention != RetentionPolicy::Limits {
        return Err(Error::config(format!(
            "the stream {name} has {:?} retention, so a message can't be read again after a failure",
            settings.retention
        ))
        .hint(format!("read a stream with limits retention: `nats stream add --source {name}`")));
    }
    if let Some(subject) = &config.subject {
        // A stream with a mirror, sources or a transform has other subjects than it lists.
        let is_derived = settings.mirror.is_some()
            || settings.sources.is_some()
            || settings.subject_transform.is_some();
        let is_listed = settings.subjects.iter().any(|listed| subjects::overlap(listed, subject));
        if !subjects::is_pattern(subject) || !(is_listed || is_derived) {
            let listed = settings.subjects.join(", ");
            let message = format!("the stream {name} has the subjects {listed}, not {subject:?}");
            return Err(Error::config(message));
        }
    }
    Ok((connection, stream))
}

/// Returns where the source starts, and whether that position has yet to be stored.
async fn resume(
    connection: &Connection,
    stream: &Stream,
    stored: Option<Bytes>,
    config: &SourceConfig,
    context: &Context,
) -> Result<(Position, bool)> {
    // Another instance may have stored its position since the stream was looked up.
    let info = connection.call("ask for the stream's state", stream.get_info()).await?;
    let state = StreamState::of(&info);
    let Some(stored) = stored else {
        return Ok((if config.start == Start::Now { state.end } else { state.beginning() }, true));
    };
    let reset = StoredValue::delete_command(&config.server.bucket, &key(context));
    let position: Position = serde_json::from_slice(&stored).map_err(|error| {
        Error::fatal(format!("{connection}: the stored position is damaged: {error}"))
            .hint(format!("{reset} deletes the position"))
    })?;
    let (name, sequence) = (&state.end.stream, position.sequence);
    let message = match sequence {
        0 => None,
        _ => find_message(connection, stream.get_raw_message(sequence)).await?,
    };
    match state.continuity(&position, message.map(|message| message.time.unix_timestamp_nanos())) {
        Continuity::Continues => Ok((position, false)),
        Continuity::Replaced => {
            tracing::warn!(
                "the stream {name} is a new one; the source reads it from its beginning"
            );
            Ok((state.beginning(), true))
        }
        Continuity::Gap => Err(Error::fatal(format!(
            "the stream {name} has removed the messages {} to {} before the connector read them",
            sequence + 1,
            state.first_sequence - 1
        ))
        .hint(format!("to go on without them, run {reset}"))),
        Continuity::Rewound => Err(Error::fatal(format!(
            "the stream {name} has lost messages up to {sequence}, which Stead has, \
             and gives their sequences to new messages"
        ))
        .hint(format!(
            "to go on, run {reset}; with start = \"beginning\", the source then reads the whole \
             stream, and Stead drops the messages that it has"
        ))),
    }
}

async fn find_message(
    connection: &Connection,
    request: impl Future<Output = Result<StreamMessage, RawMessageError>>,
) -> Result<Option<StreamMessage>> {
    match connection.watch(request).await? {
        Ok(message) => Ok(Some(message)),
        Err(error) if error.kind() == RawMessageErrorKind::NoMessageFound => Ok(None),
        Err(error) => Err(connection.error("look up a message", error)),
    }
}

fn key(context: &Context) -> String {
    format!("source.{}", context.name)
}

fn producer(context: &Context, position: &Position) -> Result<ProducerName> {
    format!("{}.nats.{}", context.name, position.created_ns).parse().map_err(Error::config)
}

fn encode(position: &Position) -> Result<Bytes> {
    serde_json::to_vec(position).map(Bytes::from).map_err(Error::fatal)
}
