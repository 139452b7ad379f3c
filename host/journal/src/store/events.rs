//! Reads the rows of events.

use stead_model::{Address, SequenceNumber, TimestampMs, TypeVersion};

use super::{CausingCommand, StoreError, tables};
use crate::format::{Kind, store::EventRow, unseal};

/// A stored event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEvent {
    /// The sequence number.
    pub sequence: SequenceNumber,
    /// When it was recorded.
    pub at: TimestampMs,
    /// The version of the component that recorded the event.
    pub version: TypeVersion,
    /// The event's name.
    pub name: String,
    /// The event's data.
    pub body: Vec<u8>,
    /// What caused the event.
    pub cause: Option<CausingCommand>,
}

/// Decodes the row of an event.
pub(super) fn decode<'a>(
    address: &Address,
    ordinal: u64,
    sequence: u64,
    sealed: &'a [u8],
) -> Result<EventRow<'a>, StoreError> {
    let key = tables::number_pair_key(ordinal, sequence);
    unseal(Kind::Event, &key, sealed)
        .map_err(StoreError::decode("events", format_args!("{address} at {sequence}")))
}

pub(super) fn stored(
    sequence: u64,
    row: &EventRow<'_>,
    cause: Option<CausingCommand>,
) -> StoredEvent {
    StoredEvent {
        sequence: SequenceNumber(sequence),
        at: TimestampMs(row.at),
        version: TypeVersion(row.version),
        name: row.name.to_owned(),
        body: row.body.0.to_vec(),
        cause,
    }
}
