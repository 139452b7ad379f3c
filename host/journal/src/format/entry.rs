//! The encoding of an entry within a log record.

use serde::{Deserialize, Serialize};
use stead_model::{
    Effect, EffectId, Entry, EntryId, Event, EventMessage, Item, Lifecycle, LogIndex, OutcomeItem,
    PartitionId, ProducerName, RejectionItem, RequestDigest, SequenceNumber, SnapshotItem, Term,
    TimestampMs, TypeVersion,
};

use super::{
    Bytes, Bytes16, DecodeError,
    cause::{CauseRecord, TraceRecord},
    ids::{AddressRecord, CursorRecord, EntryPlaceRecord, ProducerRecord, StreamRecord},
    store::RejectionRecord,
};

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct EntryRecord<'a> {
    partition: u16,
    term: u64,
    index: u64,
    at: u64,
    #[serde(borrow)]
    items: Vec<ItemRecord<'a>>,
}

#[derive(Debug, Serialize, Deserialize)]
enum ItemRecord<'a> {
    #[serde(borrow)]
    Outcome(OutcomeRecord<'a>),
    #[serde(borrow)]
    Snapshot(SnapshotRecord<'a>),
    #[serde(borrow)]
    Members(Bytes<'a>),
    CompletedEffects(Vec<EntryPlaceRecord>),
    CompletedStream(StreamRecord, (u64, u64)),
    CancelledTimer(#[serde(borrow)] AddressRecord<'a>, &'a str),
    DeferredResult {
        #[serde(borrow)]
        address: AddressRecord<'a>,
        request_id: &'a str,
        #[serde(borrow)]
        result: Bytes<'a>,
        expires: u64,
    },
    DeadLetter {
        id: EntryPlaceRecord,
        reason: &'a str,
        #[serde(borrow)]
        response: Option<NamedRecord<'a>>,
    },
    ResolvedDeadLetter {
        id: EntryPlaceRecord,
        is_retried: bool,
    },
    SubscribedEvents {
        subscription: &'a str,
        cursor: CursorRecord,
        #[serde(borrow)]
        messages: Vec<EventMessageRecord<'a>>,
    },
    DeletionMark,
    Rejection {
        #[serde(borrow)]
        address: AddressRecord<'a>,
        key: &'a str,
        digest: Bytes16,
        expires: u64,
        #[serde(borrow)]
        rejection: RejectionRecord<'a>,
    },
    TimerDue {
        #[serde(borrow)]
        address: AddressRecord<'a>,
        name: &'a str,
        due: Option<u64>,
    },
    DropMark,
    Producer(&'a str, Option<ProducerRecord>),
}

#[derive(Debug, Serialize, Deserialize)]
struct EventMessageRecord<'a> {
    #[serde(borrow)]
    from: AddressRecord<'a>,
    trace: TraceRecord,
    #[serde(borrow)]
    effect: NamedRecord<'a>,
}

#[derive(Debug, Serialize, Deserialize)]
struct OutcomeRecord<'a> {
    #[serde(borrow)]
    address: AddressRecord<'a>,
    version: u32,
    #[serde(borrow)]
    cause: CauseRecord<'a>,
    digest: Bytes16,
    expires: u64,
    first_sequence: u64,
    #[serde(borrow)]
    events: Vec<NamedRecord<'a>>,
    #[serde(borrow)]
    reply: Bytes<'a>,
    lifecycle: LifecycleRecord,
    #[serde(borrow)]
    effects: Vec<NamedRecord<'a>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct SnapshotRecord<'a> {
    #[serde(borrow)]
    address: AddressRecord<'a>,
    version: u32,
    sequence: u64,
    #[serde(borrow)]
    state: Bytes<'a>,
    drop_events_through: Option<u64>,
}

/// An event or an effect.
#[derive(Debug, Serialize, Deserialize)]
struct NamedRecord<'a> {
    name: &'a str,
    #[serde(borrow)]
    body: Bytes<'a>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum LifecycleRecord {
    Continues,
    EndsKeepingEvents,
    EndsPurgingEvents,
}

pub(super) fn entry_record(entry: &Entry) -> EntryRecord<'_> {
    EntryRecord {
        partition: entry.partition.get(),
        term: entry.term.get(),
        index: entry.index.get(),
        at: entry.appended_at.get(),
        items: entry.items.iter().map(item_record).collect(),
    }
}

fn item_record(item: &Item) -> ItemRecord<'_> {
    match item {
        Item::Outcome(outcome) => ItemRecord::Outcome(OutcomeRecord {
            address: (&outcome.address).into(),
            version: outcome.version.get(),
            cause: CauseRecord::new(&outcome.request_id, &outcome.cause),
            digest: outcome.digest.0.into(),
            expires: outcome.reply_expires_at.get(),
            first_sequence: outcome.first_sequence.get(),
            events: outcome.events.iter().map(|e| named(&e.name, &e.body)).collect(),
            reply: Bytes(&outcome.reply),
            lifecycle: match outcome.lifecycle {
                Lifecycle::Continues => LifecycleRecord::Continues,
                Lifecycle::DeletedKeepingEvents => LifecycleRecord::EndsKeepingEvents,
                Lifecycle::DeletedPurgingEvents => LifecycleRecord::EndsPurgingEvents,
            },
            effects: outcome.effects.iter().map(|e| named(&e.kind, &e.body)).collect(),
        }),
        Item::Snapshot(snapshot) => ItemRecord::Snapshot(SnapshotRecord {
            address: (&snapshot.address).into(),
            version: snapshot.version.get(),
            sequence: snapshot.sequence.get(),
            state: Bytes(&snapshot.state),
            drop_events_through: snapshot.drop_events_through.map(SequenceNumber::get),
        }),
        Item::Membership(members) => ItemRecord::Members(Bytes(members)),
        Item::CompletedEffects(effects) => ItemRecord::CompletedEffects(
            effects.iter().copied().map(EntryPlaceRecord::from).collect(),
        ),
        Item::CompletedStream(stream, before) => {
            let before = (before.term.get(), before.index.get());
            ItemRecord::CompletedStream((*stream).into(), before)
        }
        Item::DeadLetter { id, reason, response } => ItemRecord::DeadLetter {
            id: (*id).into(),
            reason,
            response: response.as_ref().map(|effect| named(&effect.kind, &effect.body)),
        },
        Item::ResolvedDeadLetter { id, is_retried } => {
            ItemRecord::ResolvedDeadLetter { id: (*id).into(), is_retried: *is_retried }
        }
        Item::DeferredResult { address, request_id, result, expires_at } => {
            ItemRecord::DeferredResult {
                address: address.into(),
                request_id,
                result: Bytes(result),
                expires: expires_at.get(),
            }
        }
        Item::CancelledTimer(address, name) => ItemRecord::CancelledTimer(address.into(), name),
        Item::SubscribedEvents { subscription, cursor, messages } => ItemRecord::SubscribedEvents {
            subscription: subscription.as_str(),
            cursor: (*cursor).into(),
            messages: messages.iter().map(event_message_record).collect(),
        },
        Item::DeletionMark => ItemRecord::DeletionMark,
        Item::DropMark => ItemRecord::DropMark,
        Item::Rejection(item) => ItemRecord::Rejection {
            address: (&item.address).into(),
            key: &item.key,
            digest: item.digest.0.into(),
            expires: item.expires_at.get(),
            rejection: (&item.rejection).into(),
        },
        Item::TimerDue { address, name, due } => {
            ItemRecord::TimerDue { address: address.into(), name, due: due.map(TimestampMs::get) }
        }
        Item::Producer(name, state) => ItemRecord::Producer(name.as_str(), state.map(Into::into)),
    }
}

fn event_message_record(message: &EventMessage) -> EventMessageRecord<'_> {
    let EventMessage { from, trace, effect } = message;
    EventMessageRecord {
        from: from.into(),
        trace: (*trace).into(),
        effect: named(&effect.kind, &effect.body),
    }
}

fn event_message(record: EventMessageRecord<'_>) -> Result<EventMessage, DecodeError> {
    let EventMessageRecord { from, trace, effect: message } = record;
    Ok(EventMessage { from: from.try_into()?, trace: trace.into(), effect: effect(message) })
}

fn entry_id((term, index): (u64, u64)) -> EntryId {
    EntryId { term: Term(term), index: LogIndex(index) }
}

fn named<'a>(name: &'a str, body: &'a [u8]) -> NamedRecord<'a> {
    NamedRecord { name, body: Bytes(body) }
}

fn effect(record: NamedRecord<'_>) -> Effect {
    Effect { kind: record.name.to_owned(), body: record.body.0.to_vec() }
}

pub(super) fn entry_of(record: EntryRecord<'_>) -> Result<Entry, DecodeError> {
    Ok(Entry {
        partition: PartitionId(record.partition),
        term: Term(record.term),
        index: LogIndex(record.index),
        appended_at: TimestampMs(record.at),
        items: record.items.into_iter().map(item_of).collect::<Result<_, _>>()?,
    })
}

fn item_of(record: ItemRecord<'_>) -> Result<Item, DecodeError> {
    Ok(match record {
        ItemRecord::Outcome(outcome) => {
            let (request_id, cause) = outcome.cause.decode()?;
            Item::Outcome(OutcomeItem {
                address: outcome.address.try_into()?,
                version: TypeVersion(outcome.version),
                request_id,
                cause,
                digest: RequestDigest(outcome.digest.into()),
                reply_expires_at: TimestampMs(outcome.expires),
                first_sequence: SequenceNumber(outcome.first_sequence),
                events: outcome
                    .events
                    .into_iter()
                    .map(|e| Event { name: e.name.to_owned(), body: e.body.0.to_vec() })
                    .collect(),
                reply: outcome.reply.0.to_vec(),
                lifecycle: match outcome.lifecycle {
                    LifecycleRecord::Continues => Lifecycle::Continues,
                    LifecycleRecord::EndsKeepingEvents => Lifecycle::DeletedKeepingEvents,
                    LifecycleRecord::EndsPurgingEvents => Lifecycle::DeletedPurgingEvents,
                },
                effects: outcome.effects.into_iter().map(effect).collect(),
            })
        }
        ItemRecord::Snapshot(snapshot) => Item::Snapshot(SnapshotItem {
            address: snapshot.address.try_into()?,
            version: TypeVersion(snapshot.version),
            sequence: SequenceNumber(snapshot.sequence),
            state: snapshot.state.0.to_vec(),
            drop_events_through: snapshot.drop_events_through.map(SequenceNumber),
        }),
        ItemRecord::Members(members) => Item::Membership(members.0.to_vec()),
        ItemRecord::CompletedEffects(effects) => {
            Item::CompletedEffects(effects.into_iter().map(EffectId::from).collect())
        }
        ItemRecord::CompletedStream(stream, before) => {
            Item::CompletedStream(stream.into(), entry_id(before))
        }
        ItemRecord::DeadLetter { id, reason, response } => Item::DeadLetter {
            id: id.into(),
            reason: reason.into(),
            response: response.map(effect),
        },
        ItemRecord::ResolvedDeadLetter { id, is_retried } => {
            Item::ResolvedDeadLetter { id: id.into(), is_retried }
        }
        ItemRecord::DeferredResult { address, request_id, result, expires } => {
            Item::DeferredResult {
                address: address.try_into()?,
                request_id: request_id.into(),
                result: result.0.to_vec(),
                expires_at: TimestampMs(expires),
            }
        }
        ItemRecord::CancelledTimer(address, name) => {
            Item::CancelledTimer(address.try_into()?, name.into())
        }
        ItemRecord::SubscribedEvents { subscription, cursor, messages } => Item::SubscribedEvents {
            subscription: subscription.into(),
            cursor: cursor.into(),
            messages: messages.into_iter().map(event_message).collect::<Result<_, _>>()?,
        },
        ItemRecord::DeletionMark => Item::DeletionMark,
        ItemRecord::DropMark => Item::DropMark,
        ItemRecord::Rejection { address, key, digest, expires, rejection } => {
            Item::Rejection(RejectionItem {
                address: address.try_into()?,
                key: key.into(),
                digest: RequestDigest(digest.into()),
                expires_at: TimestampMs(expires),
                rejection: rejection.into(),
            })
        }
        ItemRecord::TimerDue { address, name, due } => Item::TimerDue {
            address: address.try_into()?,
            name: name.into(),
            due: due.map(TimestampMs),
        },
        ItemRecord::Producer(name, state) => {
            Item::Producer(ProducerName::stored(name), state.map(Into::into))
        }
    })
}
