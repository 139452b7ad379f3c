//! Writes records and their cursor in one transaction.
//!
//! After any error the sink is opened again. That ends the transaction, and the stored cursor then tells whether it was
//! committed. So the writer never aborts a transaction or repeats a commit.

use std::time::{Duration, Instant};

use bytes::Bytes;
use rdkafka::{
    error::{KafkaError, RDKafkaErrorCode as Code},
    message::{Header, OwnedHeaders},
    producer::{BaseProducer, BaseRecord, Producer as _},
};

use super::{
    cluster::Cluster,
    cursor_topic::{self, CursorTopic},
    diagnostics::Diagnostics,
    settings::Settings,
    topic_admin::TopicAdmin,
};
use crate::error::{Error, ErrorKind, Result};

/// Bounds the framing of a batch with one record and its headers.
const FRAMING_BYTES_MAX: usize = 160;
/// librdkafka's default for a batch of several records, and the highest limit that it takes for a single record.
const BATCH_BYTES: usize = 1_000_000;
const RECORD_BYTES_MAX: usize = 1_000_000_000;
/// A poll of the producer always takes its whole time.
const POLL_TIME: Duration = Duration::from_millis(1);

/// An event in Kafka's terms.
#[derive(Debug)]
pub struct OutputRecord {
    /// Decides the partition.
    pub key: String,
    /// The payload.
    pub value: Bytes,
    /// Names and values.
    pub headers: [(&'static str, String); 3],
}

impl OutputRecord {
    /// Bounds the size of a batch with only this record. Kafka compares that size with `max.message.bytes`.
    pub fn batch_bytes(&self) -> usize {
        let headers: usize =
            self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        FRAMING_BYTES_MAX + self.key.len() + self.value.len() + headers
    }
}

/// A sink's topics.
pub struct Destination {
    /// How to reach the brokers.
    pub settings: Settings,
    /// The topic for the events.
    pub topic: String,
    /// The topic for the cursor.
    pub cursors: CursorTopic,
    /// Has connected to the brokers.
    pub cluster: Cluster,
}

/// A transactional producer.
pub struct Writer {
    producer: BaseProducer<Diagnostics>,
    destination: Destination,
    /// The topic's `max.message.bytes`.
    pub batch_bytes_max: usize,
}

impl Destination {
    /// Describes the topics. Fails if a sink could not use them.
    pub fn findings(&self) -> Result<Vec<String>> {
        let (topic, cursors) = (&self.topic, &self.cursors.name);
        let partitions = self.cluster.topic(topic)?.partitions;
        let admin = TopicAdmin::new(&self.settings)?;
        let bytes = admin.batch_bytes_max(topic)?;
        let cursor = if self.cluster.find_topic(cursors)?.is_some() {
            self.cursors.require_compacted(&admin)?;
            format!("the topic {cursors} for the cursor is compacted")
        } else {
            format!("the connector will create the topic {cursors} for its cursor")
        };
        Ok(vec![
            format!(
                "the Kafka topic {topic} has {partitions} partitions, and takes {bytes} bytes a record"
            ),
            cursor,
        ])
    }

    /// Reads the cursor, and disturbs no writer.
    pub fn stored_cursor(&self) -> Result<Option<String>> {
        match self.cluster.find_topic(&self.cursors.name)? {
            Some(_) => self.cursors.read(&self.settings),
            None => Ok(None),
        }
    }

    /// Creates the cursor's topic if necessary. Returns the `max.message.bytes` of the topic for the events.
    fn prepare(&self) -> Result<usize> {
        self.cluster.topic(&self.topic)?;
        let admin = TopicAdmin::new(&self.settings)?;
        if self.cluster.find_topic(&self.cursors.name)?.is_none() {
            self.cursors.create(&admin, &self.cluster, &self.settings)?;
        }
        self.cursors.require_compacted(&admin)?;
        admin.batch_bytes_max(&self.topic)
    }
}

impl Writer {
    /// Fences the other instances, and ends the transaction that one of them has left open.
    pub fn new(destination: Destination) -> Result<Self> {
        let batch_bytes_max = destination.prepare()?.min(RECORD_BYTES_MAX);
        let settings = &destination.settings;
        let own = [
            ("transactional.id", settings.client_id.as_str()),
            // As the Java client, so that other topics with the same keys have the same partitioning.
            ("partitioner", "murmur2_random"),
            ("message.max.bytes", &batch_bytes_max.max(BATCH_BYTES).to_string()),
            // Kafka refuses a whole batch that is too large, however small its records are.
            ("batch.size", &batch_bytes_max.clamp(1, BATCH_BYTES).to_string()),
        ];
        let producer = settings.client(&own, settings.diagnostics())?;
        let writer = Self { producer, destination, batch_bytes_max };
        let started = writer.producer.init_transactions(writer.destination.settings.timeout);
        started.map_err(|error| writer.explain("start transactions", &error))?;
        Ok(writer)
    }

    /// The cursor of the last committed transaction.
    pub fn cursor(&self) -> Result<Option<String>> {
        let Destination { cursors, cluster, settings, .. } = &self.destination;
        cursors.read_settled(cluster, settings)
    }

    /// Writes all or nothing.
    pub fn write(&self, records: &[OutputRecord], cursor: &str) -> Result<()> {
        self.transact(records, cursor).map_err(|error| match error.kind {
            ErrorKind::Transient => self.transaction_error().unwrap_or(error),
            ErrorKind::Fenced | ErrorKind::Fatal(_) => error,
        })
    }

    fn transact(&self, records: &[OutputRecord], cursor: &str) -> Result<()> {
        let Destination { topic, cursors, settings, .. } = &self.destination;
        let deadline = Instant::now() + settings.timeout;
        self.producer
            .begin_transaction()
            .map_err(|error| self.explain("begin a transaction", &error))?;
        let cursor =
            BaseRecord::to(&cursors.name).key(cursors.key.as_bytes()).payload(cursor.as_bytes());
        self.send(cursor.partition(cursor_topic::PARTITION), deadline)?;
        for OutputRecord { key, value, headers } in records {
            let headers = headers
                .iter()
                .fold(OwnedHeaders::new_with_capacity(headers.len()), |all, (key, value)| {
                    all.insert(Header { key, value: Some(value) })
                });
            self.send(
                BaseRecord::to(topic).key(key.as_bytes()).payload(&**value).headers(headers),
                deadline,
            )?;
        }
        // The commit would wait for the records too, but in steps of 100 ms.
        while self.producer.in_flight_count() > 0 {
            self.wait(deadline)?;
        }
        self.producer.context().check()?;
        self.producer
            .commit_transaction(settings.timeout)
            .map_err(|error| self.explain("commit a transaction", &error))
    }

    /// Handles the events of the clients. Fails if the producer can't go on, or if all brokers are down.
    fn handle_events(&self) -> Result<()> {
        let Destination { cluster, topic, .. } = &self.destination;
        self.producer.poll(POLL_TIME);
        self.fatal_error().map_or_else(|| self.producer.context().check(), Err)?;
        if self.producer.context().take_outage() {
            cluster.topic(topic)?;
        }
        Ok(())
    }

    /// Handles the events that come while the sink has nothing to write.
    pub fn tick(&self) -> Result<()> {
        self.handle_events()?;
        self.destination.cluster.handle_events()
    }

    fn send(&self, mut record: BaseRecord<'_, [u8], [u8]>, deadline: Instant) -> Result<()> {
        loop {
            match self.producer.send(record) {
                Ok(()) => return Ok(()),
                Err((KafkaError::MessageProduction(Code::QueueFull), unsent)) => record = unsent,
                Err((error, _)) => return Err(self.explain("write a record", &error)),
            }
            self.wait(deadline)?;
        }
    }

    fn wait(&self, deadline: Instant) -> Result<()> {
        self.handle_events()?;
        if Instant::now() > deadline {
            return Err(self.producer.context().no_response("write records"));
        }
        Ok(())
    }

    /// Prefers the cause of a failed call to its consequence, which can be just "erroneous state".
    fn explain(&self, action: &str, error: &KafkaError) -> Error {
        let diagnostics = self.producer.context();
        self.producer.poll(POLL_TIME);
        let error = self.fatal_error().unwrap_or_else(|| diagnostics.explain(action, error));
        diagnostics.fail(error.clone());
        diagnostics.check().err().unwrap_or(error)
    }

    /// Why the transaction has failed. Its records say only that they were purged, but the next call tells the cause.
    fn transaction_error(&self) -> Option<Error> {
        let error = self.producer.begin_transaction().err()?;
        matches!(&error, KafkaError::Transaction(cause) if cause.txn_requires_abort())
            .then(|| self.producer.context().explain("write", &error))
    }

    /// The event of a fatal error lacks the code that tells whether the producer was fenced.
    fn fatal_error(&self) -> Option<Error> {
        let (code, _) = self.producer.client().fatal_error()?;
        Some(self.producer.context().explain_code("write", code))
    }
}
