//! The tables of a store, and the encoding of their keys.

use redb::{
    Key, ReadOnlyTable, ReadTransaction, TableDefinition, TableError, Value, WriteTransaction,
};
use stead_model::{EffectId, EntryId, LogIndex, MessageStream, Term};

use super::StoreError;

pub(super) const STATE: TableDefinition<(), &[u8]> = TableDefinition::new("state");
pub(super) const MEMBERSHIP: TableDefinition<(), &[u8]> = TableDefinition::new("membership");
pub(super) const ENTITIES: TableDefinition<&[u8], &[u8]> = TableDefinition::new("entities");
pub(super) const EVENTS: TableDefinition<(u64, u64), &[u8]> = TableDefinition::new("events");
pub(super) const SNAPSHOTS: TableDefinition<(u64, u64), &[u8]> = TableDefinition::new("snapshots");
pub(super) const CALLER_REPLIES: TableDefinition<(u64, &str), &[u8]> =
    TableDefinition::new("caller-replies");
pub(super) const GENERATED_REPLIES: TableDefinition<(u128, u64), &[u8]> =
    TableDefinition::new("generated-replies");
pub(super) const EXPIRY: TableDefinition<(u64, u64, &str), ()> = TableDefinition::new("expiry");
pub(super) const PURGES: TableDefinition<u64, &[u8]> = TableDefinition::new("purges");
/// The key of an effect: the term and the index of its log entry, and its number.
pub(super) type EffectKey = (u64, u64, u32);
/// The key of an outcome in a trace.
pub(super) type TraceKey = (u128, u64, u32);
/// Effects that aren't completed.
pub(super) const EFFECTS: TableDefinition<EffectKey, &[u8]> = TableDefinition::new("effects");
/// Messages whose receivers kept failing.
pub(super) const DEAD_LETTERS: TableDefinition<EffectKey, &[u8]> =
    TableDefinition::new("dead-letters");
/// The replies to messages, by stream and effect.
pub(super) const MESSAGE_REPLIES: TableDefinition<(u32, EffectKey), &[u8]> =
    TableDefinition::new("message-replies");
/// The log entry before which all effects of a stream are completed.
pub(super) const COMPLETED_STREAMS: TableDefinition<u32, &[u8]> =
    TableDefinition::new("completed-streams");
/// The outcomes, by the index of their log entry.
pub(super) const OUTCOMES: TableDefinition<u64, &[u8]> = TableDefinition::new("outcomes");
/// The outcomes of a trace: its id, the index of the log entry, and the position in the entry.
pub(super) const TRACES: TableDefinition<TraceKey, ()> = TableDefinition::new("traces");
/// The entities' timers, by ordinal and name.
pub(super) const TIMERS: TableDefinition<(u64, &str), &[u8]> = TableDefinition::new("timers");
/// The timers by due time, ordinal and name.
pub(super) const DUE_TIMERS: TableDefinition<(u64, u64, &str), ()> =
    TableDefinition::new("due-timers");

/// The positions of subscriptions in the feed, by id.
pub(super) const SUBSCRIPTIONS: TableDefinition<&str, &[u8]> =
    TableDefinition::new("subscriptions");

/// The event queues whose events are parked, by id.
pub(super) const BLOCKED_QUEUES: TableDefinition<&[u8], &[u8]> =
    TableDefinition::new("blocked-queues");
/// Parked events, by queue and number.
pub(super) const PARKED_EVENTS: TableDefinition<&[u8], &[u8]> =
    TableDefinition::new("parked-events");
/// The producers, by name.
pub(super) const PRODUCERS: TableDefinition<&str, &[u8]> = TableDefinition::new("producers");

/// Opens a table that a later format level has added. A store of an earlier level lacks it until an entry is applied.
pub(super) fn open_if_present<K: Key, V: Value>(
    read: &ReadTransaction,
    table: TableDefinition<'static, K, V>,
) -> Result<Option<ReadOnlyTable<K, V>>, StoreError> {
    match read.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        opened => Ok(Some(opened?)),
    }
}

/// The log entries that have dropped events, by type and position in the feed.
pub(super) const DROPS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("drops");

/// Creates all tables of a new store.
pub(super) fn create_all(write: &WriteTransaction) -> Result<(), StoreError> {
    write.open_table(STATE)?;
    write.open_table(MEMBERSHIP)?;
    write.open_table(ENTITIES)?;
    write.open_table(EVENTS)?;
    write.open_table(SNAPSHOTS)?;
    write.open_table(CALLER_REPLIES)?;
    write.open_table(GENERATED_REPLIES)?;
    write.open_table(EXPIRY)?;
    write.open_table(PURGES)?;
    write.open_table(EFFECTS)?;
    write.open_table(DEAD_LETTERS)?;
    write.open_table(MESSAGE_REPLIES)?;
    write.open_table(COMPLETED_STREAMS)?;
    write.open_table(OUTCOMES)?;
    write.open_table(TRACES)?;
    write.open_table(TIMERS)?;
    write.open_table(DUE_TIMERS)?;
    write.open_table(SUBSCRIPTIONS)?;
    write.open_table(BLOCKED_QUEUES)?;
    write.open_table(PARKED_EVENTS)?;
    write.open_table(DROPS)?;
    write.open_table(PRODUCERS)?;
    Ok(())
}

/// The key of an entity: its type, a zero byte, its id.
pub(super) fn entity_key(address: &stead_model::Address) -> Vec<u8> {
    let (entity_type, id) = (address.entity_type.as_str(), address.id.as_str());
    let mut key = Vec::with_capacity(entity_type.len() + 1 + id.len());
    key.extend_from_slice(entity_type.as_bytes());
    key.push(0);
    key.extend_from_slice(id.as_bytes());
    key
}

/// Encodes a key of two numbers.
pub(super) fn number_pair_key(a: u64, b: u64) -> [u8; 16] {
    ((u128::from(a) << 64) | u128::from(b)).to_be_bytes()
}

/// The key of a stream of messages.
pub(super) fn stream_key(stream: MessageStream) -> u32 {
    u32::from(stream.partition.get()) * 2 + u32::from(stream.is_response)
}

/// The key of an effect.
pub(super) fn effect_key(id: EffectId) -> EffectKey {
    (id.entry.term.get(), id.entry.index.get(), id.number)
}

/// The effect with a key.
pub(super) fn effect_id((term, index, number): EffectKey) -> EffectId {
    EffectId { entry: EntryId { term: Term(term), index: LogIndex(index) }, number }
}

/// Encodes the key of an effect.
pub(super) fn effect_key_bytes((term, index, number): EffectKey) -> [u8; 20] {
    let mut bytes = [0; 20];
    let (front, back) = bytes.split_at_mut(16);
    front.copy_from_slice(&number_pair_key(term, index));
    back.copy_from_slice(&number.to_be_bytes());
    bytes
}

/// Encodes the key of the reply to a message.
pub(super) fn message_key_bytes((stream, effect): (u32, EffectKey)) -> [u8; 24] {
    let mut bytes = [0; 24];
    let (front, back) = bytes.split_at_mut(4);
    front.copy_from_slice(&stream.to_be_bytes());
    back.copy_from_slice(&effect_key_bytes(effect));
    bytes
}

/// Encodes the key of a reply under a caller's key, or of a timer.
pub(super) fn caller_key(ordinal: u64, key: &str) -> Vec<u8> {
    let mut bytes = ordinal.to_be_bytes().to_vec();
    bytes.extend_from_slice(key.as_bytes());
    bytes
}

/// Encodes the key of a reply under a generated id.
pub(super) fn generated_key(id: u128, ordinal: u64) -> [u8; 24] {
    let mut bytes = [0; 24];
    let (front, back) = bytes.split_at_mut(16);
    front.copy_from_slice(&id.to_be_bytes());
    back.copy_from_slice(&ordinal.to_be_bytes());
    bytes
}
