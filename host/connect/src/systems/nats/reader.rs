//! Reads a stream in order, through a consumer that belongs to this instance alone.
//!
//! Stead takes a number below a producer's highest for a duplicate. A shared consumer would divide the messages
//! among instances, and would redeliver them out of order. This consumer never redelivers, and a hole is an error.

use std::time::Duration;

use async_nats::{
    Message, StatusCode, Subscriber,
    jetstream::{
        self,
        consumer::{AckPolicy, DeliverPolicy, PullConsumer, pull},
        stream::Stream,
    },
};
use futures::StreamExt as _;
use tokio::time::{Instant, timeout_at};

use super::{connection::Connection, position::TimeNs};
use crate::{error::Result, source::Chunk};

/// How long a pull request waits for messages.
const PULL_EXPIRY: Duration = Duration::from_secs(1);
/// How long the first message of a chunk waits for more.
const LINGER: Duration = Duration::from_millis(2);
/// The server deletes the consumer of an instance that has not pulled for this long.
const INACTIVE_THRESHOLD: Duration = Duration::from_secs(60);
/// Room in a pull request for the subjects of its largest message.
const SUBJECT_BYTES_MAX: usize = 64 << 10;

/// A message with its place in the stream.
pub struct Delivery {
    /// The stream sequence.
    pub sequence: u64,
    /// When the stream has stored the message.
    pub time_ns: TimeNs,
    /// The message.
    pub message: Message,
}

/// An ephemeral pull consumer with at most one request, which bounds the memory.
pub struct Reader {
    consumer: PullConsumer,
    inbox: String,
    subscriber: Subscriber,
    pull: Option<Pull>,
    pulls: u64,
    /// The consumer sequence of the last delivery.
    received: u64,
}

/// What the server may still send for a request.
struct Pull {
    reply_subject: String,
    messages: usize,
    bytes: usize,
    deadline: Instant,
}

impl Reader {
    /// Creates a consumer for the messages after a stream sequence.
    pub async fn open(
        connection: &Connection,
        stream: &Stream,
        subject: Option<&str>,
        after: u64,
    ) -> Result<Self> {
        let client = connection.jetstream.client();
        let inbox = client.new_inbox();
        let subscriber =
            connection.call("subscribe", client.subscribe(format!("{inbox}.*"))).await?;
        let creation = stream.create_consumer(pull::Config {
            name: Some(format!("stead-connect-{:016x}", rand::random::<u64>())),
            deliver_policy: DeliverPolicy::ByStartSequence { start_sequence: after + 1 },
            filter_subject: subject.unwrap_or_default().into(),
            ack_policy: AckPolicy::None,
            inactive_threshold: INACTIVE_THRESHOLD,
            memory_storage: true,
            num_replicas: 1,
            ..Default::default()
        });
        let consumer = connection.call("create a consumer", creation).await?;
        Ok(Self { consumer, inbox, subscriber, pull: None, pulls: 0, received: 0 })
    }

    /// The number of deliveries so far.
    pub fn received(&self) -> u64 {
        self.received
    }

    /// Waits for messages, and returns those that have arrived.
    pub async fn read(&mut self, connection: &Connection, wait: Duration) -> Result<Vec<Delivery>> {
        if self.pull.is_none() {
            self.request(connection).await?;
        }
        let mut until = Instant::now() + wait;
        let mut deliveries = Vec::new();
        while let Some(deadline) = self.pull.as_ref().map(|pull| pull.deadline) {
            match connection.watch(timeout_at(until, self.subscriber.next())).await? {
                Ok(Some(message)) => deliveries.extend(self.accept(connection, message)?),
                Ok(None) => return Err(connection.error("read", "the connection is closed")),
                Err(_) if deliveries.is_empty() && deadline < Instant::now() => {
                    return Err(connection.error("read", "timed out"));
                }
                Err(_) => break,
            }
            if !deliveries.is_empty() {
                until = until.min(Instant::now() + LINGER);
            }
        }
        Ok(deliveries)
    }

    /// Whether no request is under way.
    pub fn is_between_pulls(&self) -> bool {
        self.pull.is_none()
    }

    /// The number of deliveries that the server has sent, and the number that it has yet to send.
    pub async fn progress(&self, connection: &Connection) -> Result<(u64, u64)> {
        let info =
            connection.call("ask for the consumer's state", self.consumer.get_info()).await?;
        Ok((info.delivered.consumer_sequence, info.num_pending))
    }

    /// Deletes the consumer.
    pub async fn close(self, connection: &Connection, stream: &Stream) -> Result<()> {
        let deletion = stream.delete_consumer(&self.consumer.cached_info().name);
        connection.call("delete the consumer", deletion).await.map(drop)
    }

    async fn request(&mut self, connection: &Connection) -> Result<()> {
        self.pulls += 1;
        let payload_max = connection.jetstream.client().max_payload();
        let pull = Pull {
            reply_subject: format!("{}.{}", self.inbox, self.pulls),
            messages: Chunk::RECORDS_MAX,
            bytes: Chunk::BYTES_MAX.max(payload_max + SUBJECT_BYTES_MAX),
            deadline: Instant::now() + PULL_EXPIRY + connection.timeout,
        };
        let batch = pull::BatchConfig {
            batch: pull.messages,
            max_bytes: pull.bytes,
            expires: Some(PULL_EXPIRY),
            ..Default::default()
        };
        let request = self.consumer.request_batch(batch, pull.reply_subject.clone().into());
        connection.call("request messages", request).await?;
        self.pull = Some(pull);
        Ok(())
    }

    fn accept(&mut self, connection: &Connection, message: Message) -> Result<Option<Delivery>> {
        if let Some(status) = message.status.filter(|status| *status != StatusCode::OK) {
            return self.accept_status(connection, status, &message).map(|()| None);
        }
        let message = jetstream::Message { message, context: connection.jetstream.clone() };
        let info = message.info().map_err(|error| connection.error("read", error))?;
        if info.consumer_sequence != self.received + 1 {
            let cause =
                format!("delivery {} has followed {}", info.consumer_sequence, self.received);
            return Err(connection.error("read in order", cause));
        }
        self.received += 1;
        // The server sends no status after a request that it has filled exactly.
        self.pull.take_if(|pull| {
            pull.messages = pull.messages.saturating_sub(1);
            pull.bytes = pull.bytes.saturating_sub(message.length);
            pull.messages == 0 || pull.bytes == 0
        });
        let (sequence, time_ns) = (info.stream_sequence, info.published.unix_timestamp_nanos());
        Ok(Some(Delivery { sequence, time_ns, message: message.message }))
    }

    fn accept_status(
        &mut self,
        connection: &Connection,
        status: StatusCode,
        message: &Message,
    ) -> Result<()> {
        // The status of an earlier request says nothing about this one.
        let Some(pull) = self.pull.take_if(|pull| pull.reply_subject == *message.subject) else {
            return Ok(());
        };
        let description = message.description.as_deref().unwrap_or("the consumer is gone");
        let is_full =
            description.contains("Exceeds MaxBytes") && pull.messages < Chunk::RECORDS_MAX;
        if status == StatusCode::TIMEOUT || is_full {
            return Ok(());
        }
        Err(connection.error("read", format!("{description} (status {status})")))
    }
}
