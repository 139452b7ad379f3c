//! The feed: the partition's committed events in the order of the log, over all entities.
//! [`FeedPosition::pass_outcome`] gives them their positions.

use std::collections::{HashMap, hash_map::Entry};

use redb::{ReadOnlyTable, ReadTransaction, ReadableTableMetadata as _};
use stead_model::{Address, EntryId, Event, FeedPosition, TimestampMs, TypeVersion};

use super::{
    FeedFilter, StoreError, StoredEvent, decode_state, drops, entities, events, last_applied,
    outcomes, slots, tables,
};

/// How much of a feed is read at once. At least one event is returned if there is one in the searched entries.
#[derive(Debug, Clone, Copy)]
pub struct FeedLimits {
    /// The most events.
    pub events: usize,
    /// About the most bytes of events.
    pub bytes: usize,
    /// The most log entries that are searched for events.
    pub entries: usize,
}

impl FeedLimits {
    /// Limits for readers that may take some milliseconds.
    #[must_use]
    pub fn new(events: usize, bytes: usize) -> Self {
        Self { events, bytes, entries: 10_000 }
    }
}

/// An event of a feed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedEvent {
    /// Where to continue after this event.
    pub position: FeedPosition,
    /// The entity.
    pub address: Address,
    /// The event.
    pub event: StoredEvent,
}

/// A part of a feed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeedPage {
    /// The events that are still stored, in order.
    pub events: Vec<FeedEvent>,
    /// Where to continue.
    pub position: FeedPosition,
    /// Whether there are no further events at present.
    pub is_last: bool,
    /// The latest log entry whose retention has dropped a selected event after the reader's position, in this page or
    /// beyond it. The default if there is none.
    pub last_drop: EntryId,
}

/// Collects a page within its limits, from the store or from log entries.
pub(crate) struct PageBuilder {
    pub(crate) page: FeedPage,
    limits: FeedLimits,
    bytes: usize,
}

impl PageBuilder {
    pub(crate) fn new(after: FeedPosition, limits: FeedLimits) -> Self {
        Self { page: FeedPage { position: after, ..FeedPage::default() }, limits, bytes: 0 }
    }

    /// Adds an event, or returns false if the page is full. A single event may exceed the limit on bytes.
    pub(crate) fn add(
        &mut self,
        position: FeedPosition,
        address: &Address,
        event: StoredEvent,
    ) -> bool {
        assert!(position > self.page.position, "a feed's positions grow");
        self.bytes += event.name.len() + event.body.len();
        let count = self.page.events.len();
        if count >= self.limits.events || (self.bytes > self.limits.bytes && count > 0) {
            return false;
        }
        self.page.position = position;
        self.page.events.push(FeedEvent { position, address: address.clone(), event });
        true
    }

    /// Records that an entry was read to its end. A caller's position may be past that end.
    pub(crate) fn end_entry(&mut self, end: FeedPosition) {
        self.page.position = self.page.position.max(end);
    }
}

/// Reads the events after a position. Returns `None` if the log doesn't have that position any more,
/// because its entry was lost with a quorum.
pub(super) fn read(
    read: &ReadTransaction,
    after: FeedPosition,
    filter: &FeedFilter,
    limits: FeedLimits,
) -> Result<Option<FeedPage>, StoreError> {
    let outcomes = read.open_table(tables::OUTCOMES)?;
    if after == FeedPosition::END {
        let end = end(&outcomes)?;
        let position = end.max(drops::after(read, end, filter)?.last_position);
        return Ok(Some(FeedPage { position, is_last: true, ..FeedPage::default() }));
    }
    if is_lost(read, &outcomes, after.entry)? {
        return Ok(None);
    }
    let mut page = read_page(read, &outcomes, after, filter, limits)?;
    let drops = drops::after(read, after, filter)?;
    if page.is_last {
        // The rows of the last outcomes may be deleted. The reader has to pass their events all the same.
        page.position = page.position.max(drops.last_position);
    }
    Ok(Some(FeedPage { last_drop: drops.last_entry, ..page }))
}

fn read_page(
    read: &ReadTransaction,
    outcomes: &ReadOnlyTable<u64, &'static [u8]>,
    after: FeedPosition,
    filter: &FeedFilter,
    limits: FeedLimits,
) -> Result<FeedPage, StoreError> {
    let stored = read.open_table(tables::EVENTS)?;
    // Dropped events are hidden, and deleted gradually. When all are deleted, no entity has to be read.
    let has_hidden = !read.open_table(tables::PURGES)?.is_empty()?;
    let (mut builder, mut first_stored) = (PageBuilder::new(after, limits), HashMap::new());
    for row in outcomes.range(after.entry.index.get()..)?.take(limits.entries) {
        let (index, sealed) = row?;
        let index = index.value();
        let row = outcomes::decode(index, sealed.value())?;
        let mut position = slots::start(row.term, index);
        for (outcome, mark) in slots::with_marks(row.outcomes, &row.marks.0) {
            let slots = slots::pass(&mut position, &outcome, mark);
            let mut slots = slots.filter(|slot| slot.position > after).peekable();
            if !filter.accepts(outcome.address.entity_type) || slots.peek().is_none() {
                continue;
            }
            let ordinal = outcome.ordinal;
            let (address, cause) = outcomes::decode_cause(index, outcome)?;
            let first_stored = match first_stored.entry(ordinal) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(_) if !has_hidden => 0,
                Entry::Vacant(unknown) => {
                    let row = entities::get(read, &address)?;
                    *unknown.insert(row.map_or(0, |row| row.first_stored))
                }
            };
            for slot in slots.filter(|slot| slot.is_deletion || slot.sequence.get() >= first_stored)
            {
                let (sequence, cause) = (slot.sequence, Some(cause.clone()));
                let event = if let Some(mark) = mark.filter(|_| slot.is_deletion) {
                    let (at, version) = (TimestampMs(row.at), TypeVersion(mark.version));
                    let Event { name, body } = Event::deletion();
                    StoredEvent { sequence, at, version, name, body, cause }
                } else {
                    let Some(sealed) = stored.get((ordinal, sequence.get()))? else { continue };
                    let row = events::decode(&address, ordinal, sequence.get(), sealed.value())?;
                    events::stored(sequence.get(), &row, cause)
                };
                if !builder.add(slot.position, &address, event) {
                    return Ok(builder.page);
                }
            }
        }
        builder.end_entry(position);
    }
    let searched_through = builder.page.position.entry.index.get();
    let is_last = outcomes.range(searched_through.saturating_add(1)..)?.next().is_none();
    Ok(FeedPage { is_last, ..builder.page })
}

/// The position after the last event.
fn end(outcomes: &ReadOnlyTable<u64, &'static [u8]>) -> Result<FeedPosition, StoreError> {
    let Some(row) = outcomes.range(0..)?.next_back() else { return Ok(FeedPosition::default()) };
    let (index, sealed) = row?;
    let row = outcomes::decode(index.value(), sealed.value())?;
    let start = slots::start(row.term, index.value());
    Ok(slots::of_entry(index.value(), row).last().map_or(start, |(_, slot)| slot.position))
}

/// Whether the log has another entry at this index, or will have one.
fn is_lost(
    read: &ReadTransaction,
    outcomes: &ReadOnlyTable<u64, &'static [u8]>,
    entry: EntryId,
) -> Result<bool, StoreError> {
    if entry == EntryId::default() {
        return Ok(false);
    }
    let applied = applied_entry(read)?;
    if entry.index > applied.index {
        // This replica is behind, unless a later term has begun before the entry.
        return Ok(applied.term > entry.term);
    }
    // The first entry of each term has a row.
    let Some(row) = outcomes.range(..=entry.index.get())?.next_back() else { return Ok(true) };
    let (index, sealed) = row?;
    Ok(outcomes::decode(index.value(), sealed.value())?.term != entry.term.get())
}

fn applied_entry(read: &ReadTransaction) -> Result<EntryId, StoreError> {
    let table = read.open_table(tables::STATE)?;
    let Some(sealed) = table.get(())? else { return Ok(EntryId::default()) };
    Ok(last_applied(&decode_state(sealed.value())?))
}
