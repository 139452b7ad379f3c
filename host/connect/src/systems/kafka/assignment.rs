//! The partitions that the consumer group has given to this instance, and the group's offsets.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use rdkafka::{
    ClientContext, Offset, TopicPartitionList,
    config::RDKafkaLogLevel,
    consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext},
    error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code},
    types::RDKafkaRespErr,
};

use super::{
    cluster::{Offsets, Partition, from_list, list_offsets, to_list},
    diagnostics::Diagnostics,
};
use crate::error::Result;

/// Starts the metadata of a committed offset. The topic's id follows.
const METADATA_PREFIX: &str = "stead-connect topic-id=";

/// The consumer of a source.
pub type GroupConsumer = BaseConsumer<Assignment>;

/// Follows the rebalances. Each rebalance first revokes all partitions, and then assigns some.
pub struct Assignment {
    /// The consumer's errors.
    pub diagnostics: Diagnostics,
    /// The id of each topic when the source was opened.
    pub topic_ids: BTreeMap<String, String>,
    timeout: Duration,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Counts revocations and assignments.
    generation: u64,
    /// The committed offset of each assigned partition. `None` during a rebalance.
    committed: Option<Offsets>,
}

/// The consumer's position in its partitions after a chunk.
pub struct Checkpoint {
    generation: u64,
    /// Also has the leader epochs, by which the next reader notices that a log was truncated.
    positions: TopicPartitionList,
}

impl Checkpoint {
    /// What identifies the position. Partitions from which nothing was read are missing.
    pub fn summary(&self) -> (u64, Offsets) {
        (self.generation, from_list(&self.positions).unwrap_or_default())
    }
}

impl Assignment {
    /// An assignment without partitions.
    pub fn new(
        diagnostics: Diagnostics,
        topic_ids: BTreeMap<String, String>,
        timeout: Duration,
    ) -> Self {
        Self { diagnostics, topic_ids, timeout, state: Mutex::default() }
    }

    /// The committed offset of each assigned partition. `None` during a rebalance.
    pub fn committed(&self) -> Option<Offsets> {
        self.state.lock().committed.clone()
    }

    /// The position after all polled records. It also passes the markers of transactions: otherwise the lag would never
    /// reach zero, and retention could overtake a connector that has read everything.
    pub fn checkpoint(&self, consumer: &GroupConsumer) -> Result<Checkpoint> {
        let positions = consumer.position();
        let positions = positions.map_err(|e| self.diagnostics.explain("read the position", &e))?;
        Ok(Checkpoint { generation: self.state.lock().generation, positions })
    }

    /// Commits a checkpoint, unless its partitions have been revoked. Their next reader then repeats some records.
    pub fn commit(&self, consumer: &GroupConsumer, checkpoint: &Checkpoint) -> Result<()> {
        let (generation, offsets) = checkpoint.summary();
        if generation != self.state.lock().generation || offsets.is_empty() {
            return Ok(());
        }
        match self.commit_list(consumer, &checkpoint.positions) {
            Ok(()) => self.state.lock().committed.get_or_insert_default().extend(offsets),
            Err(error) if is_rebalance(&error) => tracing::debug!(%error, "offsets not committed"),
            Err(error) => return Err(self.diagnostics.explain("commit offsets", &error)),
        }
        Ok(())
    }

    /// The group's offsets, except those of a deleted topic that had the same name.
    pub fn fetch_committed(
        &self,
        consumer: &GroupConsumer,
        partitions: &[Partition],
    ) -> KafkaResult<Offsets> {
        if partitions.is_empty() {
            return Ok(Offsets::new());
        }
        let list = to_list(partitions.iter().map(|partition| (partition, Offset::Invalid)))?;
        let list = consumer.committed_offsets(list, self.timeout)?;
        let mut offsets = from_list(&list)?;
        for element in list.elements() {
            let id = element.metadata().strip_prefix(METADATA_PREFIX);
            // An offset without an id is an operator's.
            if id.is_some() && id != self.topic_ids.get(element.topic()).map(String::as_str) {
                offsets.remove(&(element.topic().to_owned(), element.partition()));
            }
        }
        Ok(offsets)
    }

    /// Starts to read partitions at the group's offsets, and returns these.
    fn take_over(
        &self,
        consumer: &GroupConsumer,
        partitions: &TopicPartitionList,
    ) -> KafkaResult<Offsets> {
        let assigned: Vec<_> = partitions.to_topic_map().into_keys().collect();
        tracing::info!("the consumer group has assigned {} partitions", assigned.len());
        if assigned.is_empty() {
            return consumer.assign(partitions).map(|()| Offsets::new());
        }
        self.commit_beginnings(consumer, &assigned)?;
        let start = consumer.committed_offsets(partitions.clone(), self.timeout)?;
        let offsets = from_list(&start)?;
        consumer.assign(&start)?;
        // Only a seek checks the leader epochs. Without it, a log that was truncated and has grown again looks intact.
        from_list(&consumer.seek_partitions(start, self.timeout)?)?;
        Ok(offsets)
    }

    /// Commits the beginning of the partitions that have no offset. So a missing offset is always an error later.
    fn commit_beginnings(
        &self,
        consumer: &GroupConsumer,
        assigned: &[Partition],
    ) -> KafkaResult<()> {
        let committed = self.fetch_committed(consumer, assigned)?;
        let new = assigned.iter().filter(|partition| !committed.contains_key(partition));
        let beginnings = list_offsets(consumer, new, Offset::Beginning, self.timeout)?;
        for ((topic, partition), offset) in beginnings.iter().filter(|(_, offset)| **offset > 0) {
            tracing::warn!(
                "the consumer group has no offset for {topic}/{partition}, and Kafka has deleted the records before \
                 offset {offset}; starting there"
            );
        }
        if beginnings.is_empty() {
            return Ok(());
        }
        let offsets = beginnings.iter().map(|(at, offset)| (at, Offset::Offset(*offset)));
        self.commit_list(consumer, &to_list(offsets)?)
    }

    fn commit_list(&self, consumer: &GroupConsumer, list: &TopicPartitionList) -> KafkaResult<()> {
        for mut element in list.elements() {
            if let Some(id) = self.topic_ids.get(element.topic()) {
                element.set_metadata(format!("{METADATA_PREFIX}{id}"));
            }
        }
        consumer.commit(list, CommitMode::Sync)
    }
}

fn is_rebalance(error: &KafkaError) -> bool {
    matches!(
        error.rdkafka_error_code(),
        Some(
            Code::RebalanceInProgress
                | Code::IllegalGeneration
                | Code::UnknownMemberId
                | Code::AssignmentLost
        )
    )
}

impl ClientContext for Assignment {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        self.diagnostics.log(level, facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        self.diagnostics.error(error, reason);
    }
}

impl ConsumerContext for Assignment {
    /// The poll that calls this function returns no record, so the source sees a failure before it reads on.
    fn rebalance(
        &self,
        consumer: &GroupConsumer,
        event: RDKafkaRespErr,
        partitions: &mut TopicPartitionList,
    ) {
        let committed = match event.into() {
            Code::AssignPartitions => self.take_over(consumer, partitions).map(Some),
            _ => consumer.unassign().map(|()| None),
        };
        let committed = committed.unwrap_or_else(|error| {
            self.diagnostics.fail(self.diagnostics.explain("take over partitions", &error));
            // librdkafka waits for an assignment, even before it closes.
            _ = consumer.unassign();
            None
        });
        let mut state = self.state.lock();
        *state = State { generation: state.generation + 1, committed };
    }
}
