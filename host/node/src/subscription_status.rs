//! Reads from a partition's store how far subscriptions are behind.

use std::collections::BTreeMap;

use stead_api::SubscriptionStatus;
use stead_journal::{FeedFilter, FeedLimits, JournalError, StoreReader, StoredEvent};
use stead_model::{
    DeployedSubscription, EffectId, Event, EventNames, FeedPosition, PartitionId, RecordedEvent,
    SubscriptionId, TimestampMs,
};

/// The most events or effects that are read at once, and about the most bytes.
const READ_MAX: usize = 128;
const READ_BYTES_MAX: usize = 256 << 10;

/// The status of each subscription in one partition. Each comes with the names of its source's events.
pub(crate) fn read(
    store: &StoreReader,
    partition: PartitionId,
    subscriptions: &[(DeployedSubscription, EventNames)],
) -> Result<Vec<SubscriptionStatus>, JournalError> {
    let (unaccepted, blocked) = (unaccepted_events(store)?, store.blocked_queues()?);
    let status = |(subscription, names): &(DeployedSubscription, EventNames)| {
        let blocked = blocked.iter().filter(|(queue, _)| queue.subscription() == subscription.id);
        Ok(SubscriptionStatus {
            subscription: subscription.id.to_string(),
            source: subscription.source.clone(),
            receiver: subscription.receiver().to_owned(),
            is_paused: subscription.control.is_paused,
            partition: partition.get(),
            unaccepted: unaccepted.get(&subscription.id).copied().unwrap_or_default(),
            blocked_queues: blocked.clone().count() as u64,
            parked: blocked.map(|(_, parked)| parked).sum(),
            unsent_since: unsent_since(store, subscription, names)?,
        })
    };
    subscriptions.iter().map(status).collect()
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
    subscription: &DeployedSubscription,
    names: &EventNames,
) -> Result<Option<TimestampMs>, JournalError> {
    let filter = FeedFilter { types: [subscription.source.clone()].into() };
    let cursor = store.subscription_cursor(&subscription.id)?;
    let is_reset = cursor.epoch < subscription.control.epoch;
    let mut after = if is_reset { FeedPosition::default() } else { cursor.position };
    while let Some(page) = store.feed(after, &filter, FeedLimits::new(READ_MAX, READ_BYTES_MAX))? {
        let unsent = page.events.into_iter().find_map(|stored| {
            let StoredEvent { sequence, at, name, body, .. } = stored.event;
            let event = Event { name, body };
            let event = RecordedEvent { from: stored.address, sequence, at, event };
            // Some events are skipped, such as those without a valid key.
            subscription.effect(&event, stored.position.entry.term, names).ok()?.map(|_| at)
        });
        if unsent.is_some() || page.is_last {
            return Ok(unsent);
        }
        after = page.position;
    }
    Ok(None)
}
