//! Lets the engine read a partition's store in the journal.

use stead_journal::{
    CausingCommand, FeedFilter, FeedLimits, PartitionLog, StoreReader, StoredEffect, StoredEvent,
};
use stead_model::{
    Address, EffectId, EntityType, Event, EventQueueId, FeedPosition, ProducerName, ProducerState,
    RecordedEvent, RequestId, SequenceNumber, SubscriptionCursor, SubscriptionId, TimerPosition,
    TimerSchedule, TimestampMs, TypeVersion,
};
use stead_partition::{
    DueTimer, EntityRecord, FeedEvent, FeedPage, PendingEffect, RecordedReply, StoreFault,
    StoreReader as EngineStore, StoredSnapshot,
};

use crate::feed_read::{FeedRead, ShownDrops, read_feed};

/// The most log entries that are searched at once for the events of a subscription.
const FEED_ENTRIES_MAX: usize = 100;

/// A partition's store, as the engine reads it.
pub(crate) struct PartitionStore {
    store: StoreReader,
    log: PartitionLog,
}

impl PartitionStore {
    pub(crate) fn new(log: PartitionLog) -> Self {
        Self { store: log.reader(), log }
    }
}

fn fault(error: impl std::fmt::Display) -> StoreFault {
    StoreFault(error.to_string())
}

impl EngineStore for PartitionStore {
    fn entity(&self, address: &Address) -> Result<Option<EntityRecord>, StoreFault> {
        let record = self.store.entity(address).map_err(fault)?;
        Ok(record.map(|record| EntityRecord {
            last_sequence: record.last_sequence,
            deleted_through: record.deleted_through,
            first_stored: record.first_stored,
        }))
    }

    fn snapshot(
        &self,
        address: &Address,
        at_most: SequenceNumber,
    ) -> Result<Option<StoredSnapshot>, StoreFault> {
        let snapshot = self.store.snapshot(address, at_most).map_err(fault)?;
        Ok(snapshot.map(|snapshot| StoredSnapshot {
            sequence: snapshot.sequence,
            version: snapshot.version,
            state: snapshot.state,
        }))
    }

    fn events(
        &self,
        address: &Address,
        from: SequenceNumber,
        to: SequenceNumber,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<Event>, StoreFault> {
        self.store.replay(address, from, to, count_max, bytes_max).map_err(fault)
    }

    fn event_version(
        &self,
        address: &Address,
        sequence: SequenceNumber,
    ) -> Result<Option<TypeVersion>, StoreFault> {
        let events = self.store.events(address, sequence, sequence, 1, 0).map_err(fault)?;
        Ok(events.first().map(|event| event.version))
    }

    fn reply(
        &self,
        address: &Address,
        request_id: &RequestId,
    ) -> Result<Option<RecordedReply>, StoreFault> {
        let reply = self.store.reply(address, request_id).map_err(fault)?;
        Ok(reply.map(|reply| RecordedReply {
            digest: reply.digest,
            reply: reply.rejection.map_or(Ok(reply.reply), Err),
            sequence: reply.sequence,
            expires_at: reply.expires,
        }))
    }

    fn pending_effects(
        &self,
        after: EffectId,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<PendingEffect>, StoreFault> {
        let effects = self.store.effects(after, count_max, bytes_max).map_err(fault)?.into_iter();
        let effects = effects.map(|effect| {
            let StoredEffect { id, from, trace, effect, subscription } = effect;
            PendingEffect { id, from, trace, effect, subscription }
        });
        Ok(effects.collect())
    }

    fn due_timers(
        &self,
        from: &TimerPosition,
        now: TimestampMs,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<(Vec<DueTimer>, Option<TimerPosition>), StoreFault> {
        let (due, next) = self.store.due_timers(from, now, count_max, bytes_max).map_err(fault)?;
        let due = due.into_iter().map(|timer| DueTimer {
            address: timer.address,
            id: timer.id,
            position: timer.position,
            schedule: timer.schedule,
            command: timer.command.into(),
            body: timer.body.into(),
            trace: timer.trace,
        });
        Ok((due.collect(), next))
    }

    fn timer_schedule(
        &self,
        address: &Address,
        name: &str,
    ) -> Result<Option<TimerSchedule>, StoreFault> {
        Ok(self.store.timer(address, name).map_err(fault)?.and_then(|timer| timer.schedule))
    }

    fn is_deleted_after(&self, address: &Address, effect: EffectId) -> Result<bool, StoreFault> {
        self.store.is_deleted_after(address, effect).map_err(fault)
    }

    fn blocked_queues(&self) -> Result<Vec<EventQueueId>, StoreFault> {
        Ok(self.store.blocked_queues().map_err(fault)?.into_keys().collect())
    }

    fn producers(&self) -> Result<Vec<(ProducerName, ProducerState)>, StoreFault> {
        let stored = self.store.producers(None, usize::MAX).map_err(fault)?;
        Ok(stored.into_iter().map(|producer| (producer.name, producer.state)).collect())
    }

    fn subscription_cursor(
        &self,
        subscription: &SubscriptionId,
    ) -> Result<SubscriptionCursor, StoreFault> {
        self.store.subscription_cursor(subscription).map_err(fault)
    }

    fn feed(
        &self,
        after: FeedPosition,
        entity_type: &EntityType,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<FeedPage, StoreFault> {
        let filter = FeedFilter { types: [entity_type.clone()].into() };
        // A turn of the partition waits for this.
        let limits = FeedLimits { events: count_max, bytes: bytes_max, entries: FEED_ENTRIES_MAX };
        let (page, is_from_log) = match read_feed(&self.log, ShownDrops::All, after, filter, limits)
        {
            FeedRead::Log(page) => (Some(page), true),
            FeedRead::Store(read) => (read(&self.store).map_err(fault)?, false),
        };
        // The position is in this replica's committed log, so it can't be lost.
        let page = page.ok_or_else(|| fault(format!("the feed has no position {after}")))?;
        let events = page.events.into_iter().map(|event| {
            let StoredEvent { sequence, at, name, body, cause, version, .. } = event.event;
            let CausingCommand { request_id, cause } =
                cause.ok_or_else(|| fault("an event has no cause"))?;
            let (from, term) = (event.address, event.position.entry.term);
            let trace = cause.effect_trace(&from, &request_id);
            let recorded = RecordedEvent { from, sequence, at, event: Event { name, body } };
            Ok(FeedEvent { recorded, version, term, trace })
        });
        let events = events.collect::<Result<_, _>>()?;
        let (position, is_last, last_drop) = (page.position, page.is_last, page.last_drop);
        Ok(FeedPage { events, position, is_last, last_drop, is_from_log })
    }
}
