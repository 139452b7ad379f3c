//! Copies a store from one node to another, where it replaces the old one, with a power loss at
//! every write.

use std::{
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use stead_journal::{
    ImportedStore, Journal, JournalError, JournalOptions, PartitionLog, WriteCallback,
    disk::sim::{SimDisk, UnsyncedWrites},
};
use stead_model::{
    Address, Cause, Entry, EntryId, Event, Item, Lifecycle, LogIndex, OutcomeItem, PartitionCount,
    PartitionId, ProducerName, ProducerSequence, ProducerState, RequestDigest, RequestId,
    SequenceNumber, SnapshotItem, Term, TimestampMs, TypeVersion,
};

use crate::IgnoreProgress;

const PARTITION: PartitionId = PartitionId(1);
const TIMEOUT: Duration = Duration::from_secs(20);

fn open(disk: &SimDisk) -> Result<Journal, JournalError> {
    let options = JournalOptions {
        partitions: PartitionCount::new(2).expect("a count"),
        segment_bytes: 16 << 10,
        checkpoint_interval_ms: 5,
        apply_delay_ms: 0,
        cache_bytes: 4 << 20,
        ..JournalOptions::default()
    };
    Ok(Journal::open(Arc::new(disk.clone()), options, Arc::new(IgnoreProgress))?.0)
}

fn address(nth: u64) -> Address {
    format!("thing/{}", nth % 3).parse().expect("an address")
}

/// The sequence number of an entry's event. The first entry has no event.
fn sequence(index: u64) -> SequenceNumber {
    SequenceNumber((2..=index).filter(|earlier| earlier % 3 == index % 3).count() as u64)
}

/// The entry of an index, from the leader of a term.
fn entry(term: u64, index: u64) -> Arc<Entry> {
    let mut items = vec![Item::Outcome(OutcomeItem {
        address: address(index),
        version: TypeVersion(1),
        cause: Cause::client("add"),
        request_id: match index % 2 {
            0 => RequestId::Caller(format!("key-{index}").into()),
            _ => RequestId::Generated(u128::from(index) << 80),
        },
        digest: RequestDigest(u128::from(index)),
        reply_expires_at: TimestampMs(1_000_000),
        first_sequence: sequence(index),
        events: vec![Event {
            name: "happened".into(),
            body: format!("{term}-{index} {}", "x".repeat(150)).into_bytes(),
        }],
        reply: format!("{term}-{index}").into_bytes(),
        lifecycle: Lifecycle::Continues,
        effects: vec![],
    })];
    if index.is_multiple_of(20) {
        items.push(Item::Snapshot(SnapshotItem {
            address: address(index),
            version: TypeVersion(1),
            sequence: sequence(index),
            state: format!("state {index}").into_bytes(),
            drop_events_through: None,
        }));
    }
    let state =
        ProducerState { sequence: ProducerSequence(term, index), created_at: TimestampMs(1) };
    items.push(Item::Producer(ProducerName::stored(address(index).id.as_str()), Some(state)));
    if index == 1 {
        items = vec![Item::Membership(b"members".to_vec())];
    }
    let (term, index) = (Term(term), LogIndex(index));
    Arc::new(Entry {
        partition: PARTITION,
        term,
        index,
        appended_at: TimestampMs(index.get()),
        items,
    })
}

fn append(log: &PartitionLog, term: u64, from: u64, to: u64) -> Result<(), JournalError> {
    let (sender, receiver) = mpsc::channel();
    for index in from..=to {
        let sender = sender.clone();
        let callback = WriteCallback::new(move |result| {
            let _ = sender.send(result);
        });
        log.append(&[entry(term, index)], callback)?;
    }
    (from..=to).try_for_each(|_| receiver.recv_timeout(TIMEOUT).expect("the callback is called"))
}

fn vote(log: &PartitionLog) -> Result<(), JournalError> {
    let (sender, receiver) = mpsc::channel();
    let callback = WriteCallback::new(move |result| {
        let _ = sender.send(result);
    });
    log.save_vote(&b"vote".as_slice().into(), callback)?;
    receiver.recv_timeout(TIMEOUT).expect("the callback is called")
}

fn wait_applied(log: &PartitionLog, index: u64) {
    let until = Instant::now() + TIMEOUT;
    while log.applied().index.get() < index {
        assert!(Instant::now() < until, "entry {index} is not applied");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Everything that can be read from a store, as text.
fn readable_state(log: &PartitionLog) -> Vec<String> {
    let reader = log.reader();
    let mut readable_state =
        vec![format!("{:?} {:?}", log.membership(), reader.producers(None, 9))];
    for nth in 0..3 {
        let record = reader.entity(&address(nth)).expect("the store can be read");
        readable_state.push(format!("{record:?}"));
        let Some(record) = record else { continue };
        let last = record.last_sequence;
        let events = reader.events(&address(nth), SequenceNumber(1), last, 10_000, 1 << 30);
        readable_state.extend(
            events.expect("the store can be read").iter().map(|event| format!("{event:?}")),
        );
        readable_state.push(format!(
            "{:?}",
            reader.snapshot(&address(nth), last).expect("the store can be read")
        ));
    }
    for index in 2..=log.applied().index.get() {
        let Item::Outcome(outcome) = &entry(1, index).items[0] else { continue };
        let reply =
            reader.reply(&outcome.address, &outcome.request_id).expect("the store can be read");
        readable_state.push(format!("{:?}", reply.expect("the reply is retained").digest));
    }
    readable_state
}

/// A node with three hundred committed and applied entries.
fn sender() -> (SimDisk, Journal) {
    let disk = SimDisk::new();
    let journal = open(&disk).expect("the journal opens");
    let log = journal.log(PARTITION);
    vote(&log).expect("it is retained");
    append(&log, 2, 1, 300).expect("the write is durable");
    log.commit(LogIndex(300));
    wait_applied(&log, 300);
    (disk, journal)
}

/// A lagging node with ten entries. Seven are committed, the others are from an old leader.
fn receiver(disk: &SimDisk) -> Result<Journal, JournalError> {
    let journal = open(disk)?;
    let log = journal.log(PARTITION);
    vote(&log)?;
    append(&log, 2, 1, 7)?;
    append(&log, 3, 8, 10)?;
    log.commit(LogIndex(7));
    Ok(journal)
}

fn send(from: &Journal, to: &PartitionLog) -> Result<ImportedStore, JournalError> {
    let export = from.reader(PARTITION).export().expect("the store can be read");
    let mut receiving = to.import_store()?;
    let mut nth = 0;
    while let Some(chunk) = export.chunk(nth, 4 << 10).expect("the store can be read") {
        assert_eq!(
            export.chunk(nth, 4 << 10).expect("the last chunk can be read again").as_ref(),
            Some(&chunk)
        );
        assert_eq!(receiving.chunk_count(), nth);
        receiving.push_chunk(&chunk)?;
        nth += 1;
    }
    assert!(nth > 5, "the store had only {nth} chunks");
    let received = receiving.finish()?;
    assert_eq!(received.last_applied(), export.last_applied());
    Ok(received)
}

#[test]
fn imported_store_replaces_a_lagging_one() {
    let (_disk, from) = sender();
    let there = readable_state(&from.log(PARTITION));
    let disk = SimDisk::new();
    let to = receiver(&disk).expect("the journal opens");
    let log = to.log(PARTITION);
    let received = send(&from, &log).expect("the import succeeds");
    log.install_store(&received).expect("the store is installed");
    assert_eq!(readable_state(&log), there);
    let at = EntryId { term: Term(2), index: LogIndex(300) };
    let state = log.state();
    assert_eq!((state.purged_through, state.last, state.committed), (at, at, at.index));
    assert_eq!(state.vote.as_deref(), Some(b"vote".as_slice()), "the vote is kept");
    assert!(
        log.read(LogIndex(8), LogIndex(11), 1 << 20).expect("the store can be read").is_empty()
    );
    // The log continues after the imported store, also after a restart.
    append(&log, 4, 301, 320).expect("the write is durable");
    log.commit(LogIndex(320));
    wait_applied(&log, 320);
    drop((log, to));
    let disk = disk.restart_after_power_loss(UnsyncedWrites::Lost);
    let to = open(&disk).expect("the journal opens");
    let log = to.log(PARTITION);
    assert_eq!(log.state().last.index, LogIndex(320));
    log.commit(LogIndex(320));
    wait_applied(&log, 320);
    assert!(!disk.paths().iter().any(|path| path.contains("import")));
}

#[test]
fn power_loss_during_import_leaves_old_or_new_store() {
    let (_disk, from) = sender();
    let there = readable_state(&from.log(PARTITION));
    let (mut old, mut new, mut runs_without_fault) = (0, 0, 0);
    for at in 0.. {
        let mut power_lost = false;
        for unsynced in
            [UnsyncedWrites::Lost, UnsyncedWrites::Kept, UnsyncedWrites::Random(at * 3 + 1)]
        {
            let disk = SimDisk::new();
            disk.lose_power_after(at);
            let mut replaced = false;
            if let Ok(to) = receiver(&disk) {
                let log = to.log(PARTITION);
                replaced =
                    send(&from, &log).and_then(|received| log.install_store(&received)).is_ok();
            }
            power_lost |= disk.power_is_off();
            let disk = disk.restart_after_power_loss(unsynced);
            let to =
                open(&disk).unwrap_or_else(|error| panic!("point {at}, {unsynced:?}: {error}"));
            let log = to.log(PARTITION);
            if log.state().last.index == LogIndex(300) {
                new += 1;
                assert_eq!(readable_state(&log), there, "point {at}, {unsynced:?}");
            } else {
                old += 1;
                assert!(!replaced, "point {at}, {unsynced:?}: the installed store is lost");
                assert!(log.state().last.index <= LogIndex(10));
            }
        }
        runs_without_fault = if power_lost { 0 } else { runs_without_fault + 1 };
        if runs_without_fault > 3 {
            break;
        }
    }
    println!("{old} times the old store, {new} times the new one");
    assert!(old > 20 && new > 5, "{old} and {new}");
}

#[test]
fn corrupted_or_reordered_chunks_are_refused() {
    let (_disk, from) = sender();
    let export = from.reader(PARTITION).export().expect("the store can be read");
    assert!(export.chunk(1, 4 << 10).is_err(), "chunks must be requested in order");
    let first = export.chunk(0, 4 << 10).expect("the store can be read").expect("there is a chunk");
    let second =
        export.chunk(1, 4 << 10).expect("the store can be read").expect("there is a chunk");
    let disk = SimDisk::new();
    let to = open(&disk).expect("the journal opens");
    for bit in [0, 40, 77, first.len() * 8 - 1] {
        let mut flipped = first.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(
            to.import_store(PARTITION).expect("the import starts").push_chunk(&flipped).is_err(),
            "bit {bit}"
        );
    }
    assert!(
        to.import_store(PARTITION).expect("the import starts").push_chunk(&second).is_err(),
        "the first chunk is missing"
    );
    // An incomplete store is refused, and so is that of another partition.
    let mut other_import = to.import_store(PartitionId(0)).expect("the import starts");
    assert!(other_import.push_chunk(&first).is_err(), "the chunk is of another partition");
    assert!(
        to.import_store(PARTITION).expect("the import starts").finish().is_err(),
        "the import is empty"
    );
    assert_eq!(to.log(PARTITION).applied(), EntryId::default());
}
