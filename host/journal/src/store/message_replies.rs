//! The replies to messages of other entities. They are retained until the sender's partition has
//! completed the messages.

use redb::{ReadTransaction, ReadableTable};
use stead_model::{EntryId, LogIndex, MessageId, MessageStream, Term};

use super::{StoreError, tables, transaction::ApplyTransaction};
use crate::format::{Kind, seal, store::ReplyRow, unseal};

/// How many replies are deleted at once, at most. The next time continues.
const DELETED_MAX: usize = 1_024;

impl ApplyTransaction<'_> {
    /// Records the reply to a message.
    pub(super) fn record_message_reply(
        &mut self,
        id: MessageId,
        row: &ReplyRow<'_>,
    ) -> Result<(), StoreError> {
        let key = key(id);
        let sealed = seal(Kind::MessageReply, &tables::message_key_bytes(key), row);
        self.bytes += sealed.len() as u64 + 24;
        self.message_replies.insert(key, sealed.as_slice())?;
        Ok(())
    }

    /// Deletes the replies to a stream's messages before a log entry of the sender.
    pub(super) fn complete_stream(
        &mut self,
        stream: MessageStream,
        before: EntryId,
    ) -> Result<(), StoreError> {
        let stream = tables::stream_key(stream);
        let completed = completed_before(&self.completed_streams, stream)?;
        if before <= completed {
            return Ok(());
        }
        let sealed = seal(
            Kind::CompletedStream,
            &stream.to_be_bytes(),
            &(before.term.get(), before.index.get()),
        );
        self.completed_streams.insert(stream, sealed.as_slice())?;
        let end = (before.term.get(), before.index.get(), 0);
        let range = self.message_replies.range((stream, (0, 0, 0))..(stream, end))?;
        let keys = range.take(DELETED_MAX).map(|row| Ok(row?.0.value()));
        let keys = keys.collect::<Result<Vec<_>, redb::StorageError>>()?;
        for key in keys {
            self.message_replies.remove(key)?;
        }
        Ok(())
    }
}

/// The recorded reply to a message; `None` if there is none.
pub(super) fn read<T>(
    read: &ReadTransaction,
    id: MessageId,
    convert: impl FnOnce(ReplyRow<'_>) -> T,
) -> Result<Option<T>, StoreError> {
    let key = key(id);
    let replies = read.open_table(tables::MESSAGE_REPLIES)?;
    if let Some(row) = replies.get(key)? {
        let sealed_key = tables::message_key_bytes(key);
        let row = unseal(Kind::MessageReply, &sealed_key, row.value())
            .map_err(StoreError::decode("message-replies", format_args!("{id:?}")))?;
        return Ok(Some(convert(row)));
    }
    Ok(None)
}

/// Whether a message's stream has completed it, so that it is a late copy.
pub(super) fn is_completed(read: &ReadTransaction, id: MessageId) -> Result<bool, StoreError> {
    let streams = read.open_table(tables::COMPLETED_STREAMS)?;
    Ok(id.effect.entry < completed_before(&streams, tables::stream_key(id.stream))?)
}

fn completed_before(
    streams: &impl ReadableTable<u32, &'static [u8]>,
    stream: u32,
) -> Result<EntryId, StoreError> {
    let Some(row) = streams.get(stream)? else { return Ok(EntryId::default()) };
    let before = unseal(Kind::CompletedStream, &stream.to_be_bytes(), row.value());
    let entry = |(term, index)| EntryId { term: Term(term), index: LogIndex(index) };
    before.map(entry).map_err(StoreError::decode("completed-streams", stream))
}

fn key(id: MessageId) -> (u32, tables::EffectKey) {
    (tables::stream_key(id.stream), tables::effect_key(id.effect))
}
