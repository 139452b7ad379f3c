//! The effects that aren't completed.

use std::ops::Bound;

use redb::ReadTransaction;
use stead_model::{
    Address, Effect, EffectId, EntryId, OutcomeItem, SubscriptionId, Timer, TimestampMs,
    TraceContext,
};

use super::{StoreError, apply::ApplyTransaction, tables};
use crate::format::{Bytes, Kind, seal, store::EffectRow, unseal};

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
                self.insert_effect(id, &outcome.address, trace, effect, None)?;
            } else if !outcome.lifecycle.is_deleted() {
                self.change_timer(at, id, &outcome.address, trace, effect)?;
            }
        }
        Ok(())
    }

    pub(super) fn insert_effect(
        &mut self,
        id: EffectId,
        from: &Address,
        trace: TraceContext,
        effect: &Effect,
        subscription: Option<&SubscriptionId>,
    ) -> Result<(), StoreError> {
        let sealed = encode(id, from, trace, effect, subscription);
        self.bytes += sealed.len() as u64 + 20;
        self.effects.insert(tables::effect_key(id), sealed.as_slice())?;
        Ok(())
    }
}

/// Encodes the row of an effect.
pub(super) fn encode(
    id: EffectId,
    from: &Address,
    trace: TraceContext,
    effect: &Effect,
    subscription: Option<&SubscriptionId>,
) -> Vec<u8> {
    let row = EffectRow {
        from: from.into(),
        trace: trace.into(),
        kind: &effect.kind,
        body: Bytes(&effect.body),
        subscription: subscription.map(SubscriptionId::as_str),
    };
    seal(Kind::Effect, &tables::effect_key_bytes(tables::effect_key(id)), &row)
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
    Ok(StoredEffect {
        id,
        from: row.from.try_into().map_err(error)?,
        trace: row.trace.into(),
        effect: Effect { kind: row.kind.to_owned(), body: row.body.0.to_vec() },
        subscription: row.subscription.map(SubscriptionId::from),
    })
}
