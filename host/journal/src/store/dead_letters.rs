//! Dead letters: messages whose receivers kept failing. They wait for an operator.

use redb::{ReadTransaction, ReadableTable};
use stead_model::{
    Address, Effect, EffectId, OutgoingRequest, Rejection, SubscriptionId, TimestampMs,
};

use super::{
    StoreError,
    deletions::is_deleted_after,
    effects::{self, StoredEffect},
    tables,
    transaction::ApplyTransaction,
};
use crate::format::{Bytes, Kind, seal, store::DeadLetterRow, unseal};

/// A message that isn't sent any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredDeadLetter {
    /// The message, with the id that it had while it was pending.
    pub message: StoredEffect,
    /// When it became a dead letter.
    pub at: TimestampMs,
    /// The last error.
    pub reason: String,
}

impl ApplyTransaction<'_> {
    /// Makes a pending message a dead letter, or the response to it.
    pub(super) fn add_dead_letter(
        &mut self,
        id: EffectId,
        reason: &str,
        response: Option<&Effect>,
        at: TimestampMs,
    ) -> Result<(), StoreError> {
        let key = tables::effect_key(id);
        let Some(mut effect) = self.effects.remove(key)?.map(|row| row.value().to_vec()) else {
            return Ok(());
        };
        let message = effects::decode(id, &effect)?;
        self.queue_changes.to_block.extend(message.queue().map(|queue| (queue, id)));
        if let Some(response) = response {
            effect = effects::encode(id, &effects::row(&message.from, message.trace, response));
        }
        let row = DeadLetterRow { at: at.get(), reason, effect: Bytes(&effect) };
        let sealed = seal(Kind::DeadLetter, &tables::effect_key_bytes(key), &row);
        self.bytes += sealed.len() as u64 + 20;
        self.dead_letters.insert(key, sealed.as_slice())?;
        Ok(())
    }

    /// Deletes a dead letter. If it is retried, the message becomes pending again, under `new_id`.
    /// Otherwise the sender gets a rejection, if it waits for a response.
    pub(super) fn resolve_dead_letter(
        &mut self,
        id: EffectId,
        is_retried: bool,
        new_id: EffectId,
    ) -> Result<(), StoreError> {
        let key = tables::effect_key(id);
        let Some(sealed) = self.dead_letters.remove(key)?.map(|row| row.value().to_vec()) else {
            return Ok(());
        };
        let letter = decode(id, &sealed)?.message;
        if let Some(queue) = letter.queue() {
            return self.continue_queue(queue, is_retried.then_some(&letter));
        }
        let effect = match is_retried {
            true => Some(letter.effect),
            false => dropped_response(&letter.from, &letter.effect),
        };
        // The new id would hide that the request precedes its sender's deletion.
        let sender = self.load_entity(&letter.from)?;
        let effect = match sender.is_some_and(|sender| is_deleted_after(&sender.row, id)) {
            true => effect.and_then(|one| OutgoingRequest::without_response(&letter.from, one)),
            false => effect,
        };
        effect.map_or(Ok(()), |effect| {
            self.insert_effect(new_id, &effects::row(&letter.from, letter.trace, &effect))
        })
    }
}

/// The response to a request that an operator has dropped. `None` if the sender wants none.
fn dropped_response(sender: &Address, effect: &Effect) -> Option<Effect> {
    let request = OutgoingRequest::parse(effect).ok()??;
    let rejection = Rejection {
        status: 410,
        code: "dropped".into(),
        message: "An operator has dropped the request.".into(),
        details: None,
    };
    request.response_effect(sender, &request.response_body(&Err(rejection)))
}

/// The dead letters of a partition, in order. `of` selects those of one subscription.
pub(super) fn list(
    read: &ReadTransaction,
    of: Option<&SubscriptionId>,
    count_max: usize,
) -> Result<Vec<StoredDeadLetter>, StoreError> {
    let table = read.open_table(tables::DEAD_LETTERS)?;
    let letters = table.iter()?.map(|row| {
        let (key, value) = row?;
        decode(tables::effect_id(key.value()), value.value())
    });
    let is_selected =
        |letter: &StoredDeadLetter| of.is_none() || letter.message.subscription.as_ref() == of;
    letters.filter(|letter| letter.as_ref().map_or(true, is_selected)).take(count_max).collect()
}

/// Whether an entity has sent this dead letter.
pub(super) fn exists(
    read: &ReadTransaction,
    from: &Address,
    id: EffectId,
) -> Result<bool, StoreError> {
    Ok(get(read, id)?.is_some_and(|letter| letter.message.from == *from))
}

/// The dead letter with this id.
pub(super) fn get(
    read: &ReadTransaction,
    id: EffectId,
) -> Result<Option<StoredDeadLetter>, StoreError> {
    let table = read.open_table(tables::DEAD_LETTERS)?;
    let row = table.get(tables::effect_key(id))?;
    row.map(|row| decode(id, row.value())).transpose()
}

fn decode(id: EffectId, sealed: &[u8]) -> Result<StoredDeadLetter, StoreError> {
    let key = tables::effect_key_bytes(tables::effect_key(id));
    let row: DeadLetterRow<'_> =
        unseal(Kind::DeadLetter, &key, sealed).map_err(StoreError::decode("dead-letters", id))?;
    Ok(StoredDeadLetter {
        message: effects::decode(id, row.effect.0)?,
        at: TimestampMs(row.at),
        reason: row.reason.to_owned(),
    })
}
