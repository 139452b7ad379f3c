//! Applies entries to a store. Deterministic: the result depends only on the entries and the rows,
//! so that replicas stay equal.

use redb::ReadableTable;
use stead_model::{
    EffectId, Entry, Item, Lifecycle, LogIndex, OutcomeItem, RequestId, SnapshotItem, TimestampMs,
};

use super::{
    AppliedMembership, StoreError,
    drops::DroppedEvent,
    outcomes::{self, CHECKS_PER_DELETION},
    tables,
    transaction::{ApplyTransaction, CachedEntity},
};
use crate::format::{
    Bytes, Kind, seal,
    store::{EventRow, PurgeRow, SnapshotRow},
    unseal,
};

/// How many snapshots of an entity are retained.
const SNAPSHOTS_RETAINED: usize = 2;
/// How many old outcomes are checked for each item of an entry, at most.
const CHECKS_PER_ITEM: u64 = 4;
/// How many dropped events are deleted for each item of an entry, at most.
const PURGED_EVENTS_PER_ITEM: u64 = 64;

impl ApplyTransaction<'_> {
    pub(super) fn apply(&mut self, entry: &Entry) -> Result<(), StoreError> {
        let index = entry.index;
        if index.get() <= self.state.index {
            return Ok(());
        }
        if index.get() != self.state.index + 1 || entry.term.get() < self.state.term {
            let reason = format!("the store is at entry {}", self.state.index);
            return Err(StoreError::InconsistentEntry { index, reason });
        }
        let entry_id = entry.id();
        let (mut effects, mut requeued, mut outcomes) = (0, EffectId::FIRST_REQUEUED, Vec::new());
        let mut drops = Vec::new();
        for (position, item) in entry.items.iter().enumerate() {
            match item {
                Item::Outcome(outcome) => {
                    let mut entity = self.apply_outcome(index, entry.appended_at, outcome)?;
                    outcomes.push(outcomes::row(entity.row.ordinal, effects, outcome));
                    self.add_effects(entry_id, entry.appended_at, &mut effects, outcome)?;
                    if Item::is_marked(&entry.items, position) {
                        self.record_deletion(&mut entity, index, effects, outcome)?;
                    }
                    // After the deletion, so that a purge doesn't forget its own reply.
                    self.record_reply(entry.appended_at, &entity, outcome)?;
                }
                // Applied with the item before.
                Item::DeletionMark | Item::DropMark => {}
                Item::Rejection(item) => self.record_rejection(item)?,
                Item::Producer(name, state) => {
                    self.set_producer(name, *state, entry.appended_at)?
                }
                Item::TimerDue { address, name, due } => self.set_timer_due(address, name, *due)?,
                Item::Snapshot(snapshot) => {
                    let dropped = self.apply_snapshot(entry.appended_at, snapshot)?;
                    let is_marked = matches!(entry.items.get(position + 1), Some(Item::DropMark));
                    drops.extend(dropped.filter(|_| is_marked));
                }
                Item::Membership(members) => {
                    self.membership =
                        Some(AppliedMembership { entry_id, members: members.clone() });
                }
                Item::CompletedEffects(effects) => {
                    for effect in effects {
                        self.complete_effect(*effect)?;
                    }
                }
                Item::DeadLetter { id, reason, response } => {
                    self.add_dead_letter(*id, reason, response.as_ref(), entry.appended_at)?;
                }
                Item::ResolvedDeadLetter { id, is_retried } => {
                    let new_id = EffectId { entry: entry_id, number: requeued };
                    self.resolve_dead_letter(*id, *is_retried, new_id)?;
                    requeued += 1;
                }
                Item::CompletedStream(stream, before) => self.complete_stream(*stream, *before)?,
                Item::DeferredResult { address, request_id, result, expires_at } => {
                    if let Some(entity) = self.load_entity(address)? {
                        self.record_deferred_result(
                            entity.row.ordinal,
                            request_id,
                            result,
                            *expires_at,
                        )?;
                    }
                }
                Item::CancelledTimer(address, name) => {
                    if let Some(entity) = self.load_entity(address)? {
                        self.remove_timer(entity.row.ordinal, name)?;
                    }
                }
                Item::SubscribedEvents { subscription, cursor, messages } => {
                    self.add_subscribed_events(
                        entry_id,
                        &mut effects,
                        subscription,
                        *cursor,
                        messages,
                    )?;
                }
            }
        }
        assert!(effects <= EffectId::FIRST_REQUEUED, "new and requeued effects have distinct ids");
        self.change_queues(entry_id, requeued)?;
        self.record_outcomes(entry, outcomes)?;
        self.record_drops(entry_id, &drops)?;
        self.delete_expired_replies(entry.appended_at, entry.items.len())?;
        self.purge(entry.items.len() as u64 * PURGED_EVENTS_PER_ITEM)?;
        self.delete_old_outcomes(entry.appended_at, entry.items.len() as u64 * CHECKS_PER_ITEM)?;
        self.state.index = index.get();
        self.state.term = entry.term.get();
        Ok(())
    }

    fn apply_outcome(
        &mut self,
        index: LogIndex,
        at: TimestampMs,
        outcome: &OutcomeItem,
    ) -> Result<CachedEntity, StoreError> {
        let address = &outcome.address;
        let known = self.load_entity(address)?;
        let mut entity = known.unwrap_or_else(|| self.new_entity());
        if outcome.first_sequence.get() != entity.last + 1 {
            let reason = format!(
                "the next event of {address} is {}, not {}",
                entity.last + 1,
                outcome.first_sequence
            );
            return Err(StoreError::InconsistentEntry { index, reason });
        }
        let ordinal = entity.row.ordinal;
        for event in &outcome.events {
            entity.last += 1;
            let row = EventRow {
                entry: index.get(),
                at: at.get(),
                version: outcome.version.get(),
                name: &event.name,
                body: Bytes(&event.body),
            };
            let sealed = seal(Kind::Event, &tables::number_pair_key(ordinal, entity.last), &row);
            self.bytes += sealed.len() as u64 + 16;
            self.events.insert((ordinal, entity.last), sealed.as_slice())?;
        }
        if let RequestId::Timer(timer) = &outcome.request_id {
            self.finish_timer(ordinal, timer, at)?;
        }
        if outcome.lifecycle.is_deleted() {
            self.end_incarnation(&mut entity, outcome.lifecycle)?;
        }
        let has_acted = !outcome.events.is_empty() || !outcome.effects.is_empty();
        let appears = has_acted && std::mem::take(&mut entity.row.deletions.0.is_absent);
        if known.is_none() || appears || outcome.lifecycle.is_deleted() {
            self.put_entity(address, entity)?;
        } else {
            self.cached_entities.insert(address.clone(), entity);
        }
        Ok(entity)
    }

    fn end_incarnation(
        &mut self,
        entity: &mut CachedEntity,
        lifecycle: Lifecycle,
    ) -> Result<(), StoreError> {
        let ordinal = entity.row.ordinal;
        self.remove_timers_of(ordinal)?;
        entity.row.deleted_through = entity.last;
        for sequence in self.snapshots_of(ordinal)? {
            self.snapshots.remove((ordinal, sequence))?;
        }
        if lifecycle == Lifecycle::DeletedPurgingEvents {
            self.drop_events(entity, entity.last)?;
        }
        Ok(())
    }

    fn snapshots_of(&self, ordinal: u64) -> Result<Vec<u64>, StoreError> {
        let range = self.snapshots.range((ordinal, 0)..=(ordinal, u64::MAX))?;
        let sequences = range.map(|row| Ok(row?.0.value().1));
        sequences.collect::<Result<_, redb::StorageError>>().map_err(StoreError::from)
    }

    fn apply_snapshot<'a>(
        &mut self,
        at: TimestampMs,
        snapshot: &'a SnapshotItem,
    ) -> Result<Option<DroppedEvent<'a>>, StoreError> {
        let Some(mut entity) = self.load_entity(&snapshot.address)? else { return Ok(None) };
        let sequence = snapshot.sequence.get();
        // The snapshot is of an earlier incarnation, or newer than the entity's last event.
        if sequence <= entity.row.deleted_through || sequence > entity.last {
            return Ok(None);
        }
        let ordinal = entity.row.ordinal;
        let row = SnapshotRow {
            at: at.get(),
            version: snapshot.version.get(),
            state: Bytes(&snapshot.state),
        };
        let sealed = seal(Kind::Snapshot, &tables::number_pair_key(ordinal, sequence), &row);
        self.bytes += sealed.len() as u64 + 16;
        self.snapshots.insert((ordinal, sequence), sealed.as_slice())?;
        let retained = self.snapshots_of(ordinal)?;
        for old in retained.iter().rev().skip(SNAPSHOTS_RETAINED) {
            self.snapshots.remove((ordinal, *old))?;
        }
        if let Some(through) = snapshot.drop_events_through {
            // Only events that the snapshot includes.
            let through = through.get().min(sequence);
            if through >= entity.row.first_stored {
                self.drop_events(&mut entity, through)?;
                self.put_entity(&snapshot.address, entity)?;
                let entity_type = &snapshot.address.entity_type;
                return Ok(Some(DroppedEvent { entity_type, ordinal, sequence: through }));
            }
        }
        Ok(None)
    }

    /// Hides events at once. They are deleted gradually, by [`Self::purge`].
    fn drop_events(&mut self, entity: &mut CachedEntity, through: u64) -> Result<(), StoreError> {
        let from = entity.row.first_stored;
        if from > through {
            return Ok(());
        }
        entity.row.first_stored = through + 1;
        let row = PurgeRow { ordinal: entity.row.ordinal, from, through };
        let number = self.state.next_purge;
        self.state.next_purge += 1;
        let sealed = seal(Kind::Purge, &number.to_be_bytes(), &row);
        self.purges.insert(number, sealed.as_slice())?;
        Ok(())
    }

    fn purge(&mut self, mut left: u64) -> Result<(), StoreError> {
        while left > 0 {
            let first = match self.purges.first()? {
                Some((number, row)) => (number.value(), row.value().to_vec()),
                None => return Ok(()),
            };
            let (number, sealed) = first;
            let mut row: PurgeRow = unseal(Kind::Purge, &number.to_be_bytes(), &sealed)
                .map_err(StoreError::decode("purges", number))?;
            while left > 0 && row.from <= row.through {
                self.events.remove((row.ordinal, row.from))?;
                self.state.due_checks += CHECKS_PER_DELETION;
                row.from += 1;
                left -= 1;
            }
            if row.from > row.through {
                self.purges.remove(number)?;
            } else {
                let sealed = seal(Kind::Purge, &number.to_be_bytes(), &row);
                self.purges.insert(number, sealed.as_slice())?;
            }
        }
        Ok(())
    }
}
