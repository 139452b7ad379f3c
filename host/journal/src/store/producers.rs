//! The highest sequence number of each producer.

use std::ops::Bound;

use redb::ReadTransaction;
use stead_model::{ProducerName, ProducerState, TimestampMs};

use super::{StoreError, tables, transaction::ApplyTransaction};
use crate::format::{Kind, ids::ProducerRecord, seal, unseal};

/// A producer in a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredProducer {
    /// The name.
    pub name: ProducerName,
    /// The highest number, and the time of the first command.
    pub state: ProducerState,
    /// The time of the entry that last changed the state.
    pub updated_at: TimestampMs,
}

impl ApplyTransaction<'_> {
    /// Stores a producer's state, or deletes the producer.
    pub(super) fn set_producer(
        &mut self,
        name: &ProducerName,
        state: Option<ProducerState>,
        at: TimestampMs,
    ) -> Result<(), StoreError> {
        let key = name.as_str();
        let row = state.map(|state| (ProducerRecord::from(state), at.get()));
        match row.map(|row| seal(Kind::Producer, key.as_bytes(), &row)) {
            Some(sealed) => self.producers.insert(key, sealed.as_slice())?,
            None => self.producers.remove(key)?,
        };
        Ok(())
    }
}

/// The first producers after a name, in order.
pub(super) fn list(
    read: &ReadTransaction,
    after: Option<&ProducerName>,
    count_max: usize,
) -> Result<Vec<StoredProducer>, StoreError> {
    let from = after.map_or(Bound::Unbounded, |name| Bound::Excluded(name.as_str()));
    let Some(table) = tables::open_if_present(read, tables::PRODUCERS)? else {
        return Ok(Vec::new());
    };
    let rows = table.range::<&str>((from, Bound::Unbounded))?;
    let producers = rows.take(count_max).map(|row| {
        let (key, sealed) = row?;
        decode(key.value(), sealed.value())
    });
    producers.collect()
}

fn decode(key: &str, sealed: &[u8]) -> Result<StoredProducer, StoreError> {
    let (state, at): (ProducerRecord, u64) = unseal(Kind::Producer, key.as_bytes(), sealed)
        .map_err(StoreError::decode("producers", key))?;
    let name = ProducerName::stored(key);
    Ok(StoredProducer { name, state: state.into(), updated_at: TimestampMs(at) })
}
