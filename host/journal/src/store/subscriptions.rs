//! The cursors of subscriptions in the partition's feed.

use redb::ReadTransaction;
use stead_model::{EffectId, EntryId, EventMessage, SubscriptionCursor, SubscriptionId};

use super::{StoreError, effects::StoredEffect, tables, transaction::ApplyTransaction};
use crate::format::{Kind, ids::CursorRecord, seal, unseal};

impl ApplyTransaction<'_> {
    /// Stores a subscription's cursor, and its messages as effects. `number` is the number of the entry's next
    /// effect.
    pub(super) fn add_subscribed_events(
        &mut self,
        entry: EntryId,
        number: &mut u32,
        subscription: &SubscriptionId,
        cursor: SubscriptionCursor,
        messages: &[EventMessage],
    ) -> Result<(), StoreError> {
        let key = subscription.as_str();
        let sealed = seal(Kind::Subscription, key.as_bytes(), &CursorRecord::from(cursor));
        self.subscriptions.insert(key, sealed.as_slice())?;
        for EventMessage { from, trace, effect } in messages.iter().cloned() {
            let id = EffectId { entry, number: *number };
            *number += 1;
            let event =
                StoredEffect { id, from, trace, effect, subscription: Some(subscription.clone()) };
            if !self.park_if_blocked(&event)? {
                self.insert_effect(id, &event.row())?;
            }
        }
        Ok(())
    }
}

/// Where a subscription continues reading: at the beginning, if it has not read anything.
pub(super) fn cursor(
    read: &ReadTransaction,
    subscription: &SubscriptionId,
) -> Result<SubscriptionCursor, StoreError> {
    let key = subscription.as_str();
    let table = read.open_table(tables::SUBSCRIPTIONS)?;
    let Some(sealed) = table.get(key)? else { return Ok(SubscriptionCursor::default()) };
    decode(key, sealed.value())
}

fn decode(key: &str, sealed: &[u8]) -> Result<SubscriptionCursor, StoreError> {
    let record: CursorRecord = unseal(Kind::Subscription, key.as_bytes(), sealed)
        .map_err(StoreError::decode("subscriptions", key))?;
    Ok(record.into())
}
