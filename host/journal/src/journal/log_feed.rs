//! Reads the end of a partition's feed from the log entries in memory.
//!
//! The store applies entries in batches, and not at all during a checkpoint. A reader that has read all older events doesn't
//! wait for the store, and doesn't force it to apply small batches.

use stead_model::{Entry, FeedPosition, Item, Lifecycle};

use super::PartitionLog;
use crate::store::{CausingCommand, FeedEvent, FeedFilter, FeedLimits, FeedPage, StoredEvent};

/// Limits the total size of the entries that one read searches. A reader that is further behind reads the store.
const SEARCHED_BYTES_MAX: usize = 1 << 20;

impl PartitionLog {
    /// Reads the committed events after a position, like [`StoreReader::feed`](crate::StoreReader::feed). Never reads from disk.
    ///
    /// `None` if the caller has to read the store: the entries from `after` on are too old or too large, or one of them drops
    /// events.
    #[must_use]
    pub fn cached_feed(
        &self,
        after: FeedPosition,
        filter: &FeedFilter,
        limits: FeedLimits,
    ) -> Option<FeedPage> {
        let committed = self.state().committed;
        let entries = self.read_cached(after.entry.index, committed.next(), SEARCHED_BYTES_MAX)?;
        let has_position = entries.first()?.id() == after.entry;
        let has_end = entries.last()?.index == committed;
        let entries = entries.iter().map(|entry| &**entry);
        (has_position && has_end && !entries.clone().any(drops_events) && self.failure().is_none())
            .then(|| read(entries, after, filter, limits))
    }
}

/// Whether an entry removes events from the feed. Only the store knows which events remain.
fn drops_events(entry: &Entry) -> bool {
    entry.items.iter().any(|item| match item {
        Item::Outcome(outcome) => outcome.lifecycle == Lifecycle::DeletedPurgingEvents,
        Item::Snapshot(snapshot) => snapshot.drop_events_through.is_some(),
        Item::Membership(_)
        | Item::CompletedEffects(_)
        | Item::CompletedStream(..)
        | Item::CancelledTimer(..)
        | Item::DeferredResult { .. }
        | Item::DeadLetter { .. }
        | Item::ResolvedDeadLetter { .. }
        | Item::DeletionMark
        | Item::Rejection(_)
        | Item::TimerDue { .. }
        | Item::SubscribedEvents { .. } => false,
    })
}

/// Reads consecutive entries. The first entry is that of `after`.
fn read<'a>(
    entries: impl Iterator<Item = &'a Entry>,
    after: FeedPosition,
    filter: &FeedFilter,
    limits: FeedLimits,
) -> FeedPage {
    let (mut page, mut bytes) = (FeedPage { position: after, ..FeedPage::default() }, 0);
    for entry in entries {
        let mut position = FeedPosition { entry: entry.id(), number: 0 };
        for (outcome, is_marked) in Item::outcomes(&entry.items) {
            let is_selected = filter.accepts(outcome.address.entity_type.as_str());
            for (sequence, event) in outcome.feed_events(is_marked) {
                position.number += 1;
                if !is_selected || position <= after {
                    continue;
                }
                bytes += event.name.len() + event.body.len();
                if limits.is_exceeded(page.events.len() + 1, bytes) {
                    return page;
                }
                let (request_id, cause) = (outcome.request_id.clone(), outcome.cause.clone());
                let event = StoredEvent {
                    sequence,
                    at: entry.appended_at,
                    version: outcome.version,
                    name: event.name.clone(),
                    body: event.body.clone(),
                    cause: Some(CausingCommand { request_id, cause }),
                };
                page.events.push(FeedEvent { position, address: outcome.address.clone(), event });
                page.position = position;
            }
        }
        // As in the store, a page ends only at an entry that has outcomes or begins a term.
        if Item::outcomes(&entry.items).next().is_some() || entry.term != page.position.entry.term {
            // A caller's position may be past the last event of its entry.
            page.position = position.max(after);
        }
    }
    FeedPage { is_last: true, ..page }
}
