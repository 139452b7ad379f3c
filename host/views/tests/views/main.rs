//! Views over partitions in memory.

#![expect(clippy::indexing_slicing, reason = "in tests a panic is how a failure shows")]

mod live_queries;
mod queries;
mod rules;
mod support;

use std::{
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use stead_api::{ViewError, ViewState};
use stead_views::PlantedBug;
use support::{Feeds, Node};

/// The sum and the number of events of each entity.
const SUMS: &str = "
    create table sums (entity text primary key, total integer not null, count integer not null);
    -- on: account/paid
    insert into sums values (@entity, :amount, 1)
        on conflict do update set total = total + excluded.total, count = count + 1;
    -- query: above(least integer)
    select entity, total from sums where total >= :least order by entity;
";
const TOTALS: &str = "select sum(total) as total, sum(count) as count from sums";

fn pay(feeds: &Feeds, account: u64, amount: u64) {
    feeds.add(&format!("account/{account}"), "paid", &format!(r#"{{"amount":{amount}}}"#));
}

/// Starts a node with a view of one event.
async fn start_with_one_event(directory: &Path) -> (Arc<Feeds>, Node) {
    let feeds = Feeds::new();
    pay(&feeds, 1, 5);
    let node = Node::start(directory, &feeds, 1, SUMS);
    node.wait_for(TOTALS, r#"[{"total":5,"count":1}]"#).await;
    (feeds, node)
}

/// Builds a view of one event on a node that then stops.
async fn build_view_of_one_event(directory: &Path) -> Arc<Feeds> {
    let (feeds, node) = start_with_one_event(directory).await;
    node.stop().await;
    feeds
}

/// Applies events while the node stops again and again. Returns the expected totals, and those of the view.
async fn totals_after_stops(bug: Option<PlantedBug>) -> (String, String) {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    let (mut total, mut count) = (0, 0);
    for round in 0..60 {
        let node = Node::start_with_bug(directory.path(), &feeds, 1, SUMS, bug);
        for _ in 0..50 {
            count += 1;
            total += count;
            pay(&feeds, count % 7, count);
        }
        tokio::time::sleep(Duration::from_micros(round * 331 % 9_000)).await;
        node.stop().await;
    }
    let node = Node::start(directory.path(), &feeds, 1, SUMS);
    let entities: Vec<String> = (0..7).map(|account| format!("account/{account}")).collect();
    let entities: Vec<&str> = entities.iter().map(String::as_str).collect();
    let mut found = node.query_after(&entities, TOTALS).await;
    let start = Instant::now();
    // Fails until the view has read all events once.
    while found.is_err() && start.elapsed() < Duration::from_secs(30) {
        tokio::time::sleep(Duration::from_millis(10)).await;
        found = node.query_after(&entities, TOTALS).await;
    }
    (format!(r#"[{{"total":{total},"count":{count}}}]"#), found.expect("the view is complete"))
}

/// A stop can fall between any two steps of a transaction.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_count_once_though_the_node_stops() {
    let (expected, found) = totals_after_stops(None).await;
    assert_eq!(found, expected);
}

/// Otherwise the test above would prove nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_and_positions_in_two_transactions_are_found() {
    for bug in [PlantedBug::PositionsBeforeRows, PlantedBug::RowsBeforePositions] {
        let (expected, found) = totals_after_stops(Some(bug)).await;
        assert_ne!(found, expected, "{bug:?}");
    }
}

/// The databases were closed after `stop` had returned. A test then truncated a file that SQLite had mapped into
/// memory, and got SIGBUS.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_node_has_no_open_files() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().canonicalize().expect("a path");
    let open_files = || -> Vec<PathBuf> {
        let descriptors = std::fs::read_dir("/proc/self/fd").expect("Linux").flatten();
        let files = descriptors.filter_map(|descriptor| std::fs::read_link(descriptor.path()).ok());
        files.filter(|file| file.starts_with(&path)).collect()
    };
    let feeds = Feeds::new();
    for count in 1..=20 {
        let node = Node::start(&path, &feeds, 1, SUMS);
        pay(&feeds, 1, 1);
        node.wait_for_status(|status| status.events == count).await;
        assert!(!open_files().is_empty());
        node.stop().await;
        assert_eq!(open_files(), [] as [PathBuf; 0]);
        // This stop may fall into the opening of the database.
        let node = Node::start(&path, &feeds, 1, SUMS);
        tokio::time::sleep(Duration::from_micros(count * 300)).await;
        node.stop().await;
        assert_eq!(open_files(), [] as [PathBuf; 0]);
    }
}

/// A node's previous process may commit its last transaction after the next process has opened the database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_count_once_though_a_database_has_two_writers() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = build_view_of_one_event(directory.path()).await;
    let nodes = [(); 2].map(|()| Node::start(directory.path(), &feeds, 1, SUMS));
    for count in 2..=20 {
        pay(&feeds, 1, 5);
        let expected = format!(r#"[{{"total":{},"count":{count}}}]"#, 5 * count);
        for node in &nodes {
            node.wait_for_status(|status| status.events == count).await;
            node.wait_for(TOTALS, &expected).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_version_replaces_the_old_one_when_it_is_built() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    for nth in 0..2_000 {
        pay(&feeds, nth % 5, 1);
    }
    let node = Node::start(directory.path(), &feeds, 1, SUMS);
    node.wait_for(TOTALS, r#"[{"total":2000,"count":2000}]"#).await;
    let doubled = SUMS.replace("(@entity, :amount, 1)", "(@entity, 2 * :amount, 1)");
    node.deploy(2, &doubled);
    loop {
        // Never an error, and never a part of the result.
        let totals = node.query(TOTALS).await.expect("a version serves");
        if totals == r#"[{"total":4000,"count":2000}]"# {
            break;
        }
        assert_eq!(totals, r#"[{"total":2000,"count":2000}]"#);
    }
    node.wait_for_status(|status| status.version.get() == 2 && status.next_version.is_none()).await;
    // The old version's files are deleted after the switch.
    node.wait_for_status(|_| {
        let mut files = std::fs::read_dir(directory.path().join("v")).expect("a directory");
        files.all(|file| file.expect("a file").file_name().to_string_lossy().starts_with("2-"))
    })
    .await;
    node.delete();
    node.wait_for_deletion().await;
    assert!(!directory.path().join("v").exists());
}

/// Otherwise callers would miss the effects of their own commands.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn query_waits_for_the_latest_events_of_an_entity() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = build_view_of_one_event(directory.path()).await;
    let node = Node::start(directory.path(), &feeds, 1, SUMS);
    node.wait_for(TOTALS, r#"[{"total":5,"count":1}]"#).await;
    for count in 1..=300 {
        pay(&feeds, 2, 1);
        let sql = "select count from sums where entity = 'account/2'";
        let rows = node.query_after(&["account/1", "account/2"], sql).await;
        assert_eq!(rows.as_deref(), Ok(&*format!(r#"[{{"count":{count}}}]"#)));
    }
    feeds.is_unavailable.store(true, Ordering::Relaxed);
    let refused = node.query_after(&["account/1"], TOTALS).await;
    assert!(matches!(refused, Err(ViewError::Unavailable(_))), "{refused:?}");
    // The view has no events of this type.
    assert!(node.query_after(&["note/1"], TOTALS).await.is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn view_is_built_again_when_its_events_were_lost() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    for nth in 0..30 {
        pay(&feeds, nth, 1);
    }
    let node = Node::start(directory.path(), &feeds, 1, SUMS);
    node.wait_for(TOTALS, r#"[{"total":30,"count":30}]"#).await;
    feeds.lose_events(2);
    pay(&feeds, 1, 1);
    let remaining = feeds.events();
    assert!(remaining < 30);
    node.wait_for(TOTALS, &format!(r#"[{{"total":{remaining},"count":{remaining}}}]"#)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_database_is_built_again() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = build_view_of_one_event(directory.path()).await;
    for file in std::fs::read_dir(directory.path().join("v")).expect("a directory") {
        std::fs::write(file.expect("a file").path(), [7; 9_000]).expect("writable");
    }
    let node = Node::start(directory.path(), &feeds, 1, SUMS);
    node.wait_for(TOTALS, r#"[{"total":5,"count":1}]"#).await;
}

/// Applying events never read the damaged pages, so queries failed for ever while the view counted as ready.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_that_only_queries_find_is_repaired() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    let sql = format!("create table fixed as select zeroblob(500000) as data;{SUMS}");
    let node = Node::start(directory.path(), &feeds, 1, &sql);
    node.wait_for_status(|status| status.state == ViewState::Ready).await;
    let path = database_path(directory.path());
    let connection = rusqlite::Connection::open(&path).expect("a database");
    connection.query_row("pragma wal_checkpoint(truncate)", [], |_| Ok(())).expect("a checkpoint");
    // Closing the file would release the locks of the view's connection, so it stays open.
    let file = std::fs::File::options().write(true).open(&path).expect("a file");
    file.write_all_at(&[7; 100_000], 200_000).expect("writable");
    let query = "select length(hex(data)) as a from fixed";
    let failed = node.query(query).await;
    assert!(
        matches!(&failed, Err(ViewError::Unavailable(why)) if why.contains("damaged")),
        "{failed:?}"
    );
    node.wait_for(query, r#"[{"a":1000000}]"#).await;
}

/// The database of a view that has one copy.
fn database_path(directory: &Path) -> PathBuf {
    let files = std::fs::read_dir(directory.join("v")).expect("a directory");
    let mut paths = files.map(|file| file.expect("a file").path());
    paths.find(|path| path.extension().is_some_and(|end| end == "sqlite")).expect("a database")
}

/// While queries overlapped, the WAL grew by all that the view wrote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overlapping_queries_leave_the_wal_bounded() {
    const BLOBS: &str = "
        create table blobs (id primary key, data);
        -- on: account/paid
        insert or replace into blobs values (1, randomblob(1000000));";
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    let node = Node::start(directory.path(), &feeds, 1, BLOBS);
    node.wait_for_status(|status| status.state == ViewState::Ready).await;
    let path = database_path(directory.path());
    let begin_read = || {
        let reader = rusqlite::Connection::open(&path).expect("a database");
        reader.execute_batch("begin; select count(*) from stead_view").expect("a snapshot");
        reader
    };
    let (mut reader, mut wal_bytes_max) = (begin_read(), 0);
    for count in 1..=40 {
        pay(&feeds, 1, 1);
        let begin = Instant::now();
        while node.views.status()[0].events < count {
            assert!(begin.elapsed() < Duration::from_secs(30), "event {count} is not applied");
            tokio::time::sleep(Duration::from_millis(10)).await;
            // The next query begins before the previous one ends.
            drop(std::mem::replace(&mut reader, begin_read()));
        }
        let wal = std::fs::metadata(path.with_extension("sqlite-wal")).expect("a WAL");
        wal_bytes_max = wal_bytes_max.max(wal.len());
    }
    assert!(wal_bytes_max < 20 << 20, "{wal_bytes_max}");
}

/// With `or fail`, SQLite keeps the rows that the statement has changed before it failed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_event_leaves_no_rows() {
    const PAIRS: &str = "
        create table amounts (amount check (amount < 10));
        -- on: account/paid
        insert or fail into amounts values (:amount), (2 * :amount);";
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    pay(&feeds, 1, 1);
    pay(&feeds, 1, 7);
    let node = Node::start(directory.path(), &feeds, 1, PAIRS);
    node.wait_for_status(|status| status.failed_entities == 1).await;
    node.wait_for("select sum(amount) as a from amounts", r#"[{"a":3}]"#).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_drop_after_the_start_is_a_problem() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    feeds.has_drops.store(true, Ordering::Relaxed);
    pay(&feeds, 1, 5);
    let node = Node::start(directory.path(), &feeds, 1, SUMS);
    assert_eq!(node.wait_for_status(|status| status.events == 1).await.problem, None);
    pay(&feeds, 1, 5);
    node.wait_for_status(|status| status.events == 2).await;
    // The view goes on, and later events don't clear the problem.
    feeds.has_drops.store(false, Ordering::Relaxed);
    pay(&feeds, 1, 5);
    let problem = node.wait_for_status(|status| status.events == 3).await.problem;
    assert!(problem.expect("a problem").contains("retention has dropped events"));
}

/// The events before the failed one count, and so do those of all other entities.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entity_is_ignored_from_its_failed_event_on() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    let sql = SUMS.replace("total integer not null", "total integer not null check (total < 100)");
    let sql =
        sql.replace("-- query", "update sums set count = count where entity = @id;\n-- query");
    for (account, amount) in [(1, 60), (2, 1), (1, 60), (2, 1), (1, 1), (2, 1)] {
        pay(&feeds, account, amount);
    }
    let node = Node::start(directory.path(), &feeds, 1, &sql);
    node.wait_for(TOTALS, r#"[{"total":63,"count":4}]"#).await;
    let status = node.wait_for_status(|status| status.failed_entities == 1).await;
    let problem = status.problem.expect("a problem");
    assert!(problem.contains("event 2 of account/1") && problem.contains("CHECK"), "{problem}");
    node.stop().await;
    // It is still ignored after a restart.
    pay(&feeds, 1, 1);
    pay(&feeds, 2, 1);
    let node = Node::start(directory.path(), &feeds, 1, &sql);
    node.wait_for(TOTALS, r#"[{"total":64,"count":5}]"#).await;
}

/// Readers whose last page was full held the permits for large pages while they waited for new events. The
/// others could not read for ten seconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_last_pages_delay_no_other_partition() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    feeds.has_large_pages.store(true, Ordering::Relaxed);
    for letter in 'a'..='x' {
        for _ in 0..100 {
            feeds.add(&format!("account/{letter}"), "paid", r#"{"amount":1}"#);
        }
    }
    let begin = Instant::now();
    let node = Node::start(directory.path(), &feeds, 1, SUMS);
    node.wait_for(TOTALS, r#"[{"total":2400,"count":2400}]"#).await;
    assert!(begin.elapsed() < Duration::from_secs(8), "{:?}", begin.elapsed());
}

/// These errors make SQLite roll back the whole transaction. The events before them were lost then.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_before_a_rolled_back_one_are_applied() {
    const NOTES: &str = "
        create table notes (entity text primary key, text text not null check (text <> 'bad'));
        -- on: note/written
        insert or rollback into notes values (@entity, :text)
            on conflict (entity) do update set text = text || excluded.text;
        -- on: note/copied
        insert or rollback into notes values (@entity, :text);
        update notes set text = text || '!' where entity = @entity;
    ";
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    let write = |event: &str, note: u64, text: &str| {
        feeds.add(&format!("note/{note}"), event, &format!(r#"{{"text":"{text}"}}"#));
    };
    for note in 0..40 {
        write("written", note, "a");
    }
    let large = "x".repeat(600_000);
    write("written", 50, &large);
    write("written", 50, &large);
    write("written", 51, "bad");
    write("copied", 52, "bad");
    write("copied", 53, "a");
    write("written", 1, "b");
    let node = Node::start(directory.path(), &feeds, 1, NOTES);
    node.wait_for("select count(*) as n from notes", r#"[{"n":42}]"#).await;
    let sql = "select group_concat(text) as t from notes where entity in ('note/1', 'note/53')";
    node.wait_for(sql, r#"[{"t":"ab,a!"}]"#).await;
    let status = node.wait_for_status(|status| status.failed_entities == 3).await;
    assert_eq!(status.events, 43);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn complete_view_serves_after_a_restart_without_leaders() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = build_view_of_one_event(directory.path()).await;
    feeds.is_unavailable.store(true, Ordering::Relaxed);
    let node = Node::start(directory.path(), &feeds, 1, SUMS);
    node.wait_for(TOTALS, r#"[{"total":5,"count":1}]"#).await;
    // A new version can't be built now, and a half-built one must not be queried.
    node.deploy(2, &SUMS.replace(":amount, 1", ":amount, 2"));
    node.wait_for_status(|status| status.next_version.is_some()).await;
    node.stop().await;
    let node = Node::start(directory.path(), &feeds, 2, &SUMS.replace(":amount, 1", ":amount, 2"));
    node.wait_for(TOTALS, r#"[{"total":5,"count":1}]"#).await;
    feeds.is_unavailable.store(false, Ordering::Relaxed);
    node.wait_for(TOTALS, r#"[{"total":5,"count":2}]"#).await;
}

/// The guide shows the view of a sample, which other tests deploy.
#[test]
fn view_in_the_guide_is_that_of_the_sample() {
    let guide = include_str!("../../../../docs/guides/views.md");
    let (_, block) = guide.split_once("```sql\n-- balances.sql\n").expect("a block");
    let (view, _) = block.split_once("```").expect("an end");
    let sample = include_str!("../../../../samples/account/balances.sql");
    assert!(sample.ends_with(view), "{view}");
    stead_views::check(view).expect("a valid view");
}
