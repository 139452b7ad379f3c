//! Reads a store. Readers see all applied entries, and never wait for the writer.

use std::{collections::BTreeMap, sync::Arc};

use redb::{ReadableDatabase, ReadableTableMetadata};
use stead_model::{
    Address, EffectId, EntityId, EntityType, Event, EventQueueId, FeedPosition, MessageId,
    ProducerName, Rejection, RequestDigest, RequestId, SequenceNumber, SubscriptionCursor,
    SubscriptionId, TimerPosition, TimestampMs, TraceId, TypeVersion,
};

use super::{
    FeedFilter, FeedLimits, FeedPage, Store, StoreError, StoredDeadLetter, StoredEffect,
    StoredEvent, StoredTimer, TracedOutcome, dead_letters, deletions, effects, entities, events,
    feed, message_replies,
    outcomes::CauseReader,
    parked_events,
    producers::{self, StoredProducer},
    replies, subscriptions, tables, timers, traces,
};
use crate::{
    JournalError,
    format::{
        DecodeError, Kind,
        store::{EntityRow, EventRow, ReplyRow, SnapshotRow},
        unseal,
    },
};

/// The sequence numbers of an entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntityRecord {
    /// The number of the last event.
    pub last_sequence: SequenceNumber,
    /// The last number of earlier incarnations: the entity was deleted after this event. 0 if it
    /// was never deleted.
    pub deleted_through: SequenceNumber,
    /// The lowest number that is still stored.
    pub first_stored: SequenceNumber,
}

/// A stored snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSnapshot {
    /// The last event that the snapshot includes.
    pub sequence: SequenceNumber,
    /// When the snapshot was recorded.
    pub at: TimestampMs,
    /// The version of the component that created the snapshot.
    pub version: TypeVersion,
    /// The entity's state.
    pub state: Vec<u8>,
}

/// A reply that is recorded for retries of the same request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedReply {
    /// The digest of the request.
    pub digest: RequestDigest,
    /// The reply. Empty if there is a rejection.
    pub reply: Vec<u8>,
    /// The answer instead of a reply: the entity has rejected the command, or was purged since.
    pub rejection: Option<Rejection>,
    /// The entity's last sequence number after the command.
    pub sequence: SequenceNumber,
    /// Until when the reply is retained.
    pub expires: TimestampMs,
}

/// Reads one partition's store. Clones share the same store.
#[derive(Clone)]
pub struct StoreReader(pub(crate) Arc<Store>);

impl StoreReader {
    fn read<T>(
        &self,
        work: impl FnOnce(&redb::ReadTransaction) -> Result<T, StoreError>,
    ) -> Result<T, JournalError> {
        let open = self.0.open_database()?;
        self.0.run(|| work(&open.database().begin_read()?))
    }

    /// An entity's sequence numbers; `None` if the entity never recorded anything.
    ///
    /// # Errors
    /// If the store is corrupted or has failed.
    pub fn entity(&self, address: &Address) -> Result<Option<EntityRecord>, JournalError> {
        self.read(|read| {
            let Some(row) = entities::get(read, address)? else { return Ok(None) };
            let last = entities::last_sequence(&read.open_table(tables::EVENTS)?, &row)?;
            Ok(Some(EntityRecord {
                last_sequence: SequenceNumber(last),
                deleted_through: SequenceNumber(row.deleted_through),
                first_stored: SequenceNumber(row.first_stored),
            }))
        })
    }

    /// The newest snapshot of an entity's present incarnation at or below a sequence number.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn snapshot(
        &self,
        address: &Address,
        at_most: SequenceNumber,
    ) -> Result<Option<StoredSnapshot>, JournalError> {
        self.read(|read| {
            let Some(row) = entities::get(read, address)? else { return Ok(None) };
            let table = read.open_table(tables::SNAPSHOTS)?;
            let from = (row.ordinal, row.deleted_through + 1);
            let to = (row.ordinal, at_most.get());
            if from > to {
                return Ok(None);
            }
            let Some(row) = table.range(from..=to)?.next_back() else { return Ok(None) };
            let (key, value) = row?;
            let (ordinal, sequence) = key.value();
            let sealed_key = tables::number_pair_key(ordinal, sequence);
            let row: SnapshotRow<'_> = unseal(Kind::Snapshot, &sealed_key, value.value()).map_err(
                StoreError::decode("snapshots", format_args!("{address} at {sequence}")),
            )?;
            Ok(Some(StoredSnapshot {
                sequence: SequenceNumber(sequence),
                at: TimestampMs(row.at),
                version: TypeVersion(row.version),
                state: row.state.0.to_vec(),
            }))
        })
    }

    /// Events from `from` to `to`, both included. Returns at most `count_max` events and about
    /// `bytes_max`, but at least one event.
    ///
    /// # Errors
    /// As [`Self::entity`]; also if an event is missing in between.
    pub fn events(
        &self,
        address: &Address,
        from: SequenceNumber,
        to: SequenceNumber,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<StoredEvent>, JournalError> {
        let (mut events, mut causes) = (Vec::new(), None);
        self.for_each_event(address, from, to, count_max, bytes_max, |read, key, row| {
            let causes = match &mut causes {
                Some(causes) => causes,
                None => causes.insert(CauseReader::open(read)?),
            };
            let (ordinal, sequence) = key;
            let cause = causes.cause(row.entry, ordinal, sequence)?;
            events.push(events::stored(sequence, &row, cause));
            Ok(())
        })?;
        Ok(events)
    }

    /// Reads like [`Self::events`], in the form in which events are replayed.
    ///
    /// # Errors
    /// As [`Self::events`].
    pub fn replay(
        &self,
        address: &Address,
        from: SequenceNumber,
        to: SequenceNumber,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<Event>, JournalError> {
        let mut events = Vec::new();
        self.for_each_event(address, from, to, count_max, bytes_max, |_, _, row| {
            events.push(Event { name: row.name.to_owned(), body: row.body.0.to_vec() });
            Ok(())
        })?;
        Ok(events)
    }

    fn for_each_event(
        &self,
        address: &Address,
        from: SequenceNumber,
        to: SequenceNumber,
        count_max: usize,
        bytes_max: usize,
        mut visit: impl FnMut(
            &redb::ReadTransaction,
            (u64, u64),
            EventRow<'_>,
        ) -> Result<(), StoreError>,
    ) -> Result<(), JournalError> {
        self.read(|read| {
            let Some(entity_row) = entities::get(read, address)? else { return Ok(()) };
            let from = from.get().max(entity_row.first_stored);
            if from > to.get() || count_max == 0 {
                return Ok(());
            }
            let table = read.open_table(tables::EVENTS)?;
            let range = table.range((entity_row.ordinal, from)..=(entity_row.ordinal, to.get()))?;
            let mut bytes = 0;
            for (expected, row) in (from..=to.get()).zip(range.take(count_max)) {
                let (key, value) = row?;
                let (ordinal, sequence) = key.value();
                if sequence != expected {
                    return Err(StoreError::Corrupted {
                        location: "table events".into(),
                        reason: format!("event {expected} of {address} is missing"),
                    });
                }
                let row = events::decode(address, ordinal, sequence, value.value())?;
                bytes += row.name.len() + row.body.0.len();
                if bytes > bytes_max && expected > from {
                    break;
                }
                visit(read, (ordinal, sequence), row)?;
            }
            Ok(())
        })
    }

    /// The reply that is recorded under a request id.
    ///
    /// A reply is retained at least until an entry's time reaches `expires`. Later entries delete
    /// it gradually, so an expired reply may still be returned. No clock is read here, because
    /// replicas must delete the same replies. A caller that must not use expired replies checks
    /// [`RecordedReply::expires`]. Using one is harmless, unless the key was reused for another
    /// request.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn reply(
        &self,
        address: &Address,
        request: &RequestId,
    ) -> Result<Option<RecordedReply>, JournalError> {
        self.read(|read| {
            let error = |error| StoreError::Decode {
                table: "replies",
                key: format!("{address} {request}"),
                error,
            };
            let by_key =
                |entity: &EntityRow, key: &str| -> Result<Option<RecordedReply>, StoreError> {
                    let table = read.open_table(tables::CALLER_REPLIES)?;
                    let Some(row) = table.get((entity.ordinal, key))? else { return Ok(None) };
                    let sealed_key = tables::caller_key(entity.ordinal, key);
                    let row = unseal(Kind::CallerReply, &sealed_key, row.value()).map_err(error)?;
                    answer(entity, row).map(Some).map_err(error)
                };
            let (id, entity) = match (request, entities::get(read, address)?) {
                // A late copy must not be handled, even if the receiver doesn't exist yet.
                (RequestId::Message(id), _) => return message_reply(read, *id),
                (_, None) | (RequestId::Produced(..), _) => return Ok(None),
                (RequestId::Caller(key), Some(row)) => return by_key(&row, key),
                (RequestId::Generated(id), Some(row)) => (*id, row),
                (RequestId::Timer(timer), Some(row)) => {
                    let is_pending = timers::is_pending(read, row.ordinal, timer)?;
                    return Ok((!is_pending).then(unused_reply));
                }
            };
            let (table, ordinal) = (read.open_table(tables::GENERATED_REPLIES)?, entity.ordinal);
            let by_id = match table.get((id, ordinal))? {
                Some(row) => {
                    let sealed_key = tables::generated_key(id, ordinal);
                    let row =
                        unseal(Kind::GeneratedReply, &sealed_key, row.value()).map_err(error)?;
                    Some(answer(&entity, row).map_err(error)?)
                }
                None => None,
            };
            // A reply under an id with a skewed time is stored like one under a caller's key.
            let by_text = by_key(&entity, &request.to_string())?;
            Ok(by_id.into_iter().chain(by_text).max_by_key(|reply| reply.expires))
        })
    }

    /// The ids of a type's entities after an id, in order. Entities with a marked deletion are omitted.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn entities(
        &self,
        entity_type: &EntityType,
        after: Option<&EntityId>,
        count_max: usize,
    ) -> Result<Vec<EntityId>, JournalError> {
        let mut from = entity_type.as_str().as_bytes().to_vec();
        from.push(0);
        let prefix = from.len();
        let mut end = from.clone();
        if let Some(last) = end.last_mut() {
            *last = 1;
        }
        if let Some(after) = after {
            // Ids have no control characters, so no other id sorts in between.
            from.extend_from_slice(after.as_str().as_bytes());
            from.push(0);
        }
        self.read(|read| {
            let table = read.open_table(tables::ENTITIES)?;
            let mut ids = Vec::new();
            for row in table.range(from.as_slice()..end.as_slice())? {
                if ids.len() >= count_max {
                    break;
                }
                let (key, sealed) = row?;
                if entities::decode(key.value(), sealed.value())?.deletions.0.is_absent {
                    continue;
                }
                let id = key.value().get(prefix..).and_then(|id| std::str::from_utf8(id).ok());
                let id = id.and_then(|id| EntityId::new(id).ok());
                ids.push(id.ok_or_else(|| StoreError::Corrupted {
                    location: "table entities".into(),
                    reason: "a key is no valid id".into(),
                })?);
            }
            Ok(ids)
        })
    }

    /// The events after a position of the partition's feed. `None` if the position was lost with a
    /// quorum.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn feed(
        &self,
        after: FeedPosition,
        filter: &FeedFilter,
        limits: FeedLimits,
    ) -> Result<Option<FeedPage>, JournalError> {
        self.read(|read| feed::read(read, after, filter, limits))
    }

    /// The event queues whose events are parked, each with the number of these events.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn blocked_queues(&self) -> Result<BTreeMap<EventQueueId, u64>, JournalError> {
        self.read(parked_events::blocked_queues)
    }

    /// Where a subscription continues reading the feed.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn subscription_cursor(
        &self,
        subscription: &SubscriptionId,
    ) -> Result<SubscriptionCursor, JournalError> {
        self.read(|read| subscriptions::cursor(read, subscription))
    }

    /// The first producers after a name, in the order of their names.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn producers(
        &self,
        after: Option<&ProducerName>,
        count_max: usize,
    ) -> Result<Vec<StoredProducer>, JournalError> {
        self.read(|read| producers::list(read, after, count_max))
    }

    /// The outcomes that belong to one of the traces, in the order of the log.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn traced(
        &self,
        ids: &[TraceId],
        count_max: usize,
    ) -> Result<Vec<TracedOutcome>, JournalError> {
        self.read(|read| traces::read(read, ids, count_max))
    }

    /// The effects after `after` that aren't completed, in order. Returns at most `count_max` and about
    /// `bytes_max`, but at least one.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn effects(
        &self,
        after: EffectId,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<StoredEffect>, JournalError> {
        self.read(|read| effects::list(read, after, count_max, bytes_max))
    }

    /// The partition's dead letters, in order.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn dead_letters(
        &self,
        of: Option<&SubscriptionId>,
        count_max: usize,
    ) -> Result<Vec<StoredDeadLetter>, JournalError> {
        self.read(|read| dead_letters::list(read, of, count_max))
    }

    /// Whether an entity has sent this dead letter.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn has_dead_letter(&self, from: &Address, id: EffectId) -> Result<bool, JournalError> {
        self.read(|read| dead_letters::exists(read, from, id))
    }

    /// The timers from a position on that are due at `now`, in order, and the position of the next
    /// timer. Returns at most `count_max` and about `bytes_max`, but at least one.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn due_timers(
        &self,
        from: &TimerPosition,
        now: TimestampMs,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<(Vec<StoredTimer>, Option<TimerPosition>), JournalError> {
        self.read(|read| timers::due(read, from, now, count_max, bytes_max))
    }

    /// The first timers of an entity, by name.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn timers(
        &self,
        address: &Address,
        count_max: usize,
    ) -> Result<Vec<StoredTimer>, JournalError> {
        self.read(|read| match entities::get(read, address)? {
            Some(row) => timers::of_entity(read, row.ordinal, count_max),
            None => Ok(Vec::new()),
        })
    }

    /// Whether an entity has a marked deletion after it requested an effect.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn is_deleted_after(
        &self,
        address: &Address,
        effect: EffectId,
    ) -> Result<bool, JournalError> {
        self.read(|read| {
            Ok(entities::get(read, address)?
                .is_some_and(|row| deletions::is_deleted_after(&row, effect)))
        })
    }

    /// The entity's timer with this name.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn timer(
        &self,
        address: &Address,
        name: &str,
    ) -> Result<Option<StoredTimer>, JournalError> {
        self.read(|read| match entities::get(read, address)? {
            Some(row) => timers::get(read, row.ordinal, name),
            None => Ok(None),
        })
    }

    /// The number of log entries whose outcomes are stored.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn outcome_count(&self) -> Result<u64, JournalError> {
        self.read(|read| Ok(read.open_table(tables::OUTCOMES)?.len()?))
    }

    /// The number of stored entities and events.
    ///
    /// # Errors
    /// As [`Self::entity`].
    pub fn counts(&self) -> Result<(u64, u64), JournalError> {
        self.read(|read| {
            let entities = read.open_table(tables::ENTITIES)?.len()?;
            let events = read.open_table(tables::EVENTS)?.len()?;
            Ok((entities, events))
        })
    }
}

/// The reply to a message. For a message that its sender has completed, there may only be an empty
/// one, which nobody uses.
fn message_reply(
    read: &redb::ReadTransaction,
    id: MessageId,
) -> Result<Option<RecordedReply>, StoreError> {
    let reply = message_replies::read(read, id, recorded_reply)?;
    if reply.is_some() || !message_replies::is_completed(read, id)? {
        return Ok(reply);
    }
    Ok(Some(unused_reply()))
}

/// For a command that was handled, and whose sender needs no reply any more.
fn unused_reply() -> RecordedReply {
    RecordedReply {
        digest: RequestDigest(0),
        reply: Vec::new(),
        rejection: None,
        sequence: SequenceNumber(0),
        expires: TimestampMs(0),
    }
}

/// What a caller's retry gets.
fn answer(entity: &EntityRow, row: ReplyRow<'_>) -> Result<RecordedReply, DecodeError> {
    Ok(match replies::rejection(entity, &row)? {
        None => recorded_reply(row),
        rejection => RecordedReply { reply: Vec::new(), rejection, ..recorded_reply(row) },
    })
}

fn recorded_reply(row: ReplyRow<'_>) -> RecordedReply {
    RecordedReply {
        digest: RequestDigest(row.digest.into()),
        reply: row.reply.0.to_vec(),
        rejection: None,
        sequence: SequenceNumber(row.sequence),
        expires: TimestampMs(row.expires),
    }
}
