//! Reads stored events, snapshots and dead letters.

use std::ops::RangeInclusive;

use stead_api::{
    DeadLetter, EntitySnapshot, EventPage, FeedEvent, FeedPage, FeedQuery, StoredEvent,
};
use stead_journal::{FeedLimits, JournalError, StoreReader};
use stead_model::{Address, OutgoingRequest, SequenceNumber, SubscriptionId};

use crate::causes;

/// The most bytes of events in one page. A page has at least one event, however large.
pub const PAGE_BYTES_MAX: usize = 8 << 20;

pub(crate) fn events(
    store: &StoreReader,
    address: &Address,
    range: &RangeInclusive<u64>,
    count_max: usize,
) -> Result<EventPage, JournalError> {
    let Some(record) = store.entity(address)? else { return Ok(EventPage::default()) };
    let from = SequenceNumber((*range.start()).max(record.first_stored.get()));
    let to = SequenceNumber((*range.end()).min(record.last_sequence.get()));
    let events = if from > to || count_max == 0 {
        Vec::new()
    } else {
        store.events(address, from, to, count_max, PAGE_BYTES_MAX)?
    };
    Ok(EventPage {
        events: events.into_iter().map(|event| stored_event(address, event)).collect(),
        last_sequence: record.last_sequence,
        first_stored: record.first_stored,
        deleted_through: record.deleted_through,
    })
}

fn stored_event(address: &Address, event: stead_journal::StoredEvent) -> StoredEvent {
    StoredEvent {
        sequence: event.sequence,
        name: event.name,
        recorded_at: event.at,
        version: event.version,
        body: event.body,
        cause: event.cause.map(|cause| causes::cause(address, &cause)),
    }
}

/// The most events and bytes that a query of a feed gets.
pub(crate) fn feed_limits(query: &FeedQuery) -> FeedLimits {
    let count_max = usize::try_from(query.count_max).unwrap_or(usize::MAX);
    let bytes_max = usize::try_from(query.bytes_max).unwrap_or(usize::MAX).min(PAGE_BYTES_MAX);
    FeedLimits::new(count_max, bytes_max)
}

/// Converts the journal's page of a feed to the API's.
pub(crate) fn feed_page(page: stead_journal::FeedPage) -> FeedPage {
    let events = page.events.into_iter().map(|event| FeedEvent {
        position: event.position,
        event: stored_event(&event.address, event.event),
        address: event.address,
    });
    let (position, is_last, last_drop) = (page.position, page.is_last, page.last_drop);
    FeedPage { events: events.collect(), position, is_last, last_drop }
}

/// The latest snapshot of the entity's present incarnation.
pub(crate) fn latest_snapshot(
    store: &StoreReader,
    address: &Address,
) -> Result<Option<EntitySnapshot>, JournalError> {
    let snapshot = store.snapshot(address, SequenceNumber(u64::MAX))?;
    Ok(snapshot.map(|snapshot| EntitySnapshot {
        sequence: snapshot.sequence,
        version: snapshot.version,
        stored_at: snapshot.at,
        state: snapshot.state,
    }))
}

/// The dead letters of a partition.
pub(crate) fn dead_letters(
    store: &StoreReader,
    of: Option<&SubscriptionId>,
    count_max: usize,
) -> Result<Vec<DeadLetter>, JournalError> {
    let blocked = store.blocked_queues()?;
    let letters = store.dead_letters(of, count_max)?.into_iter().filter_map(|letter| {
        let message = letter.message;
        // Malformed requests are never recorded.
        let request = OutgoingRequest::parse(&message.effect).ok()??;
        Some(DeadLetter {
            id: message.id.to_string(),
            from: message.from.to_string(),
            to: request.receiver_text(),
            command: request.operation().to_owned(),
            subscription: message.subscription.as_ref().map(ToString::to_string),
            parked: message
                .queue()
                .and_then(|queue| blocked.get(&queue).copied())
                .unwrap_or_default(),
            since: letter.at,
            reason: letter.reason,
        })
    });
    Ok(letters.collect())
}

/// The last sequence number, and that of the latest snapshot.
pub(crate) fn last_sequences(
    store: &StoreReader,
    address: &Address,
) -> Result<(SequenceNumber, Option<SequenceNumber>), JournalError> {
    let last = store.entity(address)?.map(|record| record.last_sequence).unwrap_or_default();
    Ok((last, latest_snapshot(store, address)?.map(|snapshot| snapshot.sequence)))
}
