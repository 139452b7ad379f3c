//! What retention has dropped from the feed, so that a reader can learn of a gap.
//!
//! The outcomes can't tell: they don't show when an event was dropped, and their rows are deleted, too. A row of this
//! table has a type, the position of the last event that a log entry has dropped of this type, and that entry. A new row
//! replaces those of its type with lower positions. So the first row after a position names the latest entry that has
//! dropped an event after this position. A type has at most one row for each entity, and usually only a few.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::Bound,
};

use redb::{ReadOnlyTable, ReadTransaction, ReadableTable};
use stead_model::{EffectId, EntityType, EntryId, FeedPosition, LogIndex, Term};

use super::{FeedFilter, StoreError, outcomes, slots, tables, transaction::ApplyTransaction};
use crate::format::{Kind, seal, store::EventRow, unseal};

/// The last event that a snapshot has dropped.
pub(super) struct DroppedEvent<'a> {
    pub(super) entity_type: &'a EntityType,
    pub(super) ordinal: u64,
    pub(super) sequence: u64,
}

/// The key of a row: the type, a zero byte, the position.
fn key(entity_type: &[u8], FeedPosition { entry, number }: FeedPosition) -> Vec<u8> {
    let position = tables::effect_key_bytes(tables::effect_key(EffectId { entry, number }));
    [entity_type, &[0], &position].concat()
}

/// Splits a key into the type and the position.
fn split_key(key: &[u8]) -> Result<(&[u8], FeedPosition), StoreError> {
    let parts = || {
        let (rest, number) = key.split_last_chunk()?;
        let (rest, index) = rest.split_last_chunk()?;
        let (rest, term) = rest.split_last_chunk()?;
        let entry = entry_id((u64::from_be_bytes(*term), u64::from_be_bytes(*index)));
        Some((
            rest.strip_suffix(&[0])?,
            FeedPosition { entry, number: u32::from_be_bytes(*number) },
        ))
    };
    parts().ok_or_else(|| corrupted("a key can't be decoded".into()))
}

fn entry_id((term, index): (u64, u64)) -> EntryId {
    EntryId { term: Term(term), index: LogIndex(index) }
}

fn corrupted(reason: String) -> StoreError {
    StoreError::Corrupted { location: "table drops".into(), reason }
}

impl ApplyTransaction<'_> {
    /// Records what an entry has dropped. The entry's outcomes must be recorded, and the events not yet deleted.
    pub(super) fn record_drops(
        &mut self,
        entry: EntryId,
        dropped: &[DroppedEvent<'_>],
    ) -> Result<(), StoreError> {
        // Only the latest log entry of each type matters, and its outcomes are decoded once.
        let mut latest = BTreeMap::<&EntityType, (u64, BTreeMap<u64, u64>)>::new();
        for event in dropped {
            let index = self.entry_of(event)?;
            let (latest_index, sequences) = match latest.entry(event.entity_type) {
                Entry::Occupied(known) if known.get().0 > index => continue,
                known => known.or_default(),
            };
            *latest_index = index;
            sequences.insert(event.ordinal, event.sequence);
        }
        for (entity_type, (index, sequences)) in latest {
            let position = self.last_position(index, &sequences)?;
            let name = entity_type.as_str().as_bytes();
            let (first, last) = (key(name, FeedPosition::default()), key(name, position));
            self.drops.retain_in(first.as_slice()..last.as_slice(), |_, _| false)?;
            let sealed = seal(Kind::Drop, &last, &(entry.term.get(), entry.index.get()));
            self.bytes += (last.len() + sealed.len()) as u64;
            self.drops.insert(last.as_slice(), sealed.as_slice())?;
        }
        Ok(())
    }

    /// The index of an event's log entry.
    fn entry_of(&self, event: &DroppedEvent<'_>) -> Result<u64, StoreError> {
        let DroppedEvent { ordinal, sequence, .. } = *event;
        let name = || format!("event {sequence} of entity number {ordinal}");
        let sealed = self.events.get((ordinal, sequence))?;
        let sealed = sealed.ok_or_else(|| corrupted(format!("{} is missing", name())))?;
        let key = tables::number_pair_key(ordinal, sequence);
        let row: EventRow<'_> = unseal(Kind::Event, &key, sealed.value())
            .map_err(StoreError::decode("events", name()))?;
        Ok(row.entry)
    }

    /// The last position that one of some events has in a log entry. `sequences` has an event for each ordinal.
    fn last_position(
        &self,
        index: u64,
        sequences: &BTreeMap<u64, u64>,
    ) -> Result<FeedPosition, StoreError> {
        let missing = || corrupted(format!("the outcome of an event in entry {index} is missing"));
        let sealed = self.outcomes.get(index)?.ok_or_else(missing)?;
        let slots = slots::of_entry(index, outcomes::decode(index, sealed.value())?);
        let found = slots.filter(|(ordinal, slot)| {
            !slot.is_deletion && sequences.get(ordinal) == Some(&slot.sequence.get())
        });
        found.map(|(_, slot)| slot.position).max().ok_or_else(missing)
    }
}

/// The drops of events after a position. The default stands for none.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Drops {
    /// The latest log entry that has dropped such an event.
    pub(super) last_entry: EntryId,
    /// The position of the last such event.
    pub(super) last_position: FeedPosition,
}

/// Finds the drops of the selected events after a position.
pub(super) fn after(
    read: &ReadTransaction,
    position: FeedPosition,
    filter: &FeedFilter,
) -> Result<Drops, StoreError> {
    let mut drops = Drops::default();
    let Some(table) = tables::open_if_present(read, tables::DROPS)? else { return Ok(drops) };
    for name in selected_types(&table, filter)? {
        let (from, to) = (key(&name, position), key(&name, FeedPosition::END));
        let bounds = (Bound::Excluded(from.as_slice()), Bound::Included(to.as_slice()));
        let mut rows = table.range::<&[u8]>(bounds)?;
        // The first row has the latest entry, and the last row has the last position.
        for row in [rows.next(), rows.next_back()].into_iter().flatten() {
            let (key, sealed) = row?;
            let entry = unseal(Kind::Drop, key.value(), sealed.value())
                .map_err(StoreError::decode("drops", String::from_utf8_lossy(&name)))?;
            drops.last_entry = drops.last_entry.max(entry_id(entry));
            drops.last_position = drops.last_position.max(split_key(key.value())?.1);
        }
    }
    Ok(drops)
}

/// The types of a filter. If it accepts all, those that have rows.
fn selected_types(
    table: &ReadOnlyTable<&'static [u8], &'static [u8]>,
    filter: &FeedFilter,
) -> Result<Vec<Vec<u8>>, StoreError> {
    if !filter.types.is_empty() {
        return Ok(filter.types.iter().map(|name| name.as_str().into()).collect());
    }
    let (mut names, mut from) = (Vec::new(), Vec::new());
    loop {
        let Some(row) = table.range(from.as_slice()..)?.next() else { return Ok(names) };
        let name = split_key(row?.0.value())?.0.to_vec();
        from = key(&name, FeedPosition::END);
        names.push(name);
    }
}
