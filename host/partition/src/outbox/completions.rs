//! Records in the log that effects are completed or have become dead letters, so that the next leader skips them.

use stead_model::{Address, Effect, EffectId, Item, LogIndex, TimestampMs};

use super::{OrderingKey, Outbox, StreamId};
use crate::PlantedBug;

/// How long the completion of an effect may wait for a log entry that has other items.
const RECORD_DELAY_MS: u64 = 500;
/// The number of completed effects for which a log entry is written at once.
const UNRECORDED_MAX: usize = 1_024;
/// The size at which a log entry gets no more dead letters and results, in bytes. The last one may exceed it.
const COMPLETION_BYTES_MAX: usize = 1 << 20;

/// An effect that was completed, or became a dead letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompletedEffect {
    pub id: EffectId,
    pub dead_letter: Option<DeadLetter>,
    /// The result of a deferred command.
    pub deferred: Option<DeferredResult>,
    stream: StreamId,
    /// Whether the store may requeue further parked events when it applies the completion.
    ends_requeued_batch: bool,
}

/// The result of a client's deferred command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeferredResult {
    pub address: Address,
    /// The id under which the command was accepted.
    pub request_id: Box<str>,
    pub result: Vec<u8>,
}

/// Why a request became a dead letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetter {
    /// The last error.
    pub reason: Box<str>,
    /// The response, if the receiver has handled the message.
    pub response: Option<Effect>,
    pub(super) key: OrderingKey,
}

impl Outbox {
    pub(super) fn complete(
        &mut self,
        id: EffectId,
        dead_letter: Option<DeadLetter>,
        deferred: Option<DeferredResult>,
        now: TimestampMs,
    ) {
        let Some(pending) = self.remove(id) else { return };
        // The next leader would send the message again if its dead letter was not committed. So the
        // messages behind it wait for that.
        if dead_letter.is_none() {
            self.start_next(&pending.key, now);
        }
        // The events of a batch have consecutive numbers.
        let ends_requeued_batch = id.is_requeued() && pending.key.subscription.is_some() && {
            let next = self.requests.get(&EffectId { number: id.number + 1, ..id });
            next.is_none_or(|next| next.key != pending.key)
        };
        if dead_letter.is_some() || ends_requeued_batch {
            // The messages behind it wait for the log entry, so it must not be delayed.
            self.unrecorded_since = TimestampMs::default();
        } else if self.unrecorded.is_empty() {
            self.unrecorded_since = now;
        }
        self.unrecorded.push(CompletedEffect {
            id,
            dead_letter,
            deferred,
            stream: pending.stream,
            ends_requeued_batch,
        });
    }

    /// Forgets the events that the store parks when it applies the entry with a dead letter.
    fn forget_parked(&mut self, key: &OrderingKey, index: LogIndex) {
        self.backlog.queue_blocked(index);
        let Some(queue) = self.ordered.get_mut(key) else { return };
        let is_parked = |id: &EffectId| id.entry.index <= index && self.requests.contains_key(id);
        let (parked, others) = queue.drain(..).partition(is_parked);
        *queue = others;
        for id in parked {
            let Some(pending) = self.remove(id) else { continue };
            self.uncompleted.entry(pending.stream).or_default().remove(&id);
        }
    }

    /// Whether a log entry should be written for the completed effects, even without other items.
    pub fn must_record(&self, now: TimestampMs) -> bool {
        let age_ms = now.get().abs_diff(self.unrecorded_since.get());
        self.unrecorded.len() >= UNRECORDED_MAX
            || !self.unrecorded.is_empty() && age_ms >= RECORD_DELAY_MS
    }

    /// Takes the completed effects, to append them to the log.
    pub fn take_unrecorded(&mut self) -> Vec<CompletedEffect> {
        let mut bytes = 0;
        let fits = |effect: &&CompletedEffect| {
            let letter = effect.dead_letter.as_ref();
            let response = letter.and_then(|letter| letter.response.as_ref());
            let has_room = bytes < COMPLETION_BYTES_MAX;
            bytes += response.map_or(0, |response| response.body.len());
            bytes += effect.deferred.as_ref().map_or(0, |deferred| deferred.result.len());
            has_room
        };
        let count = self.unrecorded.iter().take_while(fits).count();
        self.unrecorded.drain(..count).collect()
    }

    /// Completed effects are committed in this log entry.
    pub fn recorded(&mut self, effects: &[CompletedEffect], index: LogIndex) {
        for effect in effects {
            if let Some(uncompleted) = self.uncompleted.get_mut(&effect.stream) {
                uncompleted.remove(&effect.id);
            }
            if effect.ends_requeued_batch {
                self.backlog.read_later(index);
            }
            if let Some(DeadLetter { key, .. }) = &effect.dead_letter {
                if key.subscription.is_some()
                    && self.planted_bug != Some(PlantedBug::ParkedEventsSent)
                {
                    self.forget_parked(key, index);
                }
                self.start_next(key, self.now);
            }
        }
    }

    /// The log entry with completed effects was not written.
    pub fn not_recorded(&mut self, effects: Vec<CompletedEffect>) {
        self.unrecorded.extend(effects);
    }
}

/// The items that record completed effects and dead letters. The results of deferred commands are kept until
/// `expires_at`.
pub fn completion_items(effects: &[CompletedEffect], expires_at: TimestampMs) -> Vec<Item> {
    let dead_letters = effects.iter().filter_map(|effect| {
        let DeadLetter { reason, response, .. } = effect.dead_letter.clone()?;
        Some(Item::DeadLetter { id: effect.id, reason, response })
    });
    let deferred = effects.iter().filter_map(|effect| {
        let DeferredResult { address, request_id, result } = effect.deferred.clone()?;
        Some(Item::DeferredResult { address, request_id, result, expires_at })
    });
    let mut items: Vec<_> = deferred.chain(dead_letters).collect();
    let completed = effects.iter().filter(|effect| effect.dead_letter.is_none());
    let completed: Vec<_> = completed.map(|effect| effect.id).collect();
    if !completed.is_empty() {
        items.push(Item::CompletedEffects(completed));
    }
    items
}
