//! Reads from a partition's store how far subscriptions are behind.

use std::collections::BTreeMap;

use stead_api::SubscriptionStatus;
use stead_journal::{FeedFilter, FeedLimits, JournalError, StoreReader, StoredEvent};
use stead_model::{
    EffectId, Event, EventConsumer, FeedPosition, PartitionId, RecordedEvent, SubscriptionId,
    TimestampMs,
};

/// The most events or effects that are read at once, and about the most bytes.
const READ_MAX: usize = 128;
const READ_BYTES_MAX: usize = 256 << 10;

/// The status of each subscription in one partition.
pub(crate) fn read(
    store: &StoreReader,
    partition: PartitionId,
    consumers: &[EventConsumer],
) -> Result<Vec<SubscriptionStatus>, JournalError> {
    let (unaccepted, blocked) = (unaccepted_events(store)?, store.blocked_queues()?);
    let status = |consumer: &EventConsumer| {
        let blocked = blocked.iter().filter(|(queue, _)| queue.subscription() == consumer.id);
        Ok(SubscriptionStatus {
            subscription: consumer.id.to_string(),
            source: consumer.source.clone(),
            receiver: consumer.receiver().to_owned(),
            is_paused: consumer.control.is_paused,
            partition: partition.get(),
            unaccepted: unaccepted.get(&consumer.id).copied().unwrap_or_default(),
            blocked_queues: blocked.clone().count() as u64,
            parked: blocked.map(|(_, parked)| parked).sum(),
            unsent_since: unsent_since(store, consumer)?,
        })
    };
    consumers.iter().map(status).collect()
}

/// How many events of each subscription are in the outbox.
fn unaccepted_events(store: &StoreReader) -> Result<BTreeMap<SubscriptionId, u64>, JournalError> {
    let (mut counts, mut after) = (BTreeMap::new(), EffectId::default());
    loop {
        let effects = store.effects(after, READ_MAX, READ_BYTES_MAX)?;
        let Some(last) = effects.last() else { return Ok(counts) };
        after = last.id;
        for subscription in effects.into_iter().filter_map(|effect| effect.subscription) {
            *counts.entry(subscription).or_default() += 1;
        }
    }
}

/// When the first event was recorded that a subscription has not sent yet.
fn unsent_since(
    store: &StoreReader,
    consumer: &EventConsumer,
) -> Result<Option<TimestampMs>, JournalError> {
    let filter = FeedFilter { types: [consumer.source.clone()].into() };
    let cursor = store.subscription_cursor(&consumer.id)?;
    let is_reset = cursor.epoch < consumer.control.epoch;
    let mut after = if is_reset { FeedPosition::default() } else { cursor.position };
    while let Some(page) = store.feed(after, &filter, FeedLimits::new(READ_MAX, READ_BYTES_MAX))? {
        let unsent = page.events.into_iter().find_map(|stored| {
            let StoredEvent { sequence, at, name, body, .. } = stored.event;
            let event = Event { name, body };
            let event = RecordedEvent { from: stored.address, sequence, at, event };
            // Some events are skipped, such as those without a valid key.
            consumer.effect(&event).map(|_| at)
        });
        if unsent.is_some() || page.is_last {
            return Ok(unsent);
        }
        after = page.position;
    }
    Ok(None)
}
