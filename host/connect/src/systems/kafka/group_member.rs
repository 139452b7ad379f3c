//! Reads topics as a member of a consumer group.
//!
//! Rebalances need no handover. Each member sends a partition's records in order, from an offset before which all are
//! finished. Stead's producers then drop what two members both send. So a member that Stead holds up for longer than
//! `max.poll.interval.ms` simply leaves the group, and joins again with its next poll.

use std::{
    collections::{BTreeMap, HashMap, btree_map::Entry},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use rdkafka::{
    Message as _, Offset,
    consumer::Consumer as _,
    error::{KafkaError, RDKafkaErrorCode as Code},
    message::BorrowedMessage,
};
use stead_model::{ProducerName, ProducerSequence};

use super::{
    assignment::{Assignment, Checkpoint, GroupConsumer},
    cluster::{Cluster, Offsets, POLL_INTERVAL, Partition},
    diagnostics::is_harmless,
    native::{self, Topic},
    settings::Settings,
};
use crate::{
    error::{Error, Result},
    source::{Chunk, Identity, Record},
};

/// How long the lag waits for the leaders. A partition without a leader must not hold up the other partitions.
const LAG_TIMEOUT: Duration = Duration::from_secs(2);

/// A consumer, with what identifies its records.
pub struct GroupMember {
    consumer: GroupConsumer,
    cluster: Cluster,
    group: String,
    topics: Vec<Topic>,
    names: HashMap<String, TopicNames>,
    /// The position after the last chunk.
    reported: (u64, Offsets),
    timeout: Duration,
}

/// The names that the records of a topic share.
struct TopicNames {
    topic: Arc<str>,
    /// Lacks only the partition's number.
    producer_prefix: String,
    producers: BTreeMap<i32, Arc<ProducerName>>,
}

impl GroupMember {
    /// Looks up the topics. Doesn't join the group yet.
    pub fn new(
        settings: &Settings,
        connector: &str,
        group: String,
        topics: &[String],
    ) -> Result<Self> {
        let cluster = Cluster::new(settings)?;
        let topics = topics.iter().map(|name| cluster.topic(name)).collect::<Result<Vec<_>>>()?;
        let ids = topics.iter().map(name_and_id).collect::<Result<BTreeMap<_, _>>>()?;
        let names =
            ids.iter().map(|(name, id)| (name.clone(), TopicNames::new(connector, name, id)));
        let names = names.collect();
        let own = [
            ("group.id", group.as_str()),
            ("group.protocol", "classic"),
            ("partition.assignment.strategy", "roundrobin"),
            ("isolation.level", "read_committed"),
            ("enable.auto.commit", "false"),
            ("enable.auto.offset.store", "false"),
            ("auto.offset.reset", "error"),
        ];
        let timeout = settings.timeout;
        let consumer =
            settings.client(&own, Assignment::new(settings.diagnostics(), ids, timeout))?;
        Ok(Self { consumer, cluster, group, topics, names, reported: Default::default(), timeout })
    }

    /// Joins the group in the background.
    pub fn join(&self) -> Result<()> {
        let topics: Vec<_> = self.names.keys().map(String::as_str).collect();
        self.consumer.subscribe(&topics).map_err(|error| self.explain("join the group", &error))
    }

    /// Describes the topics and the group's backlog. Fails if the group can't continue at its offsets.
    pub fn findings(&self) -> Result<Vec<String>> {
        let backlog = self.verified_backlog()?;
        let topics = self.topics.iter().map(|Topic { name, partitions, .. }| {
            format!("the Kafka topic {name} has {partitions} partitions")
        });
        Ok(topics
            .chain([format!("the consumer group {} has {backlog} offsets to read", self.group)])
            .collect())
    }

    /// Waits for records, or for a position that has moved without a record.
    pub fn read(&mut self, wait: Duration) -> Result<Option<Chunk<Checkpoint>>> {
        let records = self.poll_records(wait)?;
        let checkpoint = self.consumer.context().checkpoint(&self.consumer)?;
        let position = checkpoint.summary();
        if records.is_empty() && (position == self.reported || position.1.is_empty()) {
            return Ok(None);
        }
        // librdkafka would go on at its old offset in a new topic of the same name.
        self.require_same_topics()?;
        self.reported = position;
        Ok(Some(Chunk { records, checkpoint }))
    }

    /// Commits the position after a chunk.
    pub fn commit(&self, checkpoint: &Checkpoint) -> Result<()> {
        self.consumer.context().commit(&self.consumer, checkpoint)
    }

    /// The offsets in the assigned partitions that are not committed yet. Fails if no broker responds.
    pub fn lag(&self) -> Result<Option<u64>> {
        self.require_same_topics()?;
        let Some(committed) = self.consumer.context().committed() else { return Ok(None) };
        let ends = self.cluster.offsets(committed.keys(), Offset::End, LAG_TIMEOUT);
        let ends = ends.inspect_err(|error| tracing::warn!("the lag is unknown: {error}"));
        Ok(ends.ok().map(|ends| distance(&committed, &ends)))
    }

    /// Ends at a rebalance, so that offsets never go back within a chunk.
    fn poll_records(&mut self, wait: Duration) -> Result<Vec<Record>> {
        let deadline = Instant::now() + wait;
        let (mut records, mut bytes) = (Vec::new(), 0);
        let mut poll_wait = wait.min(POLL_INTERVAL);
        while !Chunk::is_full(records.len(), bytes) {
            match self.consumer.poll(poll_wait) {
                Some(Ok(message)) => {
                    let record = to_record(&mut self.names, &message)?;
                    bytes += size(&record);
                    records.push(record);
                    poll_wait = Duration::ZERO;
                    continue;
                }
                Some(Err(error)) => self.handle_error(&error)?,
                None => self.consumer.context().diagnostics.check()?,
            }
            if !records.is_empty() || Instant::now() >= deadline {
                break;
            }
        }
        Ok(records)
    }

    fn handle_error(&self, error: &KafkaError) -> Result<()> {
        let reported = self.consumer.context().diagnostics.check();
        match error.rdkafka_error_code() {
            Some(code) if is_harmless(code) => reported,
            Some(Code::AutoOffsetReset) => {
                let reported = reported.err().unwrap_or_else(|| self.explain("read", error));
                self.require_same_topics()?;
                self.verified_backlog()?;
                if reported.message.to_lowercase().contains("truncation") {
                    return Err(self.truncated(&reported.message));
                }
                // Retention has passed only this instance's position, after another instance had read the records.
                Err(reported)
            }
            _ => reported.and(Err(self.explain("read", error))),
        }
    }

    fn require_same_topics(&self) -> Result<()> {
        for Topic { name, id, .. } in &self.topics {
            if self.cluster.find_topic(name)?.is_none_or(|now| now.id != *id) {
                return Err(Error::transient(format!(
                    "the Kafka topic {name} was deleted; a new topic of this name is read from its beginning"
                )));
            }
        }
        Ok(())
    }

    /// The offsets that the whole group has yet to read. Fails if an offset is outside of its partition's log.
    fn verified_backlog(&self) -> Result<u64> {
        let assignment = self.consumer.context();
        let partitions = self.all_partitions()?;
        // In this order, the progress of other instances can't look like a gap.
        let mut next = self.cluster.offsets(&partitions, Offset::Beginning, self.timeout)?;
        let committed = assignment.fetch_committed(&self.consumer, &partitions);
        let committed =
            committed.map_err(|error| self.explain("read the group's offsets", &error))?;
        let ends = self.cluster.offsets(&partitions, Offset::End, self.timeout)?;
        let (_, positions) = assignment.checkpoint(&self.consumer)?.summary();
        for (at @ (topic, partition), offset) in committed.iter().chain(&positions) {
            if let Some(end) = ends.get(at).filter(|end| *end < offset) {
                let cause = format!("{topic}/{partition} ends at offset {end}, before {offset}");
                return Err(self.truncated(&cause));
            }
        }
        for (at, offset) in committed {
            if let Some(beginning) = next.get(&at).filter(|beginning| offset < **beginning) {
                return Err(self.overtaken(&at, offset, *beginning));
            }
            next.insert(at, offset);
        }
        Ok(distance(&next, &ends))
    }

    fn all_partitions(&self) -> Result<Vec<Partition>> {
        let mut all = Vec::new();
        for name in self.names.keys() {
            all.extend(
                (0..self.cluster.topic(name)?.partitions).map(|index| (name.clone(), index)),
            );
        }
        Ok(all)
    }

    fn overtaken(&self, (topic, partition): &Partition, next: i64, beginning: i64) -> Error {
        let (group, last) = (&self.group, beginning - 1);
        Error::fatal(format!(
            "Kafka has deleted the offsets {next} to {last} of {topic}/{partition} before the connector committed them"
        ))
        .hint(format!(
            "to go on without these records, stop all instances and run `kafka-consumer-groups.sh --bootstrap-server \
             BROKER --group {group} --topic {topic}:{partition} --reset-offsets --to-earliest --execute`"
        ))
    }

    fn truncated(&self, cause: &str) -> Error {
        Error::fatal(format!("Kafka has lost records that the connector had read: {cause}")).hint(format!(
            "new records reuse these offsets, and would count as duplicates; stop all instances, delete the partition's \
             producer with `stead producers --delete NAME`, and set the offset of the group {} to the first new record",
            self.group
        ))
    }

    fn explain(&self, action: &str, error: &KafkaError) -> Error {
        self.consumer.context().diagnostics.explain(action, error)
    }
}

impl TopicNames {
    fn new(connector: &str, topic: &str, id: &str) -> Self {
        // The id tells topics apart. Their name is for operators, and is cut so that the producer's name fits.
        let producer_prefix = format!("{connector}/{topic:.100}/{id}/");
        Self { topic: topic.into(), producer_prefix, producers: BTreeMap::new() }
    }

    fn producer(&mut self, partition: i32) -> Result<Arc<ProducerName>> {
        Ok(Arc::clone(match self.producers.entry(partition) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let name = format!("{}{partition}", self.producer_prefix);
                new.insert(Arc::new(name.parse().map_err(Error::fatal)?))
            }
        }))
    }
}

fn name_and_id(Topic { name, id, .. }: &Topic) -> Result<(String, String)> {
    let id = id.clone().ok_or_else(|| {
        Error::fatal(format!("the Kafka topic {name} has no id")).hint(
            "the source needs Kafka 2.8 or later, to tell a topic from an earlier topic of the same name",
        )
    })?;
    Ok((name.clone(), id))
}

fn to_record(
    names: &mut HashMap<String, TopicNames>,
    message: &BorrowedMessage<'_>,
) -> Result<Record> {
    let (topic, offset) = (message.topic(), message.offset());
    let (Some(names), Ok(number)) = (names.get_mut(topic), u64::try_from(offset)) else {
        return Err(Error::transient(format!(
            "Kafka has sent an unexpected record: {topic} at {offset}"
        )));
    };
    let headers = native::headers(message);
    Ok(Record {
        identity: Identity::Sequence(
            names.producer(message.partition())?,
            ProducerSequence(number, 0),
        ),
        topic: Arc::clone(&names.topic),
        key: message.key().map(Bytes::copy_from_slice),
        operation: Some(if message.payload().is_some() { "upsert" } else { "delete" }),
        defect: headers.as_ref().err().map(|code| format!("the headers are unreadable: {code}")),
        headers: headers.unwrap_or_default(),
        payload: message.payload().map(Bytes::copy_from_slice).unwrap_or_default(),
    })
}

fn size(record: &Record) -> usize {
    let headers: usize = record.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
    record.payload.len() + record.key.as_ref().map_or(0, Bytes::len) + headers
}

fn distance(from: &Offsets, to: &Offsets) -> u64 {
    let ahead = |(at, start): (&Partition, &i64)| u64::try_from(to.get(at)? - start).ok();
    from.iter().filter_map(ahead).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_names_fit_into_a_producer_name() {
        let id = "MkU3OEVBNTcwNTJENDM2Qg";
        let mut names = TopicNames::new(&"c".repeat(48), &"t".repeat(249), id);
        let name = names.producer(i32::MAX).unwrap().to_string();
        assert!(name.ends_with(&format!("t/{id}/2147483647")), "{name}");
    }
}
