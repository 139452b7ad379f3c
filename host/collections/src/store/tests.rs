use std::{path::Path, sync::Arc};

use stead_crdt::{Chunk, DeltaBuilder, Write, WriteOrigin};
use stead_model::{CollectionSettings, CollectionUpdate, CrdtKind};

use super::*;
use crate::{Message, RedbStorage, Reply, UnsentUpdates, backup};

fn open(directory: &Path) -> Store {
    let options = CollectionOptions { log_bytes_min: 500, chunk_bytes: 200, ..Default::default() };
    Store::new(Box::new(RedbStorage::open(directory)), options)
}

fn found(store: &mut Store) -> Durable {
    let durable = Durable {
        state: State::empty(4, 9),
        confirmed: VersionVector::new(4),
        ..Default::default()
    };
    store.replace(&durable).expect("stored");
    durable
}

fn add(store: &mut Store, durable: &mut Durable, key: &str, member: usize) {
    let write = Write {
        collection: "tags".into(),
        settings: Arc::new(CollectionSettings::new(CrdtKind::Set)),
        key: key.into(),
        update: CollectionUpdate::parse(format!(r#"{{"add": {member}}}"#).as_bytes())
            .expect("valid"),
        origin: WriteOrigin::Anonymous,
    };
    let mut builder = DeltaBuilder::new(&mut durable.state, 7, 1_000);
    builder.write(&write, usize::MAX).expect("accepted");
    let record = Record::Delta(encode(&builder.finish().expect("a delta")).into());
    store.append(&[record], durable, false).expect("stored");
}

/// Some restarts fall into a checkpoint, and one key is larger than a chunk.
#[test]
fn every_commit_is_found_after_a_restart() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut store = open(directory.path());
    let mut durable = found(&mut store);
    let mut interruptions = 0;
    for nth in 0..120 {
        add(&mut store, &mut durable, &(nth % 2 * nth).to_string(), nth);
        if nth % 23 == 0 || nth == 119 {
            interruptions += usize::from(store.is_checkpointing());
            drop(store);
            store = open(directory.path());
            assert_eq!(store.load().expect("loaded").durable, durable, "after {nth}");
        }
    }
    assert!(interruptions > 0 && store.checkpoint.generation > 2);
    assert_eq!(store.storage.get((LOG, 0, 0)), Ok(None), "the old log is deleted");
}

#[test]
fn changed_or_missing_row_is_reported() {
    let changed = |row| Commit { puts: vec![(row, seal((LOG, 9, 0), &0).1)], removals: Vec::new() };
    let removed = Commit { puts: Vec::new(), removals: vec![(CHUNKS, 0, 0)..(LOG, 0, 0)] };
    for damage in [changed((LOG, 0, 0)), changed(CHECKPOINT), removed] {
        let directory = tempfile::tempdir().expect("a directory");
        let mut store = open(directory.path());
        let mut durable = found(&mut store);
        add(&mut store, &mut durable, "a", 1);
        store.storage.commit(damage).expect("stored");
        assert!(matches!(store.load(), Err(StorageError::Damaged(_))));
    }
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("collections.redb"), [7; 8_192]).expect("written");
    assert!(matches!(open(directory.path()).load(), Err(StorageError::Damaged(_))));
}

#[test]
fn unsent_updates_are_written_to_a_file() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut store = open(directory.path());
    let mut durable = found(&mut store);
    add(&mut store, &mut durable, "sent", 1);
    let confirmed = &durable.state.version().clone();
    add(&mut store, &mut durable, "a\"b", 2);
    let unsent = UnsentUpdates { state: &durable.state, confirmed, now_ms: 5 };
    store.storage.keep_unsent(&unsent).expect("written");
    let lines = std::fs::read_to_string(directory.path().join("unsent-updates-5.jsonl"));
    assert_eq!(lines.expect("read").trim(), r#"{"collection":"tags","key":"a\"b","value":[2]}"#);
}

#[test]
fn stored_and_sent_forms_have_golden_bytes() {
    let lines = [
        stead_golden::samples::<Checkpoint>("Checkpoint", &[]),
        stead_golden::samples::<Record>("Record", &[]),
        stead_golden::samples::<Delta>("Delta", &[]),
        stead_golden::samples::<Message>("Message", &[]),
        stead_golden::samples::<Reply>("Reply", &[]),
        stead_golden::samples::<Chunk>("Chunk", &[]),
        stead_golden::samples::<backup::Part>("BackupPart", &[]),
        stead_golden::samples::<backup::Position>("BackupPosition", &[]),
        vec![stead_golden::line("Row", &seal((LOG, 300, 0), &"content").1)],
    ];
    stead_golden::check("golden/variants.txt", &lines.concat());
}

/// Nodes compare these hashes, so they are a format, too.
#[test]
fn hashes_have_golden_bytes() {
    let mut state = State::empty(4, 9);
    let write = Write {
        collection: "likes".into(),
        settings: Arc::new(CollectionSettings::new(CrdtKind::Counter)),
        key: "a".into(),
        update: CollectionUpdate::parse(br#"{"increment": 2, "ttl-ms": 5}"#).expect("valid"),
        origin: WriteOrigin::Caller { key: "k".into(), retention_ms: 60 },
    };
    let mut builder = DeltaBuilder::new(&mut state, 7, 1_000);
    builder.write(&write, usize::MAX).expect("accepted");
    let delta = encode(&builder.finish());
    state.advance();
    let history = [state.next_history(), state.final_history()].map(u128::to_be_bytes).concat();
    let lines = [stead_golden::line("KeyedDelta", &delta), stead_golden::line("History", &history)];
    stead_golden::check("golden/hashes.txt", &lines);
}
