//! The metadata log: events of a few addresses in the metadata partition, stored and replicated
//! like those of entities.

use std::{sync::Arc, time::Duration};

use stead_consensus::{Batch, Consensus, Proposal};
use stead_journal::StoredEvent;
use stead_model::{
    Address, Cause, Event, Item, Lifecycle, LogIndex, OutcomeItem, PartitionCount, PartitionId,
    RequestDigest, RequestId, SequenceNumber, SnapshotItem, Term, TypeVersion,
};
use stead_node::Clock;
use tokio::sync::{Mutex, OwnedMutexGuard, oneshot};

/// The most events and bytes that are read at once.
const READ_EVENTS_MAX: usize = 1_000;
const READ_BYTES_MAX: usize = 16 << 20;
/// How long the request id of a change is stored. Short, because no id is used twice.
const REQUEST_ID_RETENTION_MS: u64 = 60_000;
/// How long a change waits for earlier ones.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// One of the event streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    /// The cluster's format level.
    FormatLevel,
    /// Changes of entity types.
    Types,
    /// Decisions about nodes.
    Nodes,
    /// Changes of views.
    Views,
    /// The roster of the collections. Only the last event is kept. Since `FormatLevel::COLLECTIONS`.
    Roster,
    /// The regions of the nodes, and the preferred ones. Only the last event is kept. Since `FormatLevel::REGIONS`.
    Regions,
}

impl Stream {
    fn address(self) -> Address {
        let text = match self {
            Self::Types => "metadata/types",
            Self::FormatLevel => "metadata/format-level",
            Self::Nodes => "metadata/nodes",
            Self::Views => "metadata/views",
            Self::Roster => "metadata/roster",
            Self::Regions => "metadata/regions",
        };
        text.parse().expect("a valid address")
    }
}

/// Why the metadata can't be read or changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// This node doesn't lead the metadata partition. Nothing was changed.
    #[error("this node doesn't lead the metadata partition")]
    NotLeader,
    /// An earlier change is still in progress. Nothing was changed.
    #[error(
        "another change of the metadata has been in progress for {} s; try again later",
        QUEUE_TIMEOUT.as_secs()
    )]
    Busy,
    /// The change may or may not be committed.
    #[error("the outcome of the change is unknown: {0}")]
    OutcomeUnknown(String),
    /// The local replica can't be read, or has damaged events.
    #[error("the metadata can't be read: {0}")]
    Unreadable(String),
}

/// The metadata log, as this node's replica has it. Cheap to clone.
#[derive(Clone)]
pub struct MetadataLog {
    consensus: Consensus,
    partition: PartitionId,
    clock: Clock,
    /// Held by the change in progress.
    changing: Arc<Mutex<()>>,
}

/// The change in progress: the right to append events. A node has only one at a time.
pub struct MetadataChange {
    log: MetadataLog,
    /// The term in which the change was planned. It is only appended in this term: in a later one,
    /// another leader may have changed what the plan depends on.
    term: Term,
    _changing: OwnedMutexGuard<()>,
}

impl MetadataLog {
    /// Opens this node's replica.
    #[must_use]
    pub fn new(consensus: Consensus, count: PartitionCount, clock: Clock) -> Self {
        Self { consensus, partition: count.metadata(), clock, changing: Arc::default() }
    }

    /// Makes one change at a time, from planning to the applied result.
    ///
    /// The change runs in a task of its own. If its caller stops waiting, the next change still
    /// waits for it. Otherwise both would append events with the same sequence numbers, and no
    /// replica could apply the second.
    ///
    /// # Errors
    /// If this node is not the leader, or earlier changes take too long.
    pub async fn change<T, F>(
        &self,
        make: impl FnOnce(MetadataChange) -> F,
    ) -> Result<T, MetadataError>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let changing = Arc::clone(&self.changing).lock_owned();
        let changing = tokio::time::timeout(QUEUE_TIMEOUT, changing).await;
        let changing = changing.map_err(|_| MetadataError::Busy)?;
        let term = *self.consensus.leading_term(self.partition).borrow();
        let term = term.ok_or(MetadataError::NotLeader)?;
        let change = MetadataChange { log: self.clone(), term, _changing: changing };
        let task = tokio::spawn(make(change));
        task.await.map_err(|error| MetadataError::OutcomeUnknown(error.to_string()))
    }

    /// Reads the events after a sequence number. Blocks while reading the disk.
    ///
    /// # Errors
    /// If the replica can't be read.
    pub fn events_after(
        &self,
        stream: Stream,
        mut after: SequenceNumber,
    ) -> Result<Vec<StoredEvent>, MetadataError> {
        let (address, last) = (stream.address(), self.last_sequence(stream)?);
        let store = self.consensus.journal().reader(self.partition);
        let mut all = Vec::new();
        while after < last {
            let events = store
                .events(&address, after.next(), last, READ_EVENTS_MAX, READ_BYTES_MAX)
                .map_err(unreadable)?;
            let Some(read) = events.last() else {
                return Err(unreadable(format!("event {} of {address} is missing", after.next())));
            };
            after = read.sequence;
            all.extend(events);
        }
        Ok(all)
    }

    /// The last event's sequence number.
    ///
    /// # Errors
    /// If the replica can't be read.
    pub fn last_sequence(&self, stream: Stream) -> Result<SequenceNumber, MetadataError> {
        let store = self.consensus.journal().reader(self.partition);
        let record = store.entity(&stream.address()).map_err(unreadable)?;
        Ok(record.map(|record| record.last_sequence).unwrap_or_default())
    }
}

impl MetadataChange {
    /// Appends events, all or none, and returns the last one's sequence number once this
    /// replica shows them.
    ///
    /// # Errors
    /// If the outcome is unknown. The log has no further change by this leader then: either it has
    /// lost its leadership, or the node is stopping.
    pub async fn append(
        &self,
        stream: Stream,
        events: Vec<Event>,
    ) -> Result<SequenceNumber, MetadataError> {
        let (log, term) = (&self.log, self.term);
        let last = log.last_sequence(stream)?;
        let now = log.clock.now();
        let through = SequenceNumber(last.get() + events.len() as u64);
        let item = Item::Outcome(OutcomeItem {
            address: stream.address(),
            version: TypeVersion(1),
            digest: RequestDigest(0),
            // Unique, because each term appends each sequence number once.
            request_id: RequestId::Caller(format!("{term}-{last}").into()),
            cause: Cause::client("change"),
            reply_expires_at: now.plus_ms(REQUEST_ID_RETENTION_MS),
            first_sequence: last.next(),
            reply: Vec::new(),
            lifecycle: Lifecycle::Continues,
            effects: Vec::new(),
            events,
        });
        // A store drops only events that a snapshot includes.
        let truncation = matches!(stream, Stream::Roster | Stream::Regions).then(|| {
            Item::Snapshot(SnapshotItem {
                address: stream.address(),
                version: TypeVersion(1),
                sequence: through,
                state: Vec::new(),
                drop_events_through: Some(last),
            })
        });
        let (sender, result) = oneshot::channel();
        log.consensus.propose(Proposal {
            partition: log.partition,
            term,
            batch: Batch {
                appended_at: now,
                items: [item].into_iter().chain(truncation).collect(),
            },
            done: Box::new(move |result| drop(sender.send(result))),
        });
        let unknown = |error: String| MetadataError::OutcomeUnknown(error);
        // No time limit: the next change must not begin before the outcome is known.
        let index = result
            .await
            .map_err(|_| unknown("the node is stopping".into()))?
            .map_err(|error| unknown(error.to_string()))?;
        self.wait_until_applied(index).await?;
        Ok(through)
    }

    async fn wait_until_applied(&self, index: LogIndex) -> Result<(), MetadataError> {
        let (consensus, partition) = (&self.log.consensus, self.log.partition);
        let mut applied = consensus.applied(partition);
        consensus.journal().log(partition).apply_committed();
        let reached = applied.wait_for(|applied| *applied >= index).await;
        reached.map(drop).map_err(|error| MetadataError::OutcomeUnknown(error.to_string()))
    }
}

pub(super) fn unreadable(error: impl std::fmt::Display) -> MetadataError {
    MetadataError::Unreadable(error.to_string())
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use stead_consensus::ClusterMode;

    use super::*;
    use crate::test_consensus::TestConsensus;

    const TIMEOUT: Duration = Duration::from_secs(20);

    async fn open(directory: &std::path::Path) -> MetadataLog {
        let test = TestConsensus::open(directory, ClusterMode::SingleNode);
        test.wait_for_leadership(test.count.metadata()).await;
        MetadataLog::new(test.consensus, test.count, Clock::system())
    }

    async fn append(
        change: MetadataChange,
        name: &'static str,
    ) -> Result<SequenceNumber, MetadataError> {
        let event = Event { name: name.into(), body: Vec::new() };
        change.append(Stream::Nodes, vec![event]).await
    }

    #[test]
    fn streams_keep_their_addresses() {
        for stream in [
            Stream::FormatLevel,
            Stream::Types,
            Stream::Nodes,
            Stream::Views,
            Stream::Roster,
            Stream::Regions,
        ] {
            let golden = match stream {
                Stream::FormatLevel => "metadata/format-level",
                Stream::Types => "metadata/types",
                Stream::Nodes => "metadata/nodes",
                Stream::Views => "metadata/views",
                Stream::Roster => "metadata/roster",
                Stream::Regions => "metadata/regions",
            };
            assert_eq!(stream.address().to_string(), golden);
        }
    }

    #[test]
    fn format_level_is_read_from_its_golden_event() {
        use super::super::fold::MetadataState as _;
        let event = StoredEvent {
            sequence: SequenceNumber(1),
            at: stead_model::TimestampMs(1),
            version: TypeVersion(1),
            name: "raised".into(),
            body: vec![1, 2],
            cause: None,
        };
        let mut level = stead_model::FormatLevel::FIRST;
        assert_eq!((level.apply(&event), level.0), (Ok(()), 0x0102));
    }

    /// The lock that serialises changes was held by the request's handler. When the client
    /// disconnected, the handler was dropped and the next change got the same sequence number.
    /// Both were committed, and no replica could apply the second.
    #[tokio::test]
    async fn next_change_waits_for_an_abandoned_one() {
        let directory = tempfile::tempdir().expect("a directory");
        let log = open(directory.path()).await;
        // Polled once: the change has begun when its caller stops waiting.
        let abandoned = log.change(|change| append(change, "abandoned")).now_or_never();
        assert_eq!(abandoned, None);
        let next = tokio::time::timeout(TIMEOUT, log.change(|change| append(change, "next")));
        assert_eq!(next.await, Ok(Ok(Ok(SequenceNumber(2)))));
        let events = log.events_after(Stream::Nodes, SequenceNumber(0)).expect("readable");
        let names: Vec<&str> = events.iter().map(|event| event.name.as_ref()).collect();
        assert_eq!(names, ["abandoned", "next"]);
    }

    /// Another leader may have changed the metadata after this change was planned.
    #[tokio::test]
    async fn change_planned_in_an_earlier_term_is_not_appended() {
        let directory = tempfile::tempdir().expect("a directory");
        let log = open(directory.path()).await;
        let planned_earlier = |change: MetadataChange| {
            let change = MetadataChange { term: Term(0), ..change };
            append(change, "outdated")
        };
        let result = log.change(planned_earlier).await;
        assert!(matches!(result, Ok(Err(MetadataError::OutcomeUnknown(_)))), "{result:?}");
        assert_eq!(log.change(|change| append(change, "next")).await, Ok(Ok(SequenceNumber(1))));
    }
}
