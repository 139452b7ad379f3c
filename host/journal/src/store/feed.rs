//! The feed: the partition's committed events in the order of the log, over all entities. A marked deletion
//! follows the events of its outcome, and takes a position like an event.

use std::collections::{BTreeSet, HashMap, hash_map::Entry};

use redb::{ReadOnlyTable, ReadTransaction};
use stead_model::{
    Address, EntityType, EntryId, Event, FeedPosition, LogIndex, SequenceNumber, Term, TimestampMs,
    TypeVersion,
};

use super::{
    CausingCommand, StoreError, outcomes,
    reader::{self, StoredEvent},
    tables,
};
use crate::format::{Kind, store::StateRow, unseal};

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

    /// Whether a page with this number and size of events is too large. A single event may exceed `bytes`.
    pub(crate) fn is_exceeded(self, events: usize, bytes: usize) -> bool {
        events > self.events || (bytes > self.bytes && events > 1)
    }
}

/// Selects events of a feed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeedFilter {
    /// The types of the entities. All, if it is empty.
    pub types: BTreeSet<EntityType>,
}

impl FeedFilter {
    pub(crate) fn accepts(&self, entity_type: &str) -> bool {
        self.types.is_empty() || self.types.iter().any(|selected| selected.as_str() == entity_type)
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
}

/// Reads the events after a position. Returns `None` if the log doesn't have that position any more,
/// because its entry was lost with a quorum.
pub(super) fn read(
    read: &ReadTransaction,
    after: FeedPosition,
    filter: &FeedFilter,
    limits: FeedLimits,
) -> Result<Option<FeedPage>, StoreError> {
    let (outcomes, events) = (read.open_table(tables::OUTCOMES)?, read.open_table(tables::EVENTS)?);
    if after == FeedPosition::END {
        let position = end(&outcomes)?;
        return Ok(Some(FeedPage { position, is_last: true, ..FeedPage::default() }));
    }
    let mut page = FeedPage { position: after, ..FeedPage::default() };
    let (mut bytes, mut first_stored) = (0, HashMap::new());
    if is_lost(read, &outcomes, after.entry)? {
        return Ok(None);
    }
    for row in outcomes.range(after.entry.index.get()..)?.take(limits.entries) {
        let (index, sealed) = row?;
        let index = index.value();
        let row = outcomes::decode(index, sealed.value())?;
        let entry = EntryId { term: Term(row.term), index: LogIndex(index) };
        let is_continued = entry.index == after.entry.index;
        let skipped = if is_continued { after.number } else { 0 };
        let (mut number, mut marks) = (0, row.marks.0.iter().peekable());
        for (nth, outcome) in (0..).zip(row.outcomes) {
            let (sequences, mark) =
                (outcomes::events_of(&outcome), marks.next_if(|mark| mark.outcome == nth));
            let end = number + outcome.events + u32::from(mark.is_some());
            if !filter.accepts(outcome.address.entity_type) || end <= skipped {
                number = end;
                continue;
            }
            let ordinal = outcome.ordinal;
            let (address, cause) = outcomes::decode_cause(index, outcome)?;
            let first_stored = match first_stored.entry(ordinal) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(unknown) => {
                    let row = reader::entity_row(read, &address)?;
                    *unknown.insert(row.map_or(0, |row| row.first_stored))
                }
            };
            let mut add = |number, event: StoredEvent| {
                bytes += event.name.len() + event.body.len();
                if limits.is_exceeded(page.events.len() + 1, bytes) {
                    return false;
                }
                page.position = FeedPosition { entry, number };
                let (position, address) = (page.position, address.clone());
                page.events.push(FeedEvent { position, address, event });
                true
            };
            for sequence in sequences.clone() {
                number += 1;
                // Dropped events are hidden, and deleted gradually.
                if number <= skipped || sequence < first_stored {
                    continue;
                }
                let Some(sealed) = events.get((ordinal, sequence))? else { continue };
                let event = reader::decode_event(&address, ordinal, sequence, sealed.value())?;
                if !add(number, reader::stored_event(sequence, &event, Some(cause.clone()))) {
                    return Ok(Some(page));
                }
            }
            if let Some(mark) = mark {
                let (last, at) = (SequenceNumber(sequences.end - 1), TimestampMs(row.at));
                if !add(end, deletion(last, at, TypeVersion(mark.version), cause)) {
                    return Ok(Some(page));
                }
            }
            number = end;
        }
        page.position = FeedPosition { entry, number: number.max(skipped) };
    }
    let searched_through = page.position.entry.index.get();
    page.is_last = outcomes.range(searched_through.saturating_add(1)..)?.next().is_none();
    Ok(Some(page))
}

/// What the feed has for a deletion. `sequence` is the entity's last number.
fn deletion(
    sequence: SequenceNumber,
    at: TimestampMs,
    version: TypeVersion,
    cause: CausingCommand,
) -> StoredEvent {
    let Event { name, body } = Event::deletion();
    StoredEvent { sequence, at, version, name, body, cause: Some(cause) }
}

/// The position after the last event.
fn end(outcomes: &ReadOnlyTable<u64, &'static [u8]>) -> Result<FeedPosition, StoreError> {
    let Some(row) = outcomes.range(0..)?.next_back() else { return Ok(FeedPosition::default()) };
    let (index, sealed) = row?;
    let row = outcomes::decode(index.value(), sealed.value())?;
    let entry = EntryId { term: Term(row.term), index: LogIndex(index.value()) };
    let events = row.outcomes.iter().map(|outcome| outcome.events);
    Ok(FeedPosition { entry, number: events.chain(row.marks.0.iter().map(|_| 1)).sum() })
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
    let state: StateRow = unseal(Kind::StoreState, &[], sealed.value())
        .map_err(|error| StoreError::Decode { table: "state", key: String::new(), error })?;
    Ok(EntryId { term: Term(state.term), index: LogIndex(state.index) })
}
