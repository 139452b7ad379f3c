//! The effects that aren't completed.

use std::ops::Bound;

use redb::ReadTransaction;
use stead_model::{
    Address, Effect, EffectId, EntryId, EventQueueId, OutcomeItem, SubscriptionId, Timer,
    TimestampMs, TraceContext,
};

use super::{StoreError, tables, transaction::ApplyTransaction};
use crate::format::{Bytes, DecodeError, Kind, seal, store::EffectRow, unseal};

/// An effect that isn't completed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEffect {
    /// Identifies it within the partition.
    pub id: EffectId,
    /// The entity that requested it.
    pub from: Address,
    /// The trace context of the request that it sends.
    pub trace: TraceContext,
    /// The effect.
    pub effect: Effect,
    /// Set for a message that an event causes through a subscription.
    pub subscription: Option<SubscriptionId>,
}

impl StoredEffect {
    /// The event queue, if the effect sends an event of a subscription.
    #[must_use]
    pub fn queue(&self) -> Option<EventQueueId> {
        Some(EventQueueId::of(self.subscription.as_ref()?, &self.from, &self.effect))
    }

    pub(super) fn row(&self) -> EffectRow<'_> {
        let subscription = self.subscription.as_ref().map(SubscriptionId::as_str);
        EffectRow { subscription, ..row(&self.from, self.trace, &self.effect) }
    }

    pub(super) fn from_row(id: EffectId, row: &EffectRow<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            id,
            from: row.from.try_into()?,
            trace: row.trace.into(),
            effect: Effect { kind: row.kind.to_owned(), body: row.body.0.to_vec() },
            subscription: row.subscription.map(SubscriptionId::from),
        })
    }
}

impl ApplyTransaction<'_> {
    /// Stores the effects of an outcome. `number` is the number of the entry's next effect.
    pub(super) fn add_effects(
        &mut self,
        entry: EntryId,
        at: TimestampMs,
        number: &mut u32,
        outcome: &OutcomeItem,
    ) -> Result<(), StoreError> {
        if outcome.effects.is_empty() {
            return Ok(());
        }
        let trace = outcome.effect_trace();
        for effect in &outcome.effects {
            let id = EffectId { entry, number: *number };
            *number += 1;
            if !Timer::is_changed_by(effect) {
                self.insert_effect(id, &row(&outcome.address, trace, effect))?;
            } else if !outcome.lifecycle.is_deleted() {
                self.change_timer(at, id, &outcome.address, trace, effect)?;
            }
        }
        Ok(())
    }

    pub(super) fn complete_effect(&mut self, id: EffectId) -> Result<(), StoreError> {
        let removed = self.effects.remove(tables::effect_key(id))?.filter(|_| id.is_requeued());
        let requeued = removed.map(|sealed| decode(id, sealed.value())).transpose()?;
        requeued.map_or(Ok(()), |effect| self.complete_requeued(&effect))
    }

    pub(super) fn insert_effect(
        &mut self,
        id: EffectId,
        row: &EffectRow<'_>,
    ) -> Result<(), StoreError> {
        let sealed = encode(id, row);
        self.bytes += sealed.len() as u64 + 20;
        self.effects.insert(tables::effect_key(id), sealed.as_slice())?;
        Ok(())
    }
}

/// The row of an entity's own effect.
pub(super) fn row<'a>(from: &'a Address, trace: TraceContext, effect: &'a Effect) -> EffectRow<'a> {
    EffectRow {
        from: from.into(),
        trace: trace.into(),
        kind: &effect.kind,
        body: Bytes(&effect.body),
        subscription: None,
    }
}

/// Encodes the row of an effect.
pub(super) fn encode(id: EffectId, row: &EffectRow<'_>) -> Vec<u8> {
    seal(Kind::Effect, &tables::effect_key_bytes(tables::effect_key(id)), row)
}

/// The effects after `after`, in order. Returns at most `count_max` and about `bytes_max`, but at least
/// one.
pub(super) fn list(
    read: &ReadTransaction,
    after: EffectId,
    count_max: usize,
    bytes_max: usize,
) -> Result<Vec<StoredEffect>, StoreError> {
    let table = read.open_table(tables::EFFECTS)?;
    let after = (Bound::Excluded(tables::effect_key(after)), Bound::Unbounded);
    let (mut effects, mut bytes) = (Vec::new(), 0);
    for row in table.range::<tables::EffectKey>(after)?.take(count_max) {
        let (key, value) = row?;
        let stored = decode(tables::effect_id(key.value()), value.value())?;
        bytes += stored.effect.body.len();
        effects.push(stored);
        if bytes >= bytes_max {
            break;
        }
    }
    Ok(effects)
}

/// An effect that isn't completed; `None` if it is, or never existed.
pub(super) fn get(
    read: &ReadTransaction,
    id: EffectId,
) -> Result<Option<StoredEffect>, StoreError> {
    let table = read.open_table(tables::EFFECTS)?;
    let row = table.get(tables::effect_key(id))?;
    row.map(|row| decode(id, row.value())).transpose()
}

/// Decodes the row of an effect.
pub(super) fn decode(id: EffectId, sealed: &[u8]) -> Result<StoredEffect, StoreError> {
    let error = |error| StoreError::Decode { table: "effects", key: id.to_string(), error };
    let key = tables::effect_key_bytes(tables::effect_key(id));
    let row: EffectRow<'_> = unseal(Kind::Effect, &key, sealed).map_err(error)?;
    StoredEffect::from_row(id, &row).map_err(error)
}
