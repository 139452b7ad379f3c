//! Tests of the sink in a directory. tests/connectors has those with S3, and with other readers.

use std::{fs, path::PathBuf, time::Duration};

use parquet::{
    file::reader::{FileReader as _, SerializedFileReader},
    record::RowAccessor as _,
};
use tempfile::TempDir;

use super::{ParquetSink, config::ParquetConfig, manifest::CommitNumber};
use crate::{
    context::Context,
    dead_letters::DeadLetters,
    error::{ErrorKind, Result},
    event::Event,
    sink::{Page, Sink as _, Written},
};

const AT_ONCE: &str = "file-age = '0s'";
const SEQUENCE_COLUMN: usize = 2;

struct Fixture(TempDir);

impl Fixture {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, relative: impl AsRef<str>) -> PathBuf {
        self.0.path().join("lake").join(relative.as_ref())
    }

    fn config(&self, settings: &str) -> Result<ParquetConfig, toml::de::Error> {
        toml::from_str(&format!("location = '{}'\n{settings}", self.path("").display()))
    }

    async fn open(&self, settings: &str) -> Result<(ParquetSink, Option<String>)> {
        ParquetSink::open(&self.config(settings).unwrap(), &context("orders")).await
    }

    async fn sink(&self, settings: &str) -> ParquetSink {
        self.open(settings).await.unwrap().0
    }

    async fn refusal(&self, settings: &str) -> String {
        self.open(settings).await.err().expect("an error").message
    }

    fn names(&self, directory: &str) -> Vec<String> {
        let entries = fs::read_dir(self.path(directory)).into_iter().flatten();
        let mut names: Vec<_> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    /// The sequence numbers in all published files.
    fn published(&self) -> Vec<i64> {
        let files = self.names("data").into_iter().map(|name| {
            SerializedFileReader::new(fs::File::open(self.path("data").join(name)).unwrap())
        });
        let rows = files.flat_map(|file| file.unwrap().into_iter());
        rows.map(|row| row.unwrap().get_long(SEQUENCE_COLUMN).unwrap()).collect()
    }
}

fn context(name: &str) -> Context {
    Context { name: name.into(), timeout: Duration::from_secs(30) }
}

/// Writes the events with these numbers. The cursor is the end of the range.
async fn write(sink: &mut ParquetSink, numbers: std::ops::Range<u64>) -> Result<Written> {
    let event = |n| Event::example("order/7", n, "placed", &format!("{{\"amount\": {n}.5}}"));
    let page = Page { cursor: numbers.end.to_string(), events: numbers.map(event).collect() };
    sink.write(&page, &DeadLetters::none()).await
}

#[tokio::test]
async fn buffered_rows_are_stored_only_with_their_cursor() {
    let fixture = Fixture::new();
    let mut sink = fixture.sink("").await;
    assert_eq!(write(&mut sink, 1..1).await.unwrap(), Written::Stored);
    assert_eq!(write(&mut sink, 1..3).await.unwrap(), Written::Buffered);
    drop(sink);

    let (mut sink, cursor) = fixture.open("").await.unwrap();
    assert_eq!((cursor.as_deref(), fixture.published()), (Some("1"), vec![]));
    write(&mut sink, 1..4).await.unwrap();
    sink.close().await.unwrap();
    let (_, cursor) = fixture.open("").await.unwrap();
    assert_eq!((cursor.as_deref(), fixture.published()), (Some("4"), vec![1, 2, 3]));
}

#[tokio::test]
async fn old_file_is_committed_without_further_events() {
    let fixture = Fixture::new();
    let mut sink = fixture.sink("file-age = '1h'").await;
    write(&mut sink, 1..2).await.unwrap();
    write(&mut sink, 2..3).await.unwrap();
    assert_eq!(sink.tick().await.unwrap(), Written::Buffered);
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(3600)).await;
    assert_eq!(sink.tick().await.unwrap(), Written::Stored);
    assert_eq!(fixture.published(), [1, 2]);
}

#[tokio::test]
async fn files_roll_at_their_size() {
    let fixture = Fixture::new();
    let mut sink = fixture.sink("file-size = '32KiB'\nfile-age = '1h'").await;
    for page in 0..100 {
        write(&mut sink, page * 100..(page + 1) * 100).await.unwrap();
    }
    let names = fixture.names("data");
    assert!(names.len() > 3, "{names:?}");
    for name in &names[1..] {
        let file = fs::File::open(fixture.path("data").join(name)).unwrap();
        let size = file.metadata().unwrap().len();
        assert!((32 << 10..64 << 10).contains(&size), "{size}");
        assert!(SerializedFileReader::new(file).unwrap().num_row_groups() > 1);
    }
    sink.close().await.unwrap();
    assert_eq!(fixture.published(), (0..10_000).collect::<Vec<_>>());
}

#[tokio::test]
async fn stale_instance_commits_nothing() {
    let fixture = Fixture::new();
    let mut stale = fixture.sink(AT_ONCE).await;
    write(&mut stale, 1..3).await.unwrap();
    let mut current = fixture.sink(AT_ONCE).await;
    assert_eq!(write(&mut stale, 3..6).await.unwrap_err().kind, ErrorKind::Fenced);
    write(&mut current, 3..5).await.unwrap();
    assert_eq!(fixture.published(), [1, 2, 3, 4]);
    assert_eq!(fixture.names("_staging"), [""; 0]);
}

#[tokio::test]
async fn next_instance_publishes_a_committed_file() {
    let fixture = Fixture::new();
    let mut sink = fixture.sink(AT_ONCE).await;
    // A file in place of the directory interrupts the commit after the manifest.
    fs::write(fixture.path("data"), "").unwrap();
    write(&mut sink, 1..3).await.unwrap_err();
    fs::remove_file(fixture.path("data")).unwrap();

    let (_, cursor) = fixture.open("").await.unwrap();
    assert_eq!((cursor.as_deref(), fixture.published()), (Some("3"), vec![1, 2]));
}

#[tokio::test]
async fn only_files_that_can_never_commit_are_deleted() {
    let fixture = Fixture::new();
    fixture.sink("").await;
    let kept = ["00000000000000000003-c", "notes"];
    fs::create_dir(fixture.path("_staging")).unwrap();
    for name in ["00000000000000000002-a", "00000000000000000002-b#1"].iter().chain(&kept) {
        fs::write(fixture.path("_staging").join(name), "").unwrap();
    }
    fixture.sink("").await;
    assert_eq!(fixture.names("_staging"), kept);
    assert_eq!(fixture.names("data"), [""; 0]);
}

#[tokio::test]
async fn deleted_manifests_repeat_no_rows() {
    let fixture = Fixture::new();
    let mut sink = fixture.sink(AT_ONCE).await;
    for number in 1..10 {
        write(&mut sink, number..number + 1).await.unwrap();
    }
    for number in [3, 1] {
        fs::remove_file(fixture.path(CommitNumber(number).manifest_path())).unwrap();
        assert_eq!(fixture.open("").await.unwrap().1.as_deref(), Some("10"));
    }
    fs::remove_dir_all(fixture.path("_manifests")).unwrap();
    assert!(fixture.refusal("").await.contains("has files in data, but none in _manifests"));
}

#[tokio::test]
async fn manifest_of_format_1_is_read_and_others_are_refused() {
    let fixture = Fixture::new();
    fs::create_dir_all(fixture.path("_manifests")).unwrap();
    let store = |text: &str| fs::write(fixture.path("_manifests/00000000000000000001.json"), text);
    let manifest = r#"{"format":1,"number":1,"connector":"orders","instance":"00000000000000ab",
        "cursor":"c","file":null,"rows":0,"columns":{"amount":"decimal(9,2)"}}"#;
    for damaged in ["", &manifest.replace("\"format\":1", "\"format\":2")] {
        store(damaged).unwrap();
        assert!(fixture.refusal("").await.contains("is damaged, or was written by a newer"));
    }
    store(manifest).unwrap();
    let (_, cursor) = fixture.open("columns.amount = 'decimal(9, 2)'").await.unwrap();
    assert_eq!(cursor.as_deref(), Some("c"));
}

#[tokio::test]
async fn location_keeps_its_connector_and_its_types() {
    let fixture = Fixture::new();
    fixture.sink("columns.amount = 'double'").await;
    fixture.sink("columns.note = 'string'").await;
    for name in ["amount", "Amount"] {
        let refusal = fixture.refusal(&format!("columns.{name} = 'integer'")).await;
        assert!(refusal.contains(&format!("{name:?} is double")), "{refusal}");
    }
    let other = ParquetSink::check(&fixture.config("").unwrap(), &context("other")).await;
    assert!(other.unwrap_err().message.contains("belongs to the connector \"orders\""));
}

#[tokio::test]
async fn unfit_value_stops_a_sink_without_dead_letters() {
    let fixture = Fixture::new();
    let mut sink = fixture.sink("columns.amount = 'integer'").await;
    let error = write(&mut sink, 1..2).await.unwrap_err();
    assert!(error.message.contains("\"amount\" needs a whole number"), "{error}");
    assert!(error.message.contains("order/7"), "{error}");
    assert_eq!(fixture.open("").await.unwrap().1, None);
}

#[tokio::test]
async fn events_without_fields_get_rows_with_nulls() {
    let fixture = Fixture::new();
    let mut sink = fixture.sink("columns.amount = 'integer'").await;
    let bodies = ["", "null", "{}", "7", "{\"amount\": null}"];
    let events = (1..).zip(bodies).map(|(n, body)| Event::example("order/7", n, "closed", body));
    let page = Page { events: events.collect(), cursor: "c".into() };
    sink.write(&page, &DeadLetters::none()).await.unwrap();
    assert_eq!(fixture.published(), [1, 2, 3, 4, 5]);
}

#[tokio::test]
async fn check_creates_nothing() {
    let (fixture, context) = (Fixture::new(), context("orders"));
    let config = fixture.config("").unwrap();
    ParquetSink::check(&config, &context).await.unwrap();
    assert_eq!(ParquetSink::stored_cursor(&config, &context).await.unwrap(), None);
    assert!(!fixture.path("").exists());
}

#[test]
fn check_names_unfit_values_and_absent_fields() {
    let sample = [(1, r#"{"amount": 5}"#), (2, r#"{"amount": 5.5, "note": null}"#)]
        .map(|(n, body)| Event::example("order/7", n, "placed", body));
    let check = |columns: &str, sample: &[Event]| {
        let config = Fixture::new().config(&format!("columns = {{ {columns} }}")).unwrap();
        ParquetSink::check_events(&config, sample).map(|findings| findings.join("\n"))
    };
    assert_eq!(check("amount = 'double', note = 'string'", &sample).unwrap(), "");
    assert_eq!(check("amout = 'date'", &[]).unwrap(), "");
    for (columns, expected) in [
        ("amount = 'integer'", "warning: 1 of 2 events don't fit `columns`; order/7/2: the column"),
        ("amout = 'integer'", "warning: the column \"amout\" stays empty: none of 2 events"),
    ] {
        let findings = check(columns, &sample).unwrap();
        assert!(findings.starts_with(expected), "{findings}");
    }
    let error = check("amount = 'date'", &sample).unwrap_err();
    assert!(error.message.contains("order/7/1: the column \"amount\" needs a date"), "{error}");
}

#[test]
fn invalid_settings_are_explained() {
    for (settings, expected) in [
        ("columns.Time = 'timestamp'", "OTHER_NAME = { type = \"timestamp\", field = \"Time\" }"),
        ("columns = { a = 'json', A = 'json' }", "empty or taken"),
        ("columns.a = 'int'", "column \"a\": unknown type \"int\""),
        ("columns.a = { type = 'json', field = 'b', null = true }", "expected a type"),
        ("file-size = '2GiB'", "from 32KiB to 1GiB"),
        ("file-size = '1KiB'", "from 32KiB to 1GiB"),
        ("file-age = '25h'", "at most 24h"),
    ] {
        let error = Fixture::new().config(settings).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
