//! Opens the file and the backup in `golden`. An earlier program has written them, so they never change.
//!
//! `STEAD_GOLDEN=make` writes them if they are missing.

mod support;

use std::{
    fs::{self, File},
    io,
    path::Path,
    sync::Arc,
    time::Duration,
};

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use serde_json::json;
use stead_api::KeyValue;
use stead_collections::{
    BackupLoader, CollectionOptions, Collections, EffectPosition, RedbStorage, Requirements, Role,
    StorageError, Write, WriteOrigin,
};
use stead_model::{
    CollectionUpdate, Consistency, EffectId, EntryId, LogIndex, NodeId, PartitionId, Term,
};
use tokio::{task::JoinHandle, time::Instant};

use crate::support::TestCluster;

const FILE: &str = "golden/collections.redb.gz";
/// The contents of the parts, as a list in postcard.
const BACKUP: &str = "golden/backup-parts";
const NODE: NodeId = NodeId(1);
const TIMEOUT: Duration = Duration::from_secs(60);

/// Each is applied to the key "old", which is in the checkpoint, and to the key "new", which is in the log.
const UPDATES: [&str; 7] = [
    r#"{"field": "count", "increment": 9007199254740993}"#,
    r#"{"field": "flag", "set": true, "ttl-ms": 60000}"#,
    r#"{"field": "name", "set": {"é": null}}"#,
    r#"{"field": "names", "set": "a"}"#,
    r#"{"field": "tags", "add": 1}"#,
    r#"{"field": "tags", "add": 2}"#,
    r#"{"field": "tags", "remove": 1}"#,
];
const VALUE: &str =
    r#"{"count":9007199254740993,"flag":true,"name":{"é":null},"names":["a"],"tags":[2]}"#;

fn start(directory: &Path, seed: u64) -> (Arc<Collections>, JoinHandle<()>) {
    let options =
        CollectionOptions { cleanup_interval: TIMEOUT, chunk_bytes: 200, ..Default::default() };
    let cluster = Arc::new(TestCluster { nodes: [NODE].into(), options, ..Default::default() });
    cluster.start(NODE, directory, Role::Primary { promotions: 0 }, seed)
}

fn requirements() -> Requirements {
    Requirements::new(None, Consistency::Local, TIMEOUT).expect("no context")
}

async fn update(
    collections: &Collections,
    key: &str,
    update: &str,
    origin: WriteOrigin,
) -> KeyValue {
    let fields = json!({"count": "counter", "flag": "flag", "name": "register", "names": "multi-value-register"});
    let settings = json!({"kind": "map", "values": "set", "fields": fields});
    let write = Write {
        collection: "profiles".into(),
        settings: Arc::new(serde_json::from_value(settings).expect("settings")),
        key: key.into(),
        update: CollectionUpdate::parse(update.as_bytes()).expect("an update"),
        origin,
    };
    collections.write(write, &requirements()).await.expect("accepted")
}

/// Applies all updates: the first as an effect, the others under idempotency keys. Returns how many were repetitions.
async fn update_all(collections: &Collections, key: &str, log_index: u64) -> usize {
    let entry = EntryId { term: Term(2), index: LogIndex(log_index) };
    let (partition, id) = (PartitionId(3), EffectId { entry, number: 0 });
    let effect = WriteOrigin::Effect(EffectPosition {
        partition,
        id,
        completed_before: entry,
        is_inherited: false,
    });
    let origins = [effect]
        .into_iter()
        .chain((1..).map(|nth: u8| collections.caller(Some(nth.to_string().into()))));
    let mut repetitions = 0;
    for (json, origin) in UPDATES.into_iter().zip(origins) {
        repetitions += usize::from(update(collections, key, json, origin).await.is_replayed);
    }
    repetitions
}

async fn back_up(collections: &Collections, position: &mut Vec<u8>, parts: &mut Vec<Vec<u8>>) {
    for _ in 0..100 {
        let part = collections.read_backup(position, Instant::now() + TIMEOUT).await;
        let part = part.expect("served").expect("a known position");
        *position = part.position.into();
        parts.push(part.content.into());
        if part.is_last {
            return;
        }
    }
    panic!("a backup ends");
}

async fn make_files() {
    let directory = tempfile::tempdir().expect("a directory");
    let (collections, task) = start(directory.path(), 1);
    let (mut position, mut parts) = Default::default();
    update_all(&collections, "old", 1).await;
    tokio::time::sleep(5 * TIMEOUT).await;
    back_up(&collections, &mut position, &mut parts).await;
    update_all(&collections, "new", 2).await;
    back_up(&collections, &mut position, &mut parts).await;
    // The file is still open, as after a crash.
    let mut file = File::open(directory.path().join("collections.redb")).expect("opened");
    let mut compressed =
        GzEncoder::new(File::create_new(FILE).expect("created"), Compression::best());
    io::copy(&mut file, &mut compressed).and_then(|_| compressed.finish()).expect("written");
    fs::write(BACKUP, postcard::to_stdvec(&parts).expect("encoded")).expect("written");
    task.abort();
}

fn restore(parts: &[Vec<u8>], directory: &Path) -> Result<(), StorageError> {
    let mut loader = BackupLoader::default();
    parts.iter().try_for_each(|part| loader.push(part))?;
    loader.finish(Box::new(RedbStorage::open(directory)), 1_000)
}

/// The copy has the values, knows the requests, and goes through further epochs.
async fn check(directory: &Path) {
    let (collections, task) = start(directory, 2);
    let epoch = collections.status().epoch;
    for (key, log_index) in [("old", 1), ("new", 2)] {
        assert_eq!(collections.read_now("profiles", key, 60_999), Ok(Some(VALUE.into())));
        assert_eq!(
            collections.read_now("profiles", key, 61_000),
            Ok(Some(VALUE.replace(r#""flag":true,"#, "")))
        );
        assert_eq!(update_all(&collections, key, log_index).await, UPDATES.len());
    }
    tokio::time::sleep(5 * TIMEOUT).await;
    assert!(collections.status().epoch >= epoch + 3);
    let counted = update(
        &collections,
        "new",
        r#"{"field": "count", "increment": 2}"#,
        WriteOrigin::Anonymous,
    )
    .await;
    assert_eq!(counted.value.as_deref(), Some("9007199254740995"));
    task.abort();
}

#[tokio::test(start_paused = true)]
async fn golden_file_and_backup_are_read() {
    if std::env::var_os("STEAD_GOLDEN").is_some_and(|mode| mode == "make")
        && !Path::new(FILE).exists()
    {
        make_files().await;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let mut file = File::create(directory.path().join("collections.redb")).expect("created");
    io::copy(&mut GzDecoder::new(File::open(FILE).expect("opened")), &mut file).expect("unpacked");
    check(directory.path()).await;

    let parts: Vec<Vec<u8>> =
        postcard::from_bytes(&fs::read(BACKUP).expect("read")).expect("parts");
    let directory = tempfile::tempdir().expect("a directory");
    assert_eq!(restore(&parts[..1], directory.path()), Err(StorageError::DamagedBackup));
    restore(&parts, directory.path()).expect("restored");
    check(directory.path()).await;
}
