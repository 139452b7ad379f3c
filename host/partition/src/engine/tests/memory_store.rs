//! A store in memory, which checks the items that it applies.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

use stead_model::{
    Address, EffectId, EntityType, Event, EventQueueId, FeedPosition, Item, Lifecycle, LogIndex,
    OutcomeItem, ProducerName, ProducerState, RequestId, SequenceNumber, SnapshotItem,
    SubscriptionCursor, SubscriptionId, TimerPosition, TimerSchedule, TimestampMs, TypeVersion,
};

use crate::{
    DueTimer, EntityRecord, FeedEvent, FeedPage, PendingEffect, RecordedReply, StoreFault,
    StoreReader, StoredSnapshot,
};

#[derive(Debug, Clone, Default)]
pub struct StoredEntity {
    pub events: BTreeMap<u64, Event>,
    /// The version that recorded the last event.
    pub last_version: TypeVersion,
    pub last: u64,
    pub deleted_through: u64,
    pub first: u64,
    pub snapshots: BTreeMap<u64, StoredSnapshot>,
    pub replies: BTreeMap<RequestId, RecordedReply>,
}

#[derive(Clone, Default)]
pub struct MemoryStore {
    pub entities: Rc<RefCell<BTreeMap<Address, StoredEntity>>>,
    pub producers: Rc<RefCell<BTreeMap<ProducerName, ProducerState>>>,
    /// The effects that aren't completed. Tests add them.
    pub effects: Rc<RefCell<Vec<PendingEffect>>>,
    /// The timers, by due time. Tests add them.
    pub timers: Rc<RefCell<Vec<DueTimer>>>,
    pub timers_read: Rc<Cell<usize>>,
    /// The partition's feed. Tests add the events.
    pub feed: Rc<RefCell<Vec<(FeedPosition, FeedEvent)>>>,
    /// The committed events that follow. Only readers at or after the entry `log_begins` get them.
    pub unapplied_feed: Rc<RefCell<Vec<(FeedPosition, FeedEvent)>>>,
    pub log_begins: Rc<Cell<Option<LogIndex>>>,
    pub feed_reads: Rc<Cell<usize>>,
    /// A fault to inject: nothing can be read.
    pub is_damaged: Rc<RefCell<bool>>,
    /// A fault to inject: the next recorded reply can't be read.
    pub next_reply_fails: Rc<Cell<bool>>,
}

impl StoredEntity {
    fn apply_outcome(&mut self, outcome: &OutcomeItem) {
        self.first = self.first.max(1);
        assert_eq!(outcome.first_sequence.get(), self.last + 1, "sequence numbers are dense");
        for event in &outcome.events {
            self.last += 1;
            self.last_version = outcome.version;
            self.events.insert(self.last, event.clone());
        }
        let reply = RecordedReply {
            digest: outcome.digest,
            reply: Ok(outcome.reply.clone()),
            sequence: outcome.last_sequence(),
            expires_at: outcome.reply_expires_at,
        };
        self.replies.insert(outcome.request_id.clone(), reply);
        if outcome.lifecycle.is_deleted() {
            self.deleted_through = self.last;
            self.snapshots.clear();
        }
        if outcome.lifecycle == Lifecycle::DeletedPurgingEvents {
            self.events.clear();
            self.first = self.last + 1;
        }
    }

    fn apply_snapshot(&mut self, snapshot: &SnapshotItem) {
        let sequence = snapshot.sequence.get();
        assert!(sequence > self.deleted_through, "the snapshot is of the current incarnation");
        assert!(sequence <= self.last, "the snapshot covers stored events");
        let stored = StoredSnapshot {
            sequence: snapshot.sequence,
            version: snapshot.version,
            state: snapshot.state.clone(),
        };
        self.snapshots.insert(sequence, stored);
        while self.snapshots.len() > 2 {
            self.snapshots.pop_first();
        }
        if let Some(through) = snapshot.drop_events_through {
            self.events.retain(|sequence, _| *sequence > through.get());
            self.first = self.first.max(through.get() + 1);
        }
    }
}

impl MemoryStore {
    pub fn apply(&self, items: &[Item]) {
        let mut entities = self.entities.borrow_mut();
        for item in items {
            match item {
                Item::Outcome(outcome) => {
                    entities.entry(outcome.address.clone()).or_default().apply_outcome(outcome);
                }
                Item::Snapshot(snapshot) => {
                    entities.entry(snapshot.address.clone()).or_default().apply_snapshot(snapshot);
                }
                Item::Rejection(item) => {
                    let entity = entities.entry(item.address.clone()).or_default();
                    entity.first = entity.first.max(1);
                    let reply = RecordedReply {
                        digest: item.digest,
                        reply: Err(item.rejection.clone()),
                        sequence: SequenceNumber(entity.last),
                        expires_at: item.expires_at,
                    };
                    let id = RequestId::parse(&item.key);
                    entity.replies.insert(id.unwrap_or(RequestId::Caller(item.key.clone())), reply);
                }
                Item::Producer(name, Some(state)) => {
                    self.producers.borrow_mut().insert(name.clone(), *state);
                }
                Item::Producer(name, None) => drop(self.producers.borrow_mut().remove(name)),
                Item::Membership(_)
                | Item::DeletionMark
                | Item::DropMark
                | Item::TimerDue { .. }
                | Item::CompletedStream(..)
                | Item::CancelledTimer(..)
                | Item::SubscribedEvents { .. }
                | Item::DeferredResult { .. }
                | Item::DeadLetter { .. }
                | Item::ResolvedDeadLetter { .. } => {}
                Item::CompletedEffects(effects) => {
                    self.effects.borrow_mut().retain(|effect| !effects.contains(&effect.id));
                }
            }
        }
    }

    pub fn get(&self, address: &Address) -> StoredEntity {
        self.entities.borrow().get(address).cloned().unwrap_or_default()
    }

    fn check_damage(&self) -> Result<(), StoreFault> {
        if *self.is_damaged.borrow() {
            return Err(StoreFault("damaged: 0007.redb".into()));
        }
        Ok(())
    }
}

impl StoreReader for MemoryStore {
    fn producers(&self) -> Result<Vec<(ProducerName, ProducerState)>, StoreFault> {
        self.check_damage()?;
        Ok(self.producers.borrow().clone().into_iter().collect())
    }

    fn entity(&self, address: &Address) -> Result<Option<EntityRecord>, StoreFault> {
        self.check_damage()?;
        Ok(self.entities.borrow().get(address).map(|stored| EntityRecord {
            last_sequence: SequenceNumber(stored.last),
            deleted_through: SequenceNumber(stored.deleted_through),
            first_stored: SequenceNumber(stored.first),
        }))
    }

    fn snapshot(
        &self,
        address: &Address,
        at_most: SequenceNumber,
    ) -> Result<Option<StoredSnapshot>, StoreFault> {
        self.check_damage()?;
        let entities = self.entities.borrow();
        let Some(stored) = entities.get(address) else { return Ok(None) };
        let newest = stored.snapshots.range(..=at_most.get()).next_back();
        Ok(newest.map(|(_, snapshot)| snapshot.clone()))
    }

    fn events(
        &self,
        address: &Address,
        from: SequenceNumber,
        to: SequenceNumber,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<Event>, StoreFault> {
        self.check_damage()?;
        let entities = self.entities.borrow();
        let Some(stored) = entities.get(address) else { return Ok(vec![]) };
        if from <= to && !stored.events.contains_key(&from.get()) {
            return Err(StoreFault(format!("event {from} is missing")));
        }
        let mut bytes = 0;
        let range = stored.events.range(from.get()..=to.get()).take(count_max);
        let fitting = range.take_while(|(sequence, event)| {
            bytes += event.size();
            **sequence == from.get() || bytes <= bytes_max
        });
        Ok(fitting.map(|(_, event)| event.clone()).collect())
    }

    fn event_version(
        &self,
        address: &Address,
        _: SequenceNumber,
    ) -> Result<Option<TypeVersion>, StoreFault> {
        self.check_damage()?;
        Ok(self.entities.borrow().get(address).map(|stored| stored.last_version))
    }

    fn reply(
        &self,
        address: &Address,
        request_id: &RequestId,
    ) -> Result<Option<RecordedReply>, StoreFault> {
        self.check_damage()?;
        if self.next_reply_fails.take() {
            return Err(StoreFault("a reply can't be read".into()));
        }
        if let RequestId::Timer(id) = request_id {
            let timers = self.timers.borrow();
            let is_pending = timers.iter().any(|one| one.address == *address && one.id == **id);
            return Ok((!is_pending).then(|| RecordedReply {
                digest: stead_model::RequestDigest::of("", b""),
                reply: Ok(Vec::new()),
                sequence: SequenceNumber::default(),
                expires_at: TimestampMs(u64::MAX),
            }));
        }
        let entities = self.entities.borrow();
        let reply = entities.get(address).and_then(|stored| stored.replies.get(request_id));
        Ok(reply.cloned())
    }

    fn timer_schedule(
        &self,
        address: &Address,
        name: &str,
    ) -> Result<Option<TimerSchedule>, StoreFault> {
        let timers = self.timers.borrow();
        let timer = timers.iter().find(|one| one.address == *address && &*one.id.name == name);
        Ok(timer.and_then(|timer| timer.schedule.clone()))
    }

    /// The journal and the simulation of clusters test late responses, because this store has no log indexes.
    fn is_deleted_after(&self, _: &Address, _: EffectId) -> Result<bool, StoreFault> {
        Ok(false)
    }

    fn pending_effects(
        &self,
        after: EffectId,
        count_max: usize,
        _bytes_max: usize,
    ) -> Result<Vec<PendingEffect>, StoreFault> {
        self.check_damage()?;
        let effects = self.effects.borrow();
        Ok(effects.iter().filter(|effect| effect.id > after).take(count_max).cloned().collect())
    }

    fn due_timers(
        &self,
        from: &TimerPosition,
        now: TimestampMs,
        count_max: usize,
        _bytes_max: usize,
    ) -> Result<(Vec<DueTimer>, Option<TimerPosition>), StoreFault> {
        self.check_damage()?;
        let timers = self.timers.borrow();
        let timers = &timers[timers.partition_point(|timer| timer.position < *from)..];
        let count = timers.iter().take(count_max).take_while(|timer| timer.id.due <= now).count();
        self.timers_read.set(self.timers_read.get() + count);
        let (due, later) = timers.split_at(count);
        Ok((due.to_vec(), later.first().map(|timer| timer.position.clone())))
    }

    fn blocked_queues(&self) -> Result<Vec<EventQueueId>, StoreFault> {
        Ok(Vec::new())
    }

    fn subscription_cursor(&self, _: &SubscriptionId) -> Result<SubscriptionCursor, StoreFault> {
        Ok(SubscriptionCursor::default())
    }

    fn feed(
        &self,
        after: FeedPosition,
        _: &EntityType,
        count_max: usize,
        _: usize,
    ) -> Result<FeedPage, StoreFault> {
        self.feed_reads.set(self.feed_reads.get() + 1);
        let (feed, unapplied) = (self.feed.borrow(), self.unapplied_feed.borrow());
        let is_from_log = self.log_begins.get().is_some_and(|first| after.entry.index >= first);
        let unapplied = unapplied.iter().filter(|_| is_from_log);
        let mut left = feed.iter().chain(unapplied).filter(|(position, _)| *position > after);
        let read: Vec<_> = left.by_ref().take(count_max).cloned().collect();
        let position = read.last().map_or(after, |(position, _)| *position);
        let events = read.into_iter().map(|(_, event)| event).collect();
        Ok(FeedPage {
            events,
            position,
            is_last: left.next().is_none(),
            last_drop: Default::default(),
            is_from_log,
        })
    }
}
