//! Marked deletions: what an entity did before its deletion doesn't reach its successor.

use stead_model::{EffectId, Lifecycle, LogIndex, OutcomeItem};

use super::{
    StoreError,
    transaction::{ApplyTransaction, CachedEntity},
};
use crate::format::store::EntityRow;

impl ApplyTransaction<'_> {
    /// Records a marked deletion. `effects` is the number of the entry's next effect.
    pub(super) fn record_deletion(
        &mut self,
        entity: &mut CachedEntity,
        index: LogIndex,
        effects: u32,
        outcome: &OutcomeItem,
    ) -> Result<(), StoreError> {
        let deletions = &mut entity.row.deletions.0;
        (deletions.index, deletions.effects) = (index.get(), effects);
        deletions.is_absent = true;
        deletions.purges += u64::from(outcome.lifecycle == Lifecycle::DeletedPurgingEvents);
        self.put_entity(&outcome.address, *entity)
    }
}

/// Whether an entity was deleted after it had requested an effect.
pub(super) fn is_deleted_after(entity: &EntityRow, effect: EffectId) -> bool {
    let deletions = entity.deletions.0;
    // A requeued effect comes from a dead letter of an earlier entry.
    let number = if effect.is_requeued() { None } else { Some(effect.number) };
    (effect.entry.index.get(), number) < (deletions.index, Some(deletions.effects))
}
