//! Records replies for retries, and deletes expired ones.

use redb::{ReadableTable, ReadableTableMetadata};
use stead_model::{
    Message, MessageId, OutcomeItem, Rejection, RejectionItem, RequestId, Sender, TimestampMs,
};

use super::{
    StoreError, effects, tables,
    transaction::{ApplyTransaction, CachedEntity},
};
use crate::format::{
    Bytes, DecodeError, Extension, Kind, seal,
    store::{EntityRow, RejectionRecord, ReplyDetails, ReplyRow},
    unseal,
};

/// How many expired replies are deleted for each item of an entry, at most.
const EXPIRED_REPLIES_PER_ITEM: usize = 4;
/// The largest difference between the time in a generated request id and its entry's time. Replies
/// under generated ids are deleted in the order of their ids, and an id of the far future or past
/// would block that order. Its reply is stored like one under a caller's key.
const GENERATED_ID_SKEW_MS: u64 = 60_000;
/// How many replies under the newest generated ids are retained even if they have expired.
/// Otherwise a new leader whose clock is ahead by more than the retention would delete a reply that
/// a retry still needs, and the command would be executed twice.
pub const GENERATED_REPLIES_RETAINED: u64 = 256;
/// How much longer replies are retained under generated ids with a skewed time, for the same
/// reason; in milliseconds.
pub const SKEWED_REPLY_RETENTION_MS: u64 = 60 * 60 * 1_000;

impl ApplyTransaction<'_> {
    /// Records the reply of an outcome.
    pub(super) fn record_reply(
        &mut self,
        at: TimestampMs,
        entity: &CachedEntity,
        outcome: &OutcomeItem,
    ) -> Result<(), StoreError> {
        let (ordinal, purges) = (entity.row.ordinal, entity.row.deletions.0.purges);
        let row = ReplyRow {
            ordinal,
            digest: outcome.digest.0.into(),
            sequence: entity.last,
            expires: outcome.reply_expires_at.get(),
            reply: Bytes(&outcome.reply),
            details: Extension(ReplyDetails { is_rejection: false, purges }),
        };
        match &outcome.request_id {
            RequestId::Caller(key) => self.record_caller_reply(ordinal, key, &row, row.expires)?,
            RequestId::Generated(id)
                if generated_at(*id).abs_diff(at.get()) > GENERATED_ID_SKEW_MS =>
            {
                let until = row.expires.saturating_add(SKEWED_REPLY_RETENTION_MS);
                self.record_caller_reply(ordinal, &outcome.request_id.to_string(), &row, until)?;
            }
            RequestId::Generated(id) => {
                let sealed = seal(Kind::GeneratedReply, &tables::generated_key(*id, ordinal), &row);
                self.bytes += sealed.len() as u64 + 32;
                self.generated_replies.insert((*id, ordinal), sealed.as_slice())?;
            }
            RequestId::Message(id) => {
                self.record_message_reply(*id, &row)?;
                if purges > 0 && outcome.cause.sender == Sender::Client {
                    self.renew_acceptance(ordinal, *id, purges)?;
                }
            }
            // The row of the timer or the producer shows whether the command was handled.
            RequestId::Timer(_) | RequestId::Produced(..) => {}
        }
        Ok(())
    }

    /// Records a rejection under a caller's key.
    pub(super) fn record_rejection(&mut self, item: &RejectionItem) -> Result<(), StoreError> {
        let entity = self.load_or_add_entity(&item.address)?;
        let rejection = seal(Kind::Rejection, &[], &RejectionRecord::from(&item.rejection));
        let purges = entity.row.deletions.0.purges;
        let row = ReplyRow {
            ordinal: entity.row.ordinal,
            digest: item.digest.0.into(),
            sequence: entity.last,
            expires: item.expires_at.get(),
            reply: Bytes(&rejection),
            details: Extension(ReplyDetails { is_rejection: true, purges }),
        };
        self.record_caller_reply(row.ordinal, &item.key, &row, row.expires)
    }

    /// A deferred command was handled. Only a later purge forgets its result, even if one has followed its acceptance.
    fn renew_acceptance(
        &mut self,
        ordinal: u64,
        id: MessageId,
        purges: u64,
    ) -> Result<(), StoreError> {
        let effect = self.effects.get(tables::effect_key(id.effect))?;
        let effect = effect.map(|row| effects::decode(id.effect, row.value())).transpose()?;
        let message = effect.and_then(|stored| Message::parse(&stored.effect.body).ok());
        let request = message.and_then(|message| RequestId::parse(&message.deferred_id?).ok());
        let Some(key) = request.map(|id| id.deferred().to_string()) else { return Ok(()) };
        let accepted = self.caller_replies.get((ordinal, key.as_str()))?;
        let Some(sealed) = accepted.map(|row| row.value().to_vec()) else { return Ok(()) };
        let mut row = decode(Kind::CallerReply, &tables::caller_key(ordinal, &key), &sealed)?;
        row.details.0.purges = purges;
        self.record_caller_reply(ordinal, &key, &row, row.expires)
    }

    /// Replaces the reply to an accepted command by its result.
    pub(super) fn record_deferred_result(
        &mut self,
        ordinal: u64,
        request_id: &str,
        result: &[u8],
        expires_at: TimestampMs,
    ) -> Result<(), StoreError> {
        let accepted = self.caller_replies.get((ordinal, request_id))?;
        // The acceptance may have expired. Then a repeated request is a new command.
        let Some(sealed) = accepted.map(|row| row.value().to_vec()) else { return Ok(()) };
        let accepted =
            decode(Kind::CallerReply, &tables::caller_key(ordinal, request_id), &sealed)?;
        let row = ReplyRow { reply: Bytes(result), expires: expires_at.get(), ..accepted };
        self.record_caller_reply(ordinal, request_id, &row, row.expires)
    }

    /// Records a reply under a text key.
    fn record_caller_reply(
        &mut self,
        ordinal: u64,
        key: &str,
        row: &ReplyRow<'_>,
        until: u64,
    ) -> Result<(), StoreError> {
        let sealed = seal(Kind::CallerReply, &tables::caller_key(ordinal, key), row);
        self.bytes += sealed.len() as u64 + 64;
        self.caller_replies.insert((ordinal, key), sealed.as_slice())?;
        self.expiry.insert((until, ordinal, key), ())?;
        Ok(())
    }

    /// Deletes expired replies after an entry with this many items.
    pub(super) fn delete_expired_replies(
        &mut self,
        now: TimestampMs,
        items: usize,
    ) -> Result<(), StoreError> {
        let count_max = items * EXPIRED_REPLIES_PER_ITEM;
        self.delete_expired_caller_replies(now, count_max)?;
        self.delete_expired_generated_replies(now, count_max)
    }

    fn delete_expired_caller_replies(
        &mut self,
        now: TimestampMs,
        count_max: usize,
    ) -> Result<(), StoreError> {
        for _ in 0..count_max {
            let Some((row, _)) = self.expiry.first()? else { break };
            let (expires, ordinal, key) = row.value();
            let key = key.to_owned();
            drop(row);
            if expires > now.get() {
                break;
            }
            self.expiry.remove((expires, ordinal, key.as_str()))?;
            let sealed_key = tables::caller_key(ordinal, &key);
            let has_expired = match self.caller_replies.get((ordinal, key.as_str()))? {
                // The key may have been reused since; the newer reply expires later.
                Some(row) => {
                    decode(Kind::CallerReply, &sealed_key, row.value())?.expires <= now.get()
                }
                None => false,
            };
            if has_expired {
                self.caller_replies.remove((ordinal, key.as_str()))?;
            }
        }
        Ok(())
    }

    fn delete_expired_generated_replies(
        &mut self,
        now: TimestampMs,
        count_max: usize,
    ) -> Result<(), StoreError> {
        let surplus = self.generated_replies.len()?.saturating_sub(GENERATED_REPLIES_RETAINED);
        for _ in 0..count_max.min(usize::try_from(surplus).unwrap_or(usize::MAX)) {
            let Some((key, row)) = self.generated_replies.first()? else { break };
            let (id, ordinal) = key.value();
            let sealed_key = tables::generated_key(id, ordinal);
            let expires = decode(Kind::GeneratedReply, &sealed_key, row.value())?.expires;
            drop((key, row));
            if expires > now.get() {
                break;
            }
            self.generated_replies.remove((id, ordinal))?;
        }
        Ok(())
    }
}

/// The rejection that a caller's retry gets, if it doesn't get the reply.
///
/// A purge forgets what earlier answers said, but not that their commands were handled: a retry must not revive the entity.
pub(super) fn rejection(
    entity: &EntityRow,
    row: &ReplyRow<'_>,
) -> Result<Option<Rejection>, DecodeError> {
    let details = row.details.0;
    if details.purges < entity.deletions.0.purges && !row.reply.0.is_empty() {
        return Ok(Some(Rejection::forgotten_answer()));
    }
    let decode = || unseal::<RejectionRecord<'_>>(Kind::Rejection, &[], row.reply.0);
    details.is_rejection.then(|| decode().map(Rejection::from)).transpose()
}

fn decode<'a>(kind: Kind, key: &[u8], row: &'a [u8]) -> Result<ReplyRow<'a>, StoreError> {
    unseal(kind, key, row).map_err(|error| StoreError::Decode {
        table: "replies",
        key: String::from_utf8_lossy(key).into_owned(),
        error,
    })
}

/// The time in a generated id, in milliseconds.
fn generated_at(id: u128) -> u64 {
    (id >> 80) as u64
}
