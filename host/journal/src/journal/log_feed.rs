//! Reads the end of a partition's feed from the log entries in memory.
//!
//! The store applies entries in batches, and not at all during a checkpoint. A reader that has read all older events doesn't
//! wait for the store, and doesn't force it to apply small batches.

use stead_model::{Entry, Event, FeedPosition, Item, Lifecycle};

use super::PartitionLog;
use crate::store::{CausingCommand, FeedFilter, FeedLimits, FeedPage, PageBuilder, StoredEvent};

/// Limits the total size of the entries that one read searches. A reader that is further behind reads the store.
const SEARCHED_BYTES_MAX: usize = 1 << 20;

impl PartitionLog {
    /// Reads the committed events after a position, like [`StoreReader::feed`](crate::StoreReader::feed). Never reads from disk.
    ///
    /// `None` if the caller has to read the store: the entries from `after` on are too old or too large, or one of them drops
    /// events.
    ///
    /// With `shows_dropped`, the page also has the events that these entries drop, except those of an outcome that purges
    /// its entity. So a subscription that has caught up loses no event to retention.
    #[must_use]
    pub fn cached_feed(
        &self,
        shows_dropped: bool,
        after: FeedPosition,
        filter: &FeedFilter,
        limits: FeedLimits,
    ) -> Option<FeedPage> {
        let needs_store =
            |item: &Item| !shows_dropped && (purged_type(item).is_some() || drops_events(item));
        self.cached_feed_without(needs_store, after, filter, limits)
    }

    /// Like [`Self::cached_feed`], with the events that retention has dropped, but never with those of a purged entity.
    #[must_use]
    pub fn cached_feed_before_retention(
        &self,
        after: FeedPosition,
        filter: &FeedFilter,
        limits: FeedLimits,
    ) -> Option<FeedPage> {
        let needs_store = |item: &Item| purged_type(item).is_some_and(|name| filter.accepts(name));
        self.cached_feed_without(needs_store, after, filter, limits)
    }

    fn cached_feed_without(
        &self,
        needs_store: impl Fn(&Item) -> bool,
        after: FeedPosition,
        filter: &FeedFilter,
        limits: FeedLimits,
    ) -> Option<FeedPage> {
        let committed = self.state().committed;
        let entries = self.read_cached(after.entry.index, committed.next(), SEARCHED_BYTES_MAX)?;
        let has_position = entries.first()?.id() == after.entry;
        let has_end = entries.last()?.index == committed;
        let entries = entries.iter().map(|entry| &**entry);
        let is_exact = || !entries.clone().flat_map(|entry| entry.items.iter()).any(&needs_store);
        (has_position && has_end && is_exact() && self.failure().is_none())
            .then(|| read(entries, after, filter, limits))
    }
}

/// The type of the entity whose events an item purges.
fn purged_type(item: &Item) -> Option<&str> {
    let Item::Outcome(outcome) = item else { return None };
    let is_purge = outcome.lifecycle == Lifecycle::DeletedPurgingEvents;
    is_purge.then(|| outcome.address.entity_type.as_str())
}

/// Whether an item drops events for retention.
fn drops_events(item: &Item) -> bool {
    matches!(item, Item::Snapshot(snapshot) if snapshot.drop_events_through.is_some())
}

/// Reads consecutive entries. The first entry is that of `after`.
fn read<'a>(
    entries: impl Iterator<Item = &'a Entry>,
    after: FeedPosition,
    filter: &FeedFilter,
    limits: FeedLimits,
) -> FeedPage {
    let mut builder = PageBuilder::new(after, limits);
    for entry in entries {
        let mut position = FeedPosition { entry: entry.id(), number: 0 };
        for (outcome, is_marked) in Item::outcomes(&entry.items) {
            let events = u32::try_from(outcome.events.len()).unwrap_or(u32::MAX);
            let slots = position.pass_outcome(outcome.first_sequence, events, is_marked);
            if !filter.accepts(outcome.address.entity_type.as_str()) {
                continue;
            }
            for (nth, slot) in slots.enumerate().filter(|(_, slot)| slot.position > after) {
                if outcome.lifecycle == Lifecycle::DeletedPurgingEvents && !slot.is_deletion {
                    continue;
                }
                let Event { name, body } =
                    outcome.events.get(nth).cloned().unwrap_or_else(Event::deletion);
                let (request_id, cause) = (outcome.request_id.clone(), outcome.cause.clone());
                let cause = Some(CausingCommand { request_id, cause });
                let (at, version) = (entry.appended_at, outcome.version);
                let event = StoredEvent { sequence: slot.sequence, at, version, name, body, cause };
                if !builder.add(slot.position, &outcome.address, event) {
                    return builder.page;
                }
            }
        }
        // As in the store, a page ends only at an entry that has outcomes or begins a term.
        let begins_term = entry.term != builder.page.position.entry.term;
        if begins_term || Item::outcomes(&entry.items).next().is_some() {
            builder.end_entry(position);
        }
    }
    FeedPage { is_last: true, ..builder.page }
}
