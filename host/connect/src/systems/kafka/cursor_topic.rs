//! The compacted topic that holds a sink's cursor.
//!
//! The metadata of a consumer group's offsets could be part of a transaction too. But it holds only 4 KiB, and expires
//! after a week without a commit. Compaction keeps the last cursor for ever.

use std::time::{Duration, Instant};

use rdkafka::{
    Message as _, Offset,
    consumer::{BaseConsumer, Consumer as _},
    error::KafkaError,
};

use super::{
    cluster::{Cluster, POLL_INTERVAL, Partition, list_offsets, to_list},
    diagnostics::{Diagnostics, is_harmless},
    settings::Settings,
    topic_admin::TopicAdmin,
};
use crate::error::{Error, Result};

/// The partition with the cursors.
pub const PARTITION: i32 = 0;

/// Kafka never compacts the newest segment, which has 1 GiB by default.
const SETTINGS: &[(&str, &str)] = &[("cleanup.policy", "compact"), ("segment.bytes", "67108864")];
/// How many offsets before the end the search begins, and by what factor it then goes further back.
const SEARCH_STEP: i64 = 16;
const READING: &str = "read the cursor";

/// Where a sink's cursor is.
pub struct CursorTopic {
    /// The topic's name.
    pub name: String,
    /// The key of the cursor's records: the connector's name.
    pub key: String,
}

impl CursorTopic {
    /// Creates the topic, and waits until the brokers know it.
    pub fn create(&self, admin: &TopicAdmin, cluster: &Cluster, settings: &Settings) -> Result<()> {
        admin.create(&self.name, SETTINGS)?;
        let deadline = Instant::now() + settings.timeout;
        while cluster.find_topic(&self.name)?.is_none() {
            if Instant::now() > deadline {
                return Err(settings.diagnostics().no_response("create the cursor's topic"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Fails if retention could delete the cursor. The sink would then write all events again.
    pub fn require_compacted(&self, admin: &TopicAdmin) -> Result<()> {
        match admin.setting(&self.name, "cleanup.policy")?.as_str() {
            "compact" => Ok(()),
            policy => Err(Error::config(format!(
                "the Kafka topic {} has cleanup.policy={policy}, so Kafka would delete the cursor",
                self.name
            ))
            .hint("set the topic's cleanup.policy to compact, or choose another `cursor-topic`")),
        }
    }

    /// Reads the last cursor before any open transaction.
    pub fn read(&self, settings: &Settings) -> Result<Option<String>> {
        Reader::new(self, settings)?.last_cursor()
    }

    /// Reads the last cursor after the transactions that are open now have ended. An open transaction hides all later
    /// records, also committed ones.
    pub fn read_settled(&self, cluster: &Cluster, settings: &Settings) -> Result<Option<String>> {
        let reader = Reader::new(self, settings)?;
        let ends = cluster.offsets([&reader.partition], Offset::End, settings.timeout)?;
        let end = *ends.get(&reader.partition).ok_or_else(|| reader.no_response())?;
        while reader.stable_end()? < end {
            if Instant::now() > reader.deadline {
                let name = &self.name;
                return Err(Error::transient(format!(
                    "an open transaction in the Kafka topic {name} hides the cursor"
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        reader.last_cursor()
    }
}

struct Reader<'a> {
    consumer: BaseConsumer<Diagnostics>,
    partition: Partition,
    key: &'a str,
    timeout: Duration,
    deadline: Instant,
}

impl<'a> Reader<'a> {
    fn new(topic: &'a CursorTopic, settings: &Settings) -> Result<Self> {
        let own = [
            // librdkafka reads only with a group. This consumer neither joins it nor commits.
            ("group.id", settings.client_id.as_str()),
            ("enable.auto.commit", "false"),
            ("isolation.level", "read_committed"),
            // With a rack, the consumer could read from a follower that lacks the last cursor.
            ("client.rack", ""),
            ("auto.offset.reset", "earliest"),
            ("enable.partition.eof", "true"),
            ("fetch.wait.max.ms", "10"),
        ];
        Ok(Self {
            consumer: settings.client(&own, settings.diagnostics())?,
            partition: (topic.name.clone(), PARTITION),
            key: &topic.key,
            timeout: settings.timeout,
            deadline: Instant::now() + settings.timeout,
        })
    }

    /// The offset of the first open transaction, or else the partition's end.
    fn stable_end(&self) -> Result<i64> {
        let ends = list_offsets(&self.consumer, [&self.partition], Offset::End, self.timeout);
        let ends = ends.map_err(|error| self.explain(&error))?;
        ends.get(&self.partition).copied().ok_or_else(|| self.no_response())
    }

    /// Searches from the end, where any number of aborted cursors can be. A tombstone is no cursor.
    fn last_cursor(&self) -> Result<Option<String>> {
        let (end, mut distance) = (self.stable_end()?, SEARCH_STEP);
        loop {
            let start = end.saturating_sub(distance).max(0);
            match self.last_value_from(start)? {
                Some(value) => return Ok(Some(value).filter(|cursor| !cursor.is_empty())),
                None if start == 0 => return Ok(None),
                None => distance = distance.saturating_mul(SEARCH_STEP),
            }
        }
    }

    fn last_value_from(&self, start: i64) -> Result<Option<String>> {
        let list = to_list([(&self.partition, Offset::Offset(start))]);
        list.and_then(|list| self.consumer.assign(&list)).map_err(|error| self.explain(&error))?;
        let mut last = None;
        while Instant::now() < self.deadline {
            let polled = self.consumer.poll(POLL_INTERVAL);
            self.consumer.context().check()?;
            match polled {
                Some(Ok(record)) if record.key() == Some(self.key.as_bytes()) => {
                    last =
                        Some(String::from_utf8_lossy(record.payload().unwrap_or_default()).into());
                }
                Some(Err(KafkaError::PartitionEOF(_))) => return Ok(last),
                Some(Err(error)) if !error.rdkafka_error_code().is_some_and(is_harmless) => {
                    return Err(self.explain(&error));
                }
                Some(_) | None => {}
            }
        }
        Err(self.no_response())
    }

    fn explain(&self, error: &KafkaError) -> Error {
        self.consumer.context().explain(READING, error)
    }

    fn no_response(&self) -> Error {
        self.consumer.context().no_response(READING)
    }
}
