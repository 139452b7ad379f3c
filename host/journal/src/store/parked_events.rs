//! Parked events: the events of a subscription that wait behind a dead letter.
//!
//! A dead letter *blocks* its event queue. The queue's pending and future events are then parked, so that they
//! neither overtake the dead letter nor fill the outbox. When an operator has resolved the dead letter, the parked
//! events become effects again, one batch after the other. The last batch unblocks the queue.

use std::collections::BTreeMap;

use redb::{ReadTransaction, ReadableTable, ReadableTableMetadata};
use stead_model::{EffectId, EntryId, EventQueueId};

use super::{
    StoreError,
    effects::{self, StoredEffect},
    tables,
    transaction::{ApplyTransaction, QueueChanges},
};
use crate::format::{
    Kind, seal,
    store::{BlockedQueueRow, EffectRow},
    unseal,
};

/// The most events in a requeued batch, and about the most bytes.
const BATCH_EVENTS_MAX: u64 = 128;
const BATCH_BYTES_MAX: usize = 32 << 10;
/// Above this number of pending effects, a batch has only one event.
const SINGLE_EVENT_THRESHOLD: u64 = 1_024;
/// The number of a queue's first parked event. Events are added at both ends.
const FIRST_NUMBER: u64 = 1 << 62;

impl ApplyTransaction<'_> {
    /// Parks an event if its queue is blocked. Returns whether it was parked.
    pub(super) fn park_if_blocked(&mut self, event: &StoredEffect) -> Result<bool, StoreError> {
        if self.blocked_queues.is_empty()? {
            return Ok(false);
        }
        let Some(queue) = event.queue() else { return Ok(false) };
        let Some(mut row) = queue_row(&self.blocked_queues, &queue)? else { return Ok(false) };
        self.put_parked(&queue, row.end, event)?;
        row.end += 1;
        self.put_queue(&queue, &row)?;
        Ok(true)
    }

    /// Continues a queue whose dead letter was resolved. A retried event is sent first.
    pub(super) fn continue_queue(
        &mut self,
        queue: EventQueueId,
        retried: Option<&StoredEffect>,
    ) -> Result<(), StoreError> {
        self.park_at_front(&queue, retried)?;
        self.queue_changes.to_requeue.push(queue);
        Ok(())
    }

    /// Requests the next batch of a queue if a completed effect was the last of its batch.
    pub(super) fn complete_requeued(&mut self, completed: &StoredEffect) -> Result<(), StoreError> {
        let Some(queue) = completed.queue() else { return Ok(()) };
        let row = queue_row(&self.blocked_queues, &queue)?;
        if row.is_some_and(|row| row.last_requeued == Some(tables::effect_key(completed.id))) {
            self.queue_changes.to_requeue.push(queue);
        }
        Ok(())
    }

    /// Carries out the changes that an entry's items have requested. This comes last: otherwise a new event of the same
    /// entry could overtake requeued events. `number` is the number of the next requeued effect.
    pub(super) fn change_queues(
        &mut self,
        entry: EntryId,
        mut number: u32,
    ) -> Result<(), StoreError> {
        let QueueChanges { to_block, to_requeue } = std::mem::take(&mut self.queue_changes);
        self.block_queues(&to_block)?;
        to_requeue.iter().try_for_each(|queue| self.requeue_batch(queue, entry, &mut number))
    }

    /// Parks the pending events behind new dead letters.
    fn block_queues(
        &mut self,
        letters: &BTreeMap<EventQueueId, EffectId>,
    ) -> Result<(), StoreError> {
        let Some(oldest) = letters.values().min() else { return Ok(()) };
        let mut pending = Vec::new();
        for row in self.effects.range(tables::effect_key(*oldest)..)? {
            let (key, sealed) = row?;
            let event = effects::decode(tables::effect_id(key.value()), sealed.value())?;
            let queue = event.queue().filter(|queue| letters.contains_key(queue));
            pending.extend(queue.map(|queue| (queue, event)));
        }
        // Pending events are older than parked events.
        for (queue, event) in pending.iter().rev() {
            self.effects.remove(tables::effect_key(event.id))?;
            self.park_at_front(queue, Some(event))?;
        }
        letters.keys().try_for_each(|queue| self.park_at_front(queue, None))
    }

    /// Blocks a queue, and parks an event before all others if one is given.
    fn park_at_front(
        &mut self,
        queue: &EventQueueId,
        event: Option<&StoredEffect>,
    ) -> Result<(), StoreError> {
        let row = queue_row(&self.blocked_queues, queue)?;
        let (mut first, end) = row.map_or((FIRST_NUMBER, FIRST_NUMBER), |row| (row.first, row.end));
        if let Some(event) = event {
            first -= 1;
            self.put_parked(queue, first, event)?;
        }
        self.put_queue(queue, &BlockedQueueRow { first, end, last_requeued: None })
    }

    fn requeue_batch(
        &mut self,
        queue: &EventQueueId,
        entry: EntryId,
        number: &mut u32,
    ) -> Result<(), StoreError> {
        let Some(mut row) = queue_row(&self.blocked_queues, queue)? else { return Ok(()) };
        let count_max =
            if self.effects.len()? > SINGLE_EVENT_THRESHOLD { 1 } else { BATCH_EVENTS_MAX };
        let (end, mut bytes) = (row.end.min(row.first + count_max), 0);
        while row.first < end && bytes < BATCH_BYTES_MAX {
            let event = self.take_parked(queue, row.first, EffectId { entry, number: *number })?;
            self.insert_effect(event.id, &event.row())?;
            bytes += event.effect.body.len();
            row.last_requeued = Some(tables::effect_key(event.id));
            row.first += 1;
            *number += 1;
        }
        if row.first < row.end {
            return self.put_queue(queue, &row);
        }
        self.blocked_queues.remove(queue.as_str().as_bytes())?;
        Ok(())
    }

    /// Removes a parked event, and returns it as an effect with this id.
    fn take_parked(
        &mut self,
        queue: &EventQueueId,
        number: u64,
        id: EffectId,
    ) -> Result<StoredEffect, StoreError> {
        let (key, name) = (event_key(queue, number), || format!("{queue:?} {number}"));
        let sealed = self.parked_events.remove(key.as_slice())?.ok_or_else(|| {
            StoreError::Corrupted { location: name(), reason: "a parked event is missing".into() }
        })?;
        unseal::<EffectRow<'_>>(Kind::ParkedEvent, &key, sealed.value())
            .and_then(|row| StoredEffect::from_row(id, &row))
            .map_err(|error| StoreError::Decode { table: "parked-events", key: name(), error })
    }

    fn put_parked(
        &mut self,
        queue: &EventQueueId,
        number: u64,
        event: &StoredEffect,
    ) -> Result<(), StoreError> {
        let key = event_key(queue, number);
        let sealed = seal(Kind::ParkedEvent, &key, &event.row());
        self.bytes += (key.len() + sealed.len()) as u64;
        self.parked_events.insert(key.as_slice(), sealed.as_slice())?;
        Ok(())
    }

    fn put_queue(&mut self, queue: &EventQueueId, row: &BlockedQueueRow) -> Result<(), StoreError> {
        let key = queue.as_str().as_bytes();
        self.blocked_queues.insert(key, seal(Kind::BlockedQueue, key, row).as_slice())?;
        Ok(())
    }
}

/// The blocked queues, each with the number of its parked events.
pub(super) fn blocked_queues(
    read: &ReadTransaction,
) -> Result<BTreeMap<EventQueueId, u64>, StoreError> {
    let table = read.open_table(tables::BLOCKED_QUEUES)?;
    let queues = table.iter()?.map(|row| {
        let (key, sealed) = row?;
        let queue = EventQueueId::from(&*String::from_utf8_lossy(key.value()));
        let row = decode_queue(&queue, sealed.value())?;
        Ok((queue, row.end - row.first))
    });
    queues.collect()
}

fn queue_row(
    table: &impl ReadableTable<&'static [u8], &'static [u8]>,
    queue: &EventQueueId,
) -> Result<Option<BlockedQueueRow>, StoreError> {
    let sealed = table.get(queue.as_str().as_bytes())?;
    sealed.map(|sealed| decode_queue(queue, sealed.value())).transpose()
}

fn decode_queue(queue: &EventQueueId, sealed: &[u8]) -> Result<BlockedQueueRow, StoreError> {
    unseal(Kind::BlockedQueue, queue.as_str().as_bytes(), sealed)
        .map_err(StoreError::decode("blocked-queues", format_args!("{queue:?}")))
}

fn event_key(queue: &EventQueueId, number: u64) -> Vec<u8> {
    [queue.as_str().as_bytes(), &[0], &number.to_be_bytes()].concat()
}
