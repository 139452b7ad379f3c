//! Converts rows between a store's tables and the form in which they are sent to another node. A
//! row has the number of its table, an encoded key, and the value as it is stored.

use std::ops::Bound;

use redb::{Key, ReadTransaction, TableDefinition, TableHandle, Value, WriteTransaction};
use serde::{Deserialize, Serialize};

use super::{StoreError, tables};
use crate::format::Bytes;

/// A row in a chunk.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TransferRow<'a> {
    pub(super) table: u8,
    #[serde(borrow)]
    pub(super) key: Bytes<'a>,
    #[serde(borrow)]
    pub(super) value: Bytes<'a>,
}

/// A row that was read from a store.
pub(super) type OwnedRow = (u8, Vec<u8>, Vec<u8>);

/// The number of the table `state`.
pub(super) const STATE: u8 = 0;
/// The number of the table `message-replies`.
const MESSAGE_REPLIES: u8 = 10;
/// The number of the table `completed-streams`.
const COMPLETED_STREAMS: u8 = 11;
/// The number of tables.
pub(super) const TABLE_COUNT: u8 = 22;

/// The table with a number. The numbers are part of the format.
fn numbered(table: u8) -> Option<&'static dyn TransferredTable> {
    Some(match table {
        STATE => &tables::STATE,
        1 => &tables::MEMBERSHIP,
        2 => &tables::ENTITIES,
        3 => &tables::EVENTS,
        4 => &tables::SNAPSHOTS,
        5 => &tables::CALLER_REPLIES,
        6 => &tables::GENERATED_REPLIES,
        7 => &tables::EXPIRY,
        8 => &tables::PURGES,
        9 => &tables::EFFECTS,
        MESSAGE_REPLIES => &tables::MESSAGE_REPLIES,
        COMPLETED_STREAMS => &tables::COMPLETED_STREAMS,
        12 => &tables::TIMERS,
        13 => &tables::DUE_TIMERS,
        14 => &tables::DEAD_LETTERS,
        15 => &tables::OUTCOMES,
        16 => &tables::TRACES,
        17 => &tables::SUBSCRIPTIONS,
        18 => &tables::BLOCKED_QUEUES,
        19 => &tables::PARKED_EVENTS,
        20 => &tables::PRODUCERS,
        21 => &tables::DROPS,
        _ => return None,
    })
}

/// Reads rows of a table after a key, until they have `bytes_max`. Returns whether more rows
/// follow.
pub(super) fn read(
    transaction: &ReadTransaction,
    table: u8,
    after: Option<&[u8]>,
    bytes_max: usize,
    rows: &mut Vec<OwnedRow>,
) -> Result<bool, StoreError> {
    let Some(definition) = numbered(table) else { return Ok(false) };
    let mut bytes = 0;
    for row in definition.rows(transaction, after)? {
        let (key, value) = row?;
        bytes += key.len() + value.len() + 8;
        rows.push((table, key, value));
        if bytes >= bytes_max {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a row tells which messages of other entities were handled.
pub(super) fn records_handled_message(row: &TransferRow<'_>) -> bool {
    matches!(row.table, MESSAGE_REPLIES | COMPLETED_STREAMS)
}

pub(super) fn write(
    transaction: &WriteTransaction,
    row: &TransferRow<'_>,
) -> Result<(), StoreError> {
    let Some(definition) = numbered(row.table) else {
        let reason = format!("a row belongs to the unknown table {}", row.table);
        return Err(StoreError::Corrupted { location: "the received rows".into(), reason });
    };
    definition.insert(transaction, row)
}

/// Encoded keys with their values.
type Rows = Box<dyn Iterator<Item = Result<(Vec<u8>, Vec<u8>), StoreError>>>;

/// A table, whatever the types of its keys and values.
trait TransferredTable {
    fn rows(&self, read: &ReadTransaction, after: Option<&[u8]>) -> Result<Rows, StoreError>;
    fn insert(&self, write: &WriteTransaction, row: &TransferRow<'_>) -> Result<(), StoreError>;
}

impl<K: Key + Encoding, V: Encoding> TransferredTable for TableDefinition<'static, K, V> {
    fn rows(&self, read: &ReadTransaction, after: Option<&[u8]>) -> Result<Rows, StoreError> {
        let after = after.map(|key| decode::<K>(self.name(), key)).transpose()?;
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let Some(table) = tables::open_if_present(read, *self)? else {
            return Ok(Box::new(std::iter::empty()));
        };
        Ok(Box::new(table.range::<K::SelfType<'_>>(range)?.map(|row| {
            let (key, value) = row?;
            Ok((K::encode(key.value()), V::encode(value.value())))
        })))
    }

    fn insert(&self, write: &WriteTransaction, row: &TransferRow<'_>) -> Result<(), StoreError> {
        let (key, value) =
            (decode::<K>(self.name(), row.key.0)?, decode::<V>(self.name(), row.value.0)?);
        write.open_table(*self)?.insert(key, value)?;
        Ok(())
    }
}

/// Only keys can be invalid: a value is any bytes, or nothing.
fn decode<'a, T: Encoding>(
    table: &str,
    mut bytes: &'a [u8],
) -> Result<T::SelfType<'a>, StoreError> {
    T::take(&mut bytes).ok_or_else(|| StoreError::Corrupted {
        location: format!("table {table}"),
        reason: "a key can't be decoded".into(),
    })
}

/// The encoding of keys and values in a row. Numbers are big-endian, and the parts of a tuple follow each other.
/// A text or a byte string has no length, so it must be the last part.
trait Encoding: Value + 'static {
    fn encode(value: Self::SelfType<'_>) -> Vec<u8>;
    /// Decodes a value at the start of `bytes`, and advances them.
    fn take<'a>(bytes: &mut &'a [u8]) -> Option<Self::SelfType<'a>>;
}

/// Implements [`Encoding`] from the bodies of its two functions.
macro_rules! encoding {
    ([$($part:ident),*] $type:ty, |$value:pat_param| $encode:expr, |$bytes:pat_param| $take:expr) => {
        impl<$($part: Encoding),*> Encoding for $type {
            fn encode($value: Self::SelfType<'_>) -> Vec<u8> {
                $encode
            }

            fn take<'a>($bytes: &mut &'a [u8]) -> Option<Self::SelfType<'a>> {
                Some($take)
            }
        }
    };
}

encoding!([](), |()| Vec::new(), |_| ());
encoding!([] u32, |n| n.to_be_bytes().into(), |bytes| Self::from_be_bytes(take_array(bytes)?));
encoding!([] u64, |n| n.to_be_bytes().into(), |bytes| Self::from_be_bytes(take_array(bytes)?));
encoding!([] u128, |n| n.to_be_bytes().into(), |bytes| Self::from_be_bytes(take_array(bytes)?));
encoding!([] &'static [u8], |value| value.into(), |bytes| std::mem::take(bytes));
encoding!([] &'static str, |text| text.into(), |bytes| str::from_utf8(std::mem::take(bytes)).ok()?);
encoding!([A, B](A, B), |(a, b)| [A::encode(a), B::encode(b)].concat(), |bytes| (
    A::take(bytes)?,
    B::take(bytes)?
));
encoding!(
    [A, B, C](A, B, C),
    |(a, b, c)| [A::encode(a), B::encode(b), C::encode(c)].concat(),
    |bytes| (A::take(bytes)?, B::take(bytes)?, C::take(bytes)?)
);

fn take_array<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_big_endian_parts_in_order() {
        let key = (7, (1, 2, 3));
        assert_eq!(<(u32, tables::EffectKey)>::encode(key), tables::message_key_bytes(key));
        assert_eq!(<(u128, u64)>::encode((5, 6)), tables::generated_key(5, 6));
        let bytes = <(u64, &str)>::encode((258, "a"));
        assert_eq!(bytes, [0, 0, 0, 0, 0, 0, 1, 2, b'a']);
        assert_eq!(decode::<(u64, &str)>("timers", &bytes).ok(), Some((258, "a")));
        assert!(decode::<(u64, u64)>("events", &bytes).is_err());
    }
}
