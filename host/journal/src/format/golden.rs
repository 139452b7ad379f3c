//! Checks the encoding of every stored value against a golden file; see
//! `tests/golden/README.md`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use stead_model::{
    Address, Cause, Effect, EffectId, Entry, EntryId, Event, EventMessage, FeedPosition, Item,
    Lifecycle, LogIndex, MessageId, MessageStream, OutcomeItem, PartitionCount, PartitionId,
    ProducerSequence, ProducerState, RequestDigest, RequestId, Sender, SequenceNumber,
    SnapshotItem, SpanId, SubscriptionCursor, Term, TimerId, TimestampMs, TraceContext, TraceId,
    TypeVersion,
};

use super::{
    Bytes, Extension, Kind,
    cause::CauseRecord,
    identity,
    ids::{AddressRecord, CursorRecord, ProducerRecord},
    record::{self, Record},
    seal,
    segment::{GroupHeader, SegmentHeader, encode_header},
    store::{
        BlockChecksumsRow, BlockedQueueRow, DeadLetterRow, DeletionMark, Deletions, EffectRow,
        EntityRow, EventRow, MembershipRow, OutcomeRow, OutcomesRow, PurgeRow, RejectionRecord,
        ReplyDetails, ReplyRow, SnapshotRow, StateRow, TimerRow,
    },
    unseal,
};
use crate::{
    disk::{Disk, SECTOR_BYTES, sim::SimDisk},
    log::{SegmentReader, SegmentWriter},
    options::Identity,
};

fn golden(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name)
}

/// Checks that an encoded value equals its golden file. Returns the file's bytes, to be decoded.
#[track_caller]
fn check(name: &str, encoded: &[u8]) -> Vec<u8> {
    let path = golden(name);
    if !path.exists() && std::env::var("STEAD_GOLDEN").as_deref() == Ok("make") {
        fs::write(&path, encoded).expect("the golden file can be written");
    }
    let stored = fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    assert!(
        stored == encoded,
        "{name}: the format has changed; see tests/golden/README.md\nstored  {}\nencoded {}",
        stored.escape_ascii(),
        encoded.escape_ascii()
    );
    stored
}

/// Checks the encoding and the decoding of a row. Compares debug texts, because a decoded row
/// borrows its bytes.
#[track_caller]
fn check_row<T>(name: &str, kind: Kind, key: &[u8], row: &T)
where
    T: Serialize + std::fmt::Debug + for<'a> DecodedText<'a>,
{
    let stored = check(name, &seal(kind, key, row));
    assert_eq!(T::decoded_text(kind, key, &stored), format!("{row:?}"), "{name}");
}

/// Decodes a row and returns its debug text.
trait DecodedText<'a> {
    fn decoded_text(kind: Kind, key: &[u8], bytes: &'a [u8]) -> String;
}

macro_rules! decoded_text {
    ($($row:ty => $read:ty),+) => {
        $(impl<'a> DecodedText<'a> for $row {
            fn decoded_text(kind: Kind, key: &[u8], bytes: &'a [u8]) -> String {
                fn read<'a, T: Deserialize<'a> + std::fmt::Debug>(
                    kind: Kind, key: &[u8], bytes: &'a [u8],
                ) -> String {
                    format!("{:?}", unseal::<T>(kind, key, bytes).expect("the value is valid"))
                }
                read::<$read>(kind, key, bytes)
            }
        })+
    };
}

decoded_text! {
    StateRow => StateRow,
    EntityRow => EntityRow,
    PurgeRow => PurgeRow,
    EventRow<'static> => EventRow<'a>,
    SnapshotRow<'static> => SnapshotRow<'a>,
    ReplyRow<'static> => ReplyRow<'a>,
    EffectRow<'static> => EffectRow<'a>,
    TimerRow<'static> => TimerRow<'a>,
    OutcomesRow<'_> => OutcomesRow<'a>,
    DeadLetterRow<'static> => DeadLetterRow<'a>,
    (u64, u64) => (u64, u64),
    BlockedQueueRow => BlockedQueueRow,
    CursorRecord => CursorRecord,
    (ProducerRecord, u64) => (ProducerRecord, u64),
    MembershipRow<'static> => MembershipRow<'a>,
    BlockChecksumsRow<'static> => BlockChecksumsRow<'a>
}

const CLUSTER: u128 = 0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10;
const NODE: u128 = 0xf0f1_f2f3_f4f5_f6f7_f8f9_fafb_fcfd_feff;
const AT: TimestampMs = TimestampMs(1_700_000_000_123);

const ENTRY: EntryId = EntryId { term: Term(7), index: LogIndex(1 << 40) };

const MESSAGE: MessageId = MessageId {
    stream: MessageStream { partition: PartitionId(4_095), is_response: true },
    effect: EffectId { entry: ENTRY, number: 300 },
};

fn address(text: &str) -> Address {
    text.parse().expect("an address")
}

fn outcome(nth: u64, request: RequestId, lifecycle: Lifecycle) -> Item {
    Item::Outcome(OutcomeItem {
        address: address("cart/é/42"),
        version: TypeVersion(300),
        cause: cause(&request),
        request_id: request,
        digest: RequestDigest(0xdead_beef << 64 | u128::from(nth)),
        reply_expires_at: AT.plus_ms(86_400_000),
        first_sequence: SequenceNumber(nth),
        events: (0..nth)
            .map(|at| Event { name: format!("added-{at}"), body: vec![at as u8; 3] })
            .collect(),
        reply: vec![0xff; nth as usize],
        lifecycle,
        effects: vec![Effect { kind: "email".into(), body: b"recipient".to_vec() }],
    })
}

/// A cause that fits to a request.
fn cause(request: &RequestId) -> Cause {
    let context = |parent, is_sampled| TraceContext { trace_id: TraceId(NODE), parent, is_sampled };
    let (sender, trace) = match request {
        RequestId::Caller(_) => (Sender::Client, Some(context(Some(SpanId(300)), true))),
        RequestId::Generated(_) | RequestId::Produced(..) => (Sender::Client, None),
        RequestId::Message(id) if id.stream.is_response => {
            (Sender::Response, Some(context(None, false)))
        }
        RequestId::Message(_) => (Sender::Entity(address("cart/1")), None),
        RequestId::Timer(timer) => (Sender::Timer(timer.name.clone()), None),
    };
    Cause { command: "add".into(), sender, trace }
}

/// An entry with every kind of item, request and lifecycle.
fn complete_entry() -> Entry {
    let snapshot = |drop| {
        Item::Snapshot(SnapshotItem {
            address: address("cart/é/42"),
            version: TypeVersion(1),
            sequence: SequenceNumber(u64::MAX),
            state: b"state".to_vec(),
            drop_events_through: drop,
        })
    };
    let dead_letter =
        |response| Item::DeadLetter { id: MESSAGE.effect, reason: "it traps".into(), response };
    let message =
        MessageId { stream: MessageStream { is_response: false, ..MESSAGE.stream }, ..MESSAGE };
    let timer = TimerId { name: "remind".into(), set_by: MESSAGE.effect, due: AT };
    Entry {
        partition: PartitionId(4_095),
        term: Term(7),
        index: LogIndex(1 << 40),
        appended_at: AT,
        items: vec![
            outcome(2, RequestId::Caller("order-7".into()), Lifecycle::Continues),
            outcome(1, RequestId::Generated(NODE), Lifecycle::DeletedKeepingEvents),
            outcome(0, RequestId::Generated(0), Lifecycle::DeletedPurgingEvents),
            snapshot(None),
            snapshot(Some(SequenceNumber(300))),
            outcome(0, RequestId::Message(MESSAGE), Lifecycle::Continues),
            Item::CompletedEffects(vec![MESSAGE.effect, EffectId::default()]),
            Item::CompletedStream(MESSAGE.stream, ENTRY),
            Item::CancelledTimer(address("cart/é/42"), "remind".into()),
            dead_letter(None),
            dead_letter(Some(Effect { kind: "message".into(), body: b"{}".to_vec() })),
            Item::ResolvedDeadLetter { id: MESSAGE.effect, is_retried: true },
            outcome(0, RequestId::Timer(Box::new(timer)), Lifecycle::Continues),
            outcome(0, RequestId::Message(message), Lifecycle::Continues),
            Item::DeferredResult {
                address: address("cart/é/42"),
                request_id: "deferred order-7".into(),
                result: vec![0, 255],
                expires_at: AT,
            },
            Item::SubscribedEvents {
                subscription: "order/carts".into(),
                cursor: SubscriptionCursor {
                    epoch: 2,
                    position: FeedPosition { entry: ENTRY, number: 300 },
                },
                messages: vec![EventMessage {
                    from: address("cart/é/42"),
                    trace: TraceContext { trace_id: TraceId(NODE), parent: None, is_sampled: true },
                    effect: Effect { kind: "message".into(), body: b"{}".to_vec() },
                }],
            },
        ],
    }
}

fn header() -> SegmentHeader {
    let last = |partition, term, index| {
        (PartitionId(partition), EntryId { term: Term(term), index: LogIndex(index) })
    };
    SegmentHeader {
        cluster: CLUSTER,
        node: NODE,
        salt: 0x1122_3344_5566_7788,
        first_record: 1_000,
        last_entries: [last(0, 1, 5), last(4_095, 7, (1 << 40) - 1)].into(),
        compacted_until: None,
    }
}

/// Entries are also sent to other replicas. Every variant of their items has golden bytes.
#[test]
fn every_variant_of_an_entry_has_golden_bytes() {
    let lines = stead_golden::samples::<super::entry::EntryRecord<'_>>("Entry", &[]);
    stead_golden::check(golden("entry-variants.txt"), &lines);
}

#[test]
fn identity_matches_golden_file() {
    let value = Identity {
        cluster: CLUSTER,
        node: NODE,
        partitions: PartitionCount::new(64).expect("a count"),
        created_at: AT,
    };
    let stored = check("identity", &identity::encode(&value));
    assert_eq!(identity::decode(&stored), Ok(value));
}

#[test]
fn entry_record_matches_golden_file() {
    let mut record = record::entry(&complete_entry());
    record::number(&mut record, 1_234);
    let stored = check("log-record", &record);
    assert_eq!(record::decode(&stored, 1_234), Ok(Record::Entry(complete_entry())));
}

#[test]
fn empty_entry_record_matches_golden_file() {
    let value = Entry { items: vec![], ..complete_entry() };
    let mut record = record::entry(&value);
    record::number(&mut record, 1);
    let stored = check("log-record-empty", &record);
    assert_eq!(record::decode(&stored, 1), Ok(Record::Entry(value)));
}

#[test]
fn other_log_records_match_golden_files() {
    let after = EntryId { term: Term(7), index: LogIndex(1 << 40) };
    let members = Entry { items: vec![Item::Membership(b"members".to_vec())], ..complete_entry() };
    let partition = PartitionId(4_095);
    let commits = vec![(PartitionId(0), LogIndex(5)), (partition, LogIndex(1 << 40))];
    let records = [
        ("log-record-membership", record::entry(&members), Record::Entry(members.clone())),
        (
            "log-record-truncation",
            record::truncation(partition, after),
            Record::Truncation(partition, after),
        ),
        ("log-record-reset", record::reset(partition, after), Record::Reset(partition, after)),
        (
            "log-record-vote",
            record::vote(partition, b"vote"),
            Record::Vote(partition, b"vote".to_vec()),
        ),
        (
            "log-record-commits",
            record::commits(commits.iter().copied()),
            Record::Commits(commits.clone()),
        ),
    ];
    for (name, mut encoded, meaning) in records {
        record::number(&mut encoded, 1_234);
        let stored = check(name, &encoded);
        assert_eq!(record::decode(&stored, 1_234), Ok(meaning), "{name}");
    }
}

#[test]
fn segment_headers_match_golden_files() {
    let compacted = SegmentHeader { compacted_until: Some(1 << 40), ..header() };
    for (name, header) in [("segment-header", header()), ("segment-header-compacted", compacted)] {
        let stored = check(name, &encode_header(&header));
        assert_eq!(stored.len() as u64, SECTOR_BYTES);
        let disk = SimDisk::new();
        disk.put("log/00000000000000001000.log", stored);
        let path = crate::log::path_of(1_000);
        let reader =
            SegmentReader::open(&disk, &path).expect("the segment is valid").expect("it exists");
        assert_eq!(*reader.header(), header);
    }
}

#[test]
fn group_header_and_trailer_match_golden_file() {
    let group = GroupHeader {
        salt: 0x1122_3344_5566_7788,
        offset: 512,
        first_record: 1_000,
        count: 2,
        length: 777,
    };
    let stored = check("group-header", &[group.encode().as_slice(), &group.trailer()].concat());
    let header = stored.first_chunk().expect("48 bytes");
    assert_eq!(GroupHeader::decode(header, group.salt, group.offset), Some(group));
}

/// Header, a group of two records, one of one, and a mark.
#[test]
fn segment_matches_golden_file() {
    let disk = SimDisk::new();
    let path = crate::log::path_of(1_000);
    let segment = SegmentWriter::create(&disk, path.clone(), &header(), 8 << 10);
    let mut segment = segment.expect("it is created");
    let last = Entry { index: LogIndex((1 << 40) + 2), items: vec![], ..complete_entry() };
    let middle = Entry { index: LogIndex((1 << 40) + 1), ..complete_entry() };
    let record = |value: &Entry, number| {
        let mut record = record::entry(value);
        record::number(&mut record, number);
        record
    };
    let first_group = [record(&complete_entry(), 1_000), record(&middle, 1_001)];
    let mut buffer = Vec::new();
    segment.write(1_000, &first_group, &mut buffer).expect("the group is written");
    segment.write(1_002, &[record(&last, 1_002)], &mut buffer).expect("the group is written");
    segment.write(1_003, &[], &mut buffer).expect("the group is written");
    let stored = check("segment.log", &disk.contents(&path).expect("it exists"));

    let disk = SimDisk::new();
    disk.make_dir("log").expect("it is created");
    disk.put(&path, stored);
    let reader =
        SegmentReader::open(&disk, &path).expect("the segment is valid").expect("it exists");
    let mut found = Vec::new();
    let scan = reader.records(true, |_, record| {
        found.push(record);
        Ok(())
    });
    let scan = scan.expect("the segment is valid");
    assert_eq!(found, [complete_entry(), middle, last].map(Record::Entry));
    assert_eq!(
        (scan.next_record, scan.ends_with_marker),
        (1_003, true),
        "the marker is recognized"
    );
}

#[test]
fn store_rows_match_golden_files() {
    let state = StateRow {
        node: NODE.into(),
        partition: 63,
        partitions: 64,
        term: 7,
        index: 1 << 40,
        next_ordinal: 1_001,
        next_purge: 3,
        next_check: 1 << 30,
        due_checks: 4,
    };
    check_row("row-state", Kind::StoreState, &[], &state);
    let entity = EntityRow {
        ordinal: 1_000,
        last_sequence: 300,
        deleted_through: 200,
        first_stored: 128,
        deletions: Extension::default(),
    };
    check_row("row-entity", Kind::Entity, b"cart\x0042", &entity);
    let deletions =
        Extension(Deletions { index: 1 << 40, effects: 300, purges: 2, is_absent: true });
    check_row(
        "row-entity-deleted",
        Kind::Entity,
        b"cart\x0042",
        &EntityRow { deletions, ..entity },
    );
    let event = EventRow {
        entry: 1 << 40,
        at: AT.get(),
        version: 300,
        name: "added",
        body: Bytes(&[0, 1, 2, 255]),
    };
    check_row("row-event", Kind::Event, &[1; 16], &event);
    let snapshot = SnapshotRow { at: AT.get(), version: 2, state: Bytes(b"state") };
    check_row("row-snapshot", Kind::Snapshot, &[2; 16], &snapshot);
    let reply = || ReplyRow {
        ordinal: 1_000,
        digest: CLUSTER.into(),
        sequence: 300,
        expires: AT.get() + 1,
        reply: Bytes(b"reply"),
        details: Extension::default(),
    };
    let (code, message, details) =
        ("sold-out".into(), "It is sold out.".into(), Some(b"[1]".into()));
    let rejection = stead_model::Rejection { status: 409, code, message, details };
    check("row-rejection", &seal(Kind::Rejection, &[], &RejectionRecord::from(&rejection)));
    let details = Extension(ReplyDetails { is_rejection: true, purges: 300 });
    let rejected = ReplyRow { details, ..reply() };
    check_row("row-caller-rejection", Kind::CallerReply, b"\0\0\0\0\0\0\0\x01key", &rejected);
    check_row("row-generated-reply", Kind::GeneratedReply, &[3; 24], &reply());
    check_row("row-message-reply", Kind::MessageReply, &[6; 24], &reply());
    check_row("row-completed-stream", Kind::CompletedStream, &[7; 4], &(7, 1 << 40));
    let cart = AddressRecord { entity_type: "cart", id: "42" };
    let context = |parent| TraceContext { trace_id: TraceId(NODE), parent, is_sampled: true };
    let effect = EffectRow {
        from: cart,
        trace: context(None).into(),
        kind: "message",
        body: Bytes(b"{}"),
        subscription: Some("order/carts"),
    };
    let timer = TimerRow {
        address: cart,
        trace: Some(context(Some(SpanId(300))).into()),
        due: AT.get(),
        every: 60_000,
        cron: "",
        set_by: (7, 1 << 40, 300),
        command: "remind",
        body: Bytes(b"{}"),
    };
    let (request_id, cause) = (RequestId::Message(MESSAGE), Cause::client("add"));
    let outcome = |rejection: Option<&str>| OutcomeRow {
        ordinal: 1_000,
        address: cart,
        cause: CauseRecord::new(&request_id, &cause),
        first_sequence: 300,
        events: 2,
        first_effect: 128,
        effects: 3,
        rejection: rejection.map(Into::into),
    };
    let outcomes = OutcomesRow {
        term: 7,
        at: AT.get(),
        begins_term: true,
        outcomes: vec![outcome(None), outcome(Some("sold-out"))],
        marks: Extension::default(),
    };
    check_row("row-outcomes", Kind::Outcomes, &[10; 8], &outcomes);
    let marks = Extension(vec![DeletionMark { outcome: 1, version: 300 }]);
    check_row("row-outcomes-marked", Kind::Outcomes, &[10; 8], &OutcomesRow { marks, ..outcomes });
    let letter = DeadLetterRow { at: AT.get(), reason: "it traps", effect: Bytes(&[1, 2, 255]) };
    check_row("row-dead-letter", Kind::DeadLetter, &[9; 20], &letter);
    check_row("row-timer", Kind::Timer, b"\0\0\0\0\0\0\0\x01key", &timer);
    check_row("row-effect", Kind::Effect, &[8; 20], &effect);
    check_row("row-parked-event", Kind::ParkedEvent, &[8; 20], &effect);
    let queue = BlockedQueueRow {
        first: 1 << 62,
        end: (1 << 62) + 7,
        last_requeued: Some((3, 300, 1 << 31)),
    };
    check_row("row-blocked-queue", Kind::BlockedQueue, b"order/carts\0cart/42\0", &queue);
    let cursor = CursorRecord::from(SubscriptionCursor {
        epoch: 2,
        position: FeedPosition { entry: ENTRY, number: 300 },
    });
    check_row("row-subscription", Kind::Subscription, b"order/carts", &cursor);
    let producer = ProducerState { sequence: ProducerSequence(1 << 40, 300), created_at: AT };
    let producer = (ProducerRecord::from(producer), AT.get() + 1);
    check_row("row-producer", Kind::Producer, b"kafka/orders", &producer);
    check_row("row-drop", Kind::Drop, &[11; 24], &(7, 1 << 40));
    check_row("row-caller-reply", Kind::CallerReply, b"\0\0\0\0\0\0\0\x01key", &reply());
    let purge = PurgeRow { ordinal: 1_000, from: 1, through: 127 };
    check_row("row-purge", Kind::Purge, &[4; 8], &purge);
    let members = MembershipRow { term: 7, index: 1 << 40, members: Bytes(b"members") };
    check_row("row-membership", Kind::Membership, &[], &members);
    let sums =
        BlockChecksumsRow { slots: Bytes(&[5; 256]), checksums: Bytes(&[0, 0, 0, 0, 1, 2, 3, 4]) };
    check_row("block-checksums", Kind::BlockChecksums, &[], &sums);
}
