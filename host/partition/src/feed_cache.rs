//! The events that are committed and not yet applied to the store, in the leader's memory.
//!
//! The store applies entries in batches, and not at all during a checkpoint. Subscriptions that have read all earlier events
//! read the cache instead, so they don't wait for the store.

use std::collections::VecDeque;

use stead_model::{
    EntityType, EntryId, Event, FeedPosition, Item, Lifecycle, LogIndex, RecordedEvent,
    TimestampMs, TraceContext, TypeVersion,
};

use crate::{BatchNumber, FeedEvent, FeedPage};

/// The most bytes of committed events that the cache holds. The oldest events are evicted.
const BYTES_MAX: usize = 1 << 20;

/// The subscribed events of consecutive log entries.
#[derive(Default)]
pub struct FeedCache {
    /// The cache has all subscribed events of the entries after this index, up to `committed_through`.
    evicted_through: LogIndex,
    /// The last entry that is known to be committed.
    committed_through: LogIndex,
    events: VecDeque<(FeedPosition, FeedEvent)>,
    bytes: usize,
    /// The batches in flight, oldest first. The engine limits their number and size.
    uncommitted: VecDeque<UncommittedEvents>,
}

struct UncommittedEvents {
    batch: BatchNumber,
    /// Each event has its number among all events of the batch, starting at 1.
    events: Vec<(u32, RecordedEvent, TypeVersion, TraceContext)>,
}

impl FeedCache {
    /// Copies the subscribed events of a batch. They can be read when the batch is committed.
    pub fn append(
        &mut self,
        batch: BatchNumber,
        at: TimestampMs,
        items: &[Item],
        is_subscribed: impl Fn(&EntityType, &Event) -> bool,
    ) {
        let (mut events, mut number) = (Vec::new(), 0);
        for (outcome, is_marked) in Item::outcomes(items) {
            // The store's feed omits the events of an outcome that purges its entity.
            let is_purged = outcome.lifecycle == Lifecycle::DeletedPurgingEvents;
            for (sequence, event) in outcome.feed_events(is_marked) {
                number += 1;
                let is_in_feed = !is_purged || event.name == Event::DELETED;
                if is_in_feed && is_subscribed(&outcome.address.entity_type, &event) {
                    let (from, event) = (outcome.address.clone(), event.into_owned());
                    let recorded = RecordedEvent { from, sequence, at, event };
                    events.push((number, recorded, outcome.version, outcome.effect_trace()));
                }
            }
        }
        self.uncommitted.push_back(UncommittedEvents { batch, events });
    }

    /// Makes the events of a batch readable.
    pub fn commit(&mut self, batch: BatchNumber, entry: EntryId) {
        // Batches are committed in order, so no commit of an earlier batch will be reported.
        self.uncommitted.retain(|uncommitted| uncommitted.batch >= batch);
        let Some(committed) = self.uncommitted.pop_front_if(|oldest| oldest.batch == batch) else {
            // The cache was cleared since the batch was appended.
            return self.evict_through(entry.index);
        };
        if entry.index <= self.committed_through {
            // The store has applied the entry already.
            return;
        }
        if entry.index != self.committed_through.next() {
            // The entries in between are unknown, and may have events.
            self.evict_through(LogIndex(entry.index.get() - 1));
        }
        self.committed_through = entry.index;
        for (number, recorded, version, trace) in committed.events {
            let event = FeedEvent { recorded, version, term: entry.term, trace };
            self.bytes += memory_bytes(&event);
            self.events.push_back((FeedPosition { entry, number }, event));
        }
        while self.bytes > BYTES_MAX
            && let Some((oldest, _)) = self.events.front()
        {
            self.evict_through(oldest.entry.index);
        }
    }

    /// Records that an entry is committed, and evicts its events and all earlier events.
    pub fn evict_through(&mut self, index: LogIndex) {
        self.evicted_through = self.evicted_through.max(index);
        self.committed_through = self.committed_through.max(index);
        while let Some((_, event)) =
            self.events.pop_front_if(|(position, _)| position.entry.index <= index)
        {
            self.bytes -= memory_bytes(&event);
        }
    }

    /// Evicts all events, including the uncommitted events.
    pub fn clear(&mut self) {
        self.uncommitted.clear();
        self.evict_through(self.committed_through);
    }

    /// The last entry whose events can only be read from the store.
    pub fn evicted_through(&self) -> LogIndex {
        self.evicted_through
    }

    /// The entry of the newest event, or [`Self::evicted_through`] if the cache is empty.
    pub fn end_index(&self) -> LogIndex {
        self.events.back().map_or(self.evicted_through, |(position, _)| position.entry.index)
    }

    /// Reads like [`StoreReader::feed`](crate::StoreReader::feed). The caller must have read all events up to
    /// [`Self::evicted_through`].
    pub fn read(
        &self,
        after: FeedPosition,
        entity_type: &EntityType,
        count_max: usize,
        bytes_max: usize,
    ) -> FeedPage {
        let mut page = FeedPage { events: Vec::new(), position: after, is_last: true };
        let first = self.events.partition_point(|(position, _)| *position <= after);
        let mut bytes = 0;
        for (position, event) in self.events.range(first..) {
            if event.recorded.from.entity_type == *entity_type {
                bytes += event_bytes(event);
                if !page.events.is_empty() && (page.events.len() >= count_max || bytes > bytes_max)
                {
                    page.is_last = false;
                    break;
                }
                page.events.push(event.clone());
            }
            page.position = *position;
        }
        page
    }
}

fn event_bytes(event: &FeedEvent) -> usize {
    event.recorded.event.name.len() + event.recorded.event.body.len()
}

fn memory_bytes(event: &FeedEvent) -> usize {
    let id_bytes = event.recorded.from.id.as_str().len();
    size_of::<(FeedPosition, FeedEvent)>() + id_bytes + event_bytes(event)
}
