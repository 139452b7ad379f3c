//! Converts rows between a store's tables and the form in which they are sent to another node. A
//! row has the number of its table, an encoded key, and the value as it is stored.

use std::ops::Bound;

use redb::{ReadTransaction, WriteTransaction};
use serde::{Deserialize, Serialize};

use super::{
    StoreError,
    tables::{self, EffectKey, TraceKey},
};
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
pub(super) const TABLE_COUNT: u8 = 20;

/// The error for a key that can't be decoded.
fn invalid_key(table: &'static str) -> StoreError {
    StoreError::Corrupted {
        location: format!("table {table}"),
        reason: "a key can't be decoded".into(),
    }
}

fn number(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_be_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}

fn number_32(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

fn number_128(bytes: &[u8], at: usize) -> Option<u128> {
    Some(u128::from_be_bytes(bytes.get(at..at + 16)?.try_into().ok()?))
}

fn effect_key(bytes: &[u8], at: usize) -> Option<EffectKey> {
    Some((number(bytes, at)?, number(bytes, at + 8)?, number_32(bytes, at + 16)?))
}

fn trace_key(bytes: &[u8]) -> Option<TraceKey> {
    Some((number_128(bytes, 0)?, number(bytes, 16)?, number_32(bytes, 24)?))
}

fn text(bytes: &[u8], at: usize) -> Option<&str> {
    std::str::from_utf8(bytes.get(at..)?).ok()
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
    let mut bytes = 0;
    macro_rules! read {
        ($definition:expr, $key:ty, $encode:expr, $decode:expr, $value:expr) => {{
            let opened = transaction.open_table($definition)?;
            let start = match after {
                Some(key) => Bound::Excluded(
                    $decode(key).ok_or_else(|| invalid_key(stringify!($definition)))?,
                ),
                None => Bound::Unbounded,
            };
            for row in opened.range::<$key>((start, Bound::Unbounded))? {
                let (key, value) = row?;
                let (key, value): (Vec<u8>, Vec<u8>) =
                    ($encode(key.value()), $value(value.value()));
                bytes += key.len() + value.len() + 8;
                rows.push((table, key, value));
                if bytes >= bytes_max {
                    return Ok(true);
                }
            }
            Ok(false)
        }};
    }
    let value_bytes = |value: &[u8]| value.to_vec();
    match table {
        STATE => read!(tables::STATE, (), |()| Vec::new(), |_: &[u8]| Some(()), value_bytes),
        1 => read!(tables::MEMBERSHIP, (), |()| Vec::new(), |_: &[u8]| Some(()), value_bytes),
        2 => read!(tables::ENTITIES, &[u8], |key: &[u8]| key.to_vec(), Some, value_bytes),
        3 => read!(tables::EVENTS, (u64, u64), pair_bytes, pair, value_bytes),
        4 => read!(tables::SNAPSHOTS, (u64, u64), pair_bytes, pair, value_bytes),
        5 => read!(
            tables::CALLER_REPLIES,
            (u64, &str),
            |(ordinal, key)| tables::caller_key(ordinal, key),
            |bytes| Some((number(bytes, 0)?, text(bytes, 8)?)),
            value_bytes
        ),
        6 => read!(
            tables::GENERATED_REPLIES,
            (u128, u64),
            |(id, ordinal)| tables::generated_key(id, ordinal).to_vec(),
            |bytes| Some((number_128(bytes, 0)?, number(bytes, 16)?)),
            value_bytes
        ),
        7 => read!(
            tables::EXPIRY,
            (u64, u64, &str),
            |(at, ordinal, key): (u64, u64, &str)| {
                [&at.to_be_bytes()[..], &ordinal.to_be_bytes()[..], key.as_bytes()].concat()
            },
            |bytes| Some((number(bytes, 0)?, number(bytes, 8)?, text(bytes, 16)?)),
            |()| Vec::new()
        ),
        8 => read!(
            tables::PURGES,
            u64,
            |key: u64| key.to_be_bytes().to_vec(),
            |bytes| number(bytes, 0),
            value_bytes
        ),
        9 => read!(
            tables::EFFECTS,
            EffectKey,
            |key| tables::effect_key_bytes(key).to_vec(),
            |bytes| effect_key(bytes, 0),
            value_bytes
        ),
        MESSAGE_REPLIES => read!(
            tables::MESSAGE_REPLIES,
            (u32, EffectKey),
            |key| tables::message_key_bytes(key).to_vec(),
            |bytes| number_32(bytes, 0).zip(effect_key(bytes, 4)),
            value_bytes
        ),
        COMPLETED_STREAMS => read!(
            tables::COMPLETED_STREAMS,
            u32,
            |key: u32| key.to_be_bytes().to_vec(),
            |bytes| number_32(bytes, 0),
            value_bytes
        ),
        12 => read!(
            tables::TIMERS,
            (u64, &str),
            |(ordinal, name)| tables::caller_key(ordinal, name),
            |bytes| Some((number(bytes, 0)?, text(bytes, 8)?)),
            value_bytes
        ),
        13 => read!(
            tables::DUE_TIMERS,
            (u64, u64, &str),
            |(due, ordinal, name): (u64, u64, &str)| {
                [&due.to_be_bytes()[..], &ordinal.to_be_bytes()[..], name.as_bytes()].concat()
            },
            |bytes| Some((number(bytes, 0)?, number(bytes, 8)?, text(bytes, 16)?)),
            |()| Vec::new()
        ),
        14 => read!(
            tables::DEAD_LETTERS,
            EffectKey,
            |key| tables::effect_key_bytes(key).to_vec(),
            |bytes| effect_key(bytes, 0),
            value_bytes
        ),
        15 => read!(
            tables::OUTCOMES,
            u64,
            |key: u64| key.to_be_bytes().to_vec(),
            |bytes| number(bytes, 0),
            value_bytes
        ),
        16 => read!(
            tables::TRACES,
            TraceKey,
            |key| tables::trace_key_bytes(key).to_vec(),
            trace_key,
            |()| Vec::new()
        ),
        17 => read!(
            tables::SUBSCRIPTIONS,
            &str,
            |key: &str| key.as_bytes().to_vec(),
            |bytes| text(bytes, 0),
            value_bytes
        ),
        18 => read!(tables::BLOCKED_QUEUES, &[u8], |key: &[u8]| key.to_vec(), Some, value_bytes),
        19 => read!(tables::PARKED_EVENTS, &[u8], |key: &[u8]| key.to_vec(), Some, value_bytes),
        _ => Ok(false),
    }
}

/// Whether a row tells which messages of other entities were handled.
pub(super) fn records_handled_message(row: &TransferRow<'_>) -> bool {
    matches!(row.table, MESSAGE_REPLIES | COMPLETED_STREAMS)
}

fn pair_bytes((a, b): (u64, u64)) -> Vec<u8> {
    tables::number_pair_key(a, b).to_vec()
}

fn pair(bytes: &[u8]) -> Option<(u64, u64)> {
    Some((number(bytes, 0)?, number(bytes, 8)?))
}

pub(super) fn write(
    transaction: &WriteTransaction,
    row: &TransferRow<'_>,
) -> Result<(), StoreError> {
    let (key, value) = (row.key.0, row.value.0);
    macro_rules! write {
        ($definition:expr, $key:expr, $value:expr) => {{
            let key = $key.ok_or_else(|| invalid_key(stringify!($definition)))?;
            transaction.open_table($definition)?.insert(key, $value)?;
        }};
    }
    match row.table {
        STATE => write!(tables::STATE, Some(()), value),
        1 => write!(tables::MEMBERSHIP, Some(()), value),
        2 => write!(tables::ENTITIES, Some(key), value),
        3 => write!(tables::EVENTS, pair(key), value),
        4 => write!(tables::SNAPSHOTS, pair(key), value),
        5 => write!(tables::CALLER_REPLIES, number(key, 0).zip(text(key, 8)), value),
        6 => write!(tables::GENERATED_REPLIES, number_128(key, 0).zip(number(key, 16)), value),
        7 => write!(
            tables::EXPIRY,
            number(key, 0).zip(number(key, 8)).zip(text(key, 16)).map(|((at, o), k)| (at, o, k)),
            ()
        ),
        8 => write!(tables::PURGES, number(key, 0), value),
        9 => write!(tables::EFFECTS, effect_key(key, 0), value),
        MESSAGE_REPLIES => {
            write!(tables::MESSAGE_REPLIES, number_32(key, 0).zip(effect_key(key, 4)), value)
        }
        COMPLETED_STREAMS => write!(tables::COMPLETED_STREAMS, number_32(key, 0), value),
        12 => write!(tables::TIMERS, number(key, 0).zip(text(key, 8)), value),
        13 => write!(
            tables::DUE_TIMERS,
            number(key, 0).zip(number(key, 8)).zip(text(key, 16)).map(|((at, o), k)| (at, o, k)),
            ()
        ),
        14 => write!(tables::DEAD_LETTERS, effect_key(key, 0), value),
        15 => write!(tables::OUTCOMES, number(key, 0), value),
        16 => write!(tables::TRACES, trace_key(key), ()),
        17 => write!(tables::SUBSCRIPTIONS, text(key, 0), value),
        18 => write!(tables::BLOCKED_QUEUES, Some(key), value),
        19 => write!(tables::PARKED_EVENTS, Some(key), value),
        other => {
            let reason = format!("a row belongs to the unknown table {other}");
            return Err(StoreError::Corrupted { location: "the received rows".into(), reason });
        }
    }
    Ok(())
}
