//! The encoding of ids within other records.

use serde::{Deserialize, Serialize};
use stead_model::{
    Address, EffectId, EntityId, EntityType, EntryId, FeedPosition, LogIndex, MessageStream,
    PartitionId, ProducerSequence, ProducerState, SubscriptionCursor, Term, TimestampMs,
};

use super::DecodeError;

/// A place within a log entry: an effect, or a position in the feed.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct EntryPlaceRecord {
    term: u64,
    index: u64,
    number: u32,
}

impl From<EffectId> for EntryPlaceRecord {
    fn from(id: EffectId) -> Self {
        let EntryId { term, index } = id.entry;
        Self { term: term.get(), index: index.get(), number: id.number }
    }
}

impl From<EntryPlaceRecord> for EffectId {
    fn from(record: EntryPlaceRecord) -> Self {
        let entry = EntryId { term: Term(record.term), index: LogIndex(record.index) };
        Self { entry, number: record.number }
    }
}

impl From<FeedPosition> for EntryPlaceRecord {
    fn from(position: FeedPosition) -> Self {
        let EntryId { term, index } = position.entry;
        Self { term: term.get(), index: index.get(), number: position.number }
    }
}

impl From<EntryPlaceRecord> for FeedPosition {
    fn from(record: EntryPlaceRecord) -> Self {
        let entry = EntryId { term: Term(record.term), index: LogIndex(record.index) };
        Self { entry, number: record.number }
    }
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct StreamRecord {
    partition: u16,
    is_response: bool,
}

impl From<MessageStream> for StreamRecord {
    fn from(stream: MessageStream) -> Self {
        Self { partition: stream.partition.get(), is_response: stream.is_response }
    }
}

impl From<StreamRecord> for MessageStream {
    fn from(record: StreamRecord) -> Self {
        Self { partition: PartitionId(record.partition), is_response: record.is_response }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AddressRecord<'a> {
    pub(crate) entity_type: &'a str,
    pub(crate) id: &'a str,
}

impl<'a> From<&'a Address> for AddressRecord<'a> {
    fn from(address: &'a Address) -> Self {
        Self { entity_type: address.entity_type.as_str(), id: address.id.as_str() }
    }
}

impl TryFrom<AddressRecord<'_>> for Address {
    type Error = DecodeError;

    fn try_from(record: AddressRecord<'_>) -> Result<Self, DecodeError> {
        let entity_type = EntityType::new(record.entity_type);
        let address = entity_type.and_then(|of| Ok(Self::new(of, EntityId::new(record.id)?)));
        address.map_err(|error| DecodeError::Invalid(error.to_string()))
    }
}

/// What a partition knows of a producer.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProducerRecord {
    sequence: (u64, u64),
    created_at: u64,
}

impl From<ProducerState> for ProducerRecord {
    fn from(ProducerState { sequence, created_at }: ProducerState) -> Self {
        Self { sequence: (sequence.0, sequence.1), created_at: created_at.get() }
    }
}

impl From<ProducerRecord> for ProducerState {
    fn from(ProducerRecord { sequence: (first, second), created_at }: ProducerRecord) -> Self {
        Self { sequence: ProducerSequence(first, second), created_at: TimestampMs(created_at) }
    }
}

/// A subscription's epoch and position.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CursorRecord(u32, EntryPlaceRecord);

impl From<SubscriptionCursor> for CursorRecord {
    fn from(cursor: SubscriptionCursor) -> Self {
        Self(cursor.epoch, cursor.position.into())
    }
}

impl From<CursorRecord> for SubscriptionCursor {
    fn from(CursorRecord(epoch, position): CursorRecord) -> Self {
        Self { epoch, position: position.into() }
    }
}
