//! Reads the rows of entities.

use redb::{ReadTransaction, ReadableTable};
use stead_model::Address;

use super::{StoreError, tables};
use crate::format::{Kind, store::EntityRow, unseal};

pub(super) fn get(
    read: &ReadTransaction,
    address: &Address,
) -> Result<Option<EntityRow>, StoreError> {
    let key = tables::entity_key(address);
    let table = read.open_table(tables::ENTITIES)?;
    table.get(key.as_slice())?.map(|row| decode(&key, row.value())).transpose()
}

pub(super) fn decode(key: &[u8], sealed: &[u8]) -> Result<EntityRow, StoreError> {
    unseal(Kind::Entity, key, sealed).map_err(|error| StoreError::Decode {
        table: "entities",
        key: String::from_utf8_lossy(key).replacen('\0', "/", 1),
        error,
    })
}

/// An entity's last sequence number: that of its last stored event, or the number in its row if
/// that is higher, because events were dropped.
pub(super) fn last_sequence(
    events: &impl ReadableTable<(u64, u64), &'static [u8]>,
    row: &EntityRow,
) -> Result<u64, StoreError> {
    let mut range = events.range((row.ordinal, 0)..=(row.ordinal, u64::MAX))?;
    let last = match range.next_back() {
        Some(found) => found?.0.value().1,
        None => 0,
    };
    Ok(last.max(row.last_sequence))
}
