//! Questions to the brokers about topics and offsets.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use rdkafka::{
    Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer, ConsumerContext},
    error::{KafkaResult, RDKafkaErrorCode as Code},
};

use super::{
    diagnostics::Diagnostics,
    native::{DescribeTopic, Topic},
    settings::Settings,
};
use crate::error::{Error, Result};

/// How often a waiting call looks for errors.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a call waits after all brokers have failed. A broker's name can have further addresses.
const OUTAGE_GRACE: Duration = Duration::from_millis(1500);

/// A topic's name and a partition's number.
pub type Partition = (String, i32);
/// An offset for each partition.
pub type Offsets = BTreeMap<Partition, i64>;

/// A client for questions. On a consumer's connections, each question would wait behind a fetch.
pub struct Cluster {
    client: BaseConsumer<Diagnostics>,
    timeout: Duration,
}

impl Cluster {
    /// Connects in the background.
    pub fn new(settings: &Settings) -> Result<Self> {
        // With this level, a partition's end includes open transactions.
        let own = [("isolation.level", "read_uncommitted")];
        let client = settings.client(&own, settings.diagnostics())?;
        Ok(Self { client, timeout: settings.timeout })
    }

    /// Describes a topic that must exist.
    pub fn topic(&self, name: &str) -> Result<Topic> {
        self.find_topic(name)?.ok_or_else(|| {
            Error::not_found(format!("the Kafka topic {name} does not exist"))
                .hint("correct `topic`, or create the topic")
        })
    }

    /// Describes a topic, if it exists.
    pub fn find_topic(&self, name: &str) -> Result<Option<Topic>> {
        let (diagnostics, action) = (self.client.context(), format!("look up the topic {name}"));
        let send = || {
            DescribeTopic::send(self.client.client(), name)
                .map_err(|code| diagnostics.explain_code(&action, code))
        };
        let (mut request, mut deadline) = (send()?, Instant::now() + self.timeout);
        let result = loop {
            let response = request.poll(POLL_INTERVAL);
            self.handle_events()?;
            match response {
                Some(Ok(topic)) => break Some(topic),
                Some(Err(Code::UnknownTopicOrPartition)) => break None,
                Some(Err(Code::BrokerTransportFailure | Code::OperationTimedOut)) => {
                    std::thread::sleep(POLL_INTERVAL);
                    request = send()?;
                }
                Some(Err(code)) => return Err(diagnostics.explain_code(&action, code)),
                None => {}
            }
            if diagnostics.take_outage() {
                deadline = deadline.min(Instant::now() + OUTAGE_GRACE);
            }
            if Instant::now() > deadline {
                return Err(diagnostics.no_response(&action));
            }
        };
        diagnostics.note_response();
        Ok(result)
    }

    /// Where partitions begin or end. `edge` is [`Offset::Beginning`] or [`Offset::End`].
    pub fn offsets<'a>(
        &self,
        partitions: impl IntoIterator<Item = &'a Partition>,
        edge: Offset,
        timeout: Duration,
    ) -> Result<Offsets> {
        list_offsets(&self.client, partitions, edge, timeout)
            .map_err(|error| self.client.context().explain("list offsets", &error))
    }

    /// Handles the client's events, which would otherwise pile up.
    pub fn handle_events(&self) -> Result<()> {
        // This client reads no records. The poll ends early with each error.
        while self.client.poll(Duration::from_millis(1)).is_some() {}
        self.client.context().check()
    }
}

/// Asks the leaders where partitions begin or end.
pub fn list_offsets<'a>(
    consumer: &BaseConsumer<impl ConsumerContext>,
    partitions: impl IntoIterator<Item = &'a Partition>,
    edge: Offset,
    timeout: Duration,
) -> KafkaResult<Offsets> {
    let list = to_list(partitions.into_iter().map(|partition| (partition, edge)))?;
    if list.count() == 0 {
        return Ok(Offsets::new());
    }
    // Kafka takes the two edges in place of a time.
    from_list(&consumer.offsets_for_times(list, timeout)?)
}

/// Converts offsets for librdkafka.
pub fn to_list<'a>(
    offsets: impl IntoIterator<Item = (&'a Partition, Offset)>,
) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    for ((topic, partition), offset) in offsets {
        list.add_partition(topic, *partition).set_offset(offset)?;
    }
    Ok(list)
}

/// The partitions of a list that have an offset. Fails if a partition has an error.
pub fn from_list(list: &TopicPartitionList) -> KafkaResult<Offsets> {
    let mut offsets = Offsets::new();
    for element in list.elements() {
        element.error()?;
        if let Offset::Offset(offset) = element.offset() {
            offsets.insert((element.topic().to_owned(), element.partition()), offset);
        }
    }
    Ok(offsets)
}
