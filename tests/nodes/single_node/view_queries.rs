//! Queries of views, and the checks of their files, run in child processes that limit their time and memory.

use std::time::Duration;

use futures::{StreamExt as _, stream::FuturesUnordered};
use http::Method;
use serde_json::json;
use stead_model::topic;
use stead_tests::{
    cli::stead,
    node::{Node, binary},
    process::{self, Process},
    recorder,
};

use super::fixture::{FEW_PARTITIONS, Fixture, assert_detail, problem};

const NOTES: &str = "
    create virtual table notes using fts5(text);
    -- on: notes/published
    insert into notes values (:text);
    -- query: search(words text)
    select snippet(notes, 0, '[', ']', '', 2) as found from notes where notes match :words;";
const QUICK_SEARCH: &str = "/views/notes/search?words=rare";
/// One call of `snippet` for this search takes many minutes.
const SLOW_SEARCH: &str = "/views/notes/search?words=a+a+a+a";

async fn start_with_notes(fixture: &Fixture) -> Node {
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    add_notes(&node).await;
    node
}

/// Deploys a view of two notes. One note has the same word very often.
async fn add_notes(node: &Node) {
    node.deploy_bytes(topic::COMPONENT, &json!({"type": "notes"})).await;
    for text in ["a ".repeat(200_000), "rare word".into()] {
        assert!(node.post("/topics/notes", &json!({"text": text})).await.status.is_success());
    }
    node.deploy_view("notes", NOTES).await;
    node.wait_until("the view has the notes", async || finds_rare_word(node).await).await;
}

async fn finds_rare_word(node: &Node) -> bool {
    let response = node.get(QUICK_SEARCH).await;
    response.status == 200 && response.json() == json!([{"found": "[rare] word"}])
}

/// Waits until a process has used a tenth of a second of processor time, which only the slow search does.
async fn wait_for_slow_search(node: &Node, pid: u32) {
    let is_busy = |process: Process| process.processor_time >= Duration::from_millis(100);
    node.wait_until("the search runs", async || Process::read(pid).is_some_and(is_busy)).await;
}

async fn wait_for_end(node: &Node, pid: u32) {
    node.wait_until("the query process has ended", async || Process::read(pid).is_none()).await;
}

/// The only query process of a node.
async fn query_process(node: &Node) -> u32 {
    assert!(finds_rare_word(node).await);
    node.wait_until("there is one query process", async || node.children().len() == 1).await;
    node.children()[0].pid
}

/// SQLite checks a time limit only between rows. So any caller could occupy all slots for queries with such searches.
#[tokio::test(flavor = "multi_thread")]
async fn hostile_search_is_stopped_at_the_time_limit() {
    let fixture = Fixture::new();
    let node = start_with_notes(&fixture).await;
    let process = query_process(&node).await;
    let other_search = async {
        wait_for_slow_search(&node, process).await;
        assert!(finds_rare_word(&node).await);
    };
    let (response, ()) = tokio::join!(node.get(SLOW_SEARCH), other_search);
    problem(&response, 504, "query-timeout");
    wait_for_end(&node, process).await;
    assert!(finds_rare_word(&node).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_query_gets_limited_memory() {
    let fixture = Fixture::new();
    let node = start_with_notes(&fixture).await;
    // All arguments of a function are in memory at the same time.
    let values: Vec<_> = (0..900).map(|nth| format!("large || {nth}")).collect();
    let table = "with t as materialized (select zeroblob(1000000) as large)";
    let sql = format!("{table} select length(max({})) as a from t", values.join(", "));
    let refused = stead(&node, &["sql", "notes", &sql]).await;
    assert!(refused.stderr.contains("more than 64 MiB of memory"), "{refused:?}");
    assert!(finds_rare_word(&node).await);
}

/// The slow queries of one view took all slots of the node.
#[tokio::test(flavor = "multi_thread")]
async fn hostile_searches_block_no_other_view() {
    let fixture = Fixture::new();
    let node = start_with_notes(&fixture).await;
    node.deploy_view("other", NOTES).await;
    let other_search = "/views/other/search?words=rare";
    node.wait_until("the view is built", async || node.get(other_search).await.status == 200).await;
    let mut searches: FuturesUnordered<_> = (0..12).map(|_| node.get(SLOW_SEARCH)).collect();
    // Frozen searches keep their slots, and leave the processors to other tests.
    let freeze_searches = async {
        loop {
            let is_busy = |child: &Process| child.processor_time >= Duration::from_millis(50);
            node.children()
                .into_iter()
                .filter(is_busy)
                .for_each(|child| process::signal(child.pid, "STOP"));
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        first = searches.next() => drop(problem(&first.expect("a response"), 429, "too-many-queries")),
        () = freeze_searches => {}
    }
    assert_eq!(node.get(other_search).await.status, 200);
    // Dropping the searches closes their connections, which stops their processes.
    drop(searches);
    node.wait_until("the view answers again", async || finds_rare_word(&node).await).await;
}

/// Checking such files took the memory of the node's views, or a core for minutes.
#[tokio::test(flavor = "multi_thread")]
async fn hostile_file_is_checked_within_limits() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    let doubled: String =
        (0..40).map(|n| format!(", t{} as (select a + a as a from t{n})", n + 1)).collect();
    let large = format!(
        "{NOTES}\n-- query: large\nwith t0 as (select text as a from notes){doubled} select a from t40"
    );
    let count = "with recursive n(i) as (select 1 union all select i + 1 from n limit 100000) select max(i) from n";
    let tables: String = (0..1_500).map(|n| format!("create table t{n} as {count};")).collect();
    for (sql, expected) in [(large, "too much memory"), (tables + NOTES, "longer than 5 s")] {
        let response = node.client.send(Method::PUT, node.admin, "/views/notes", &[], sql).await;
        assert_detail(&problem(&response.expect("a response"), 422, "view-refused"), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deployment_warns_of_unknown_events() {
    let fixture = Fixture::new();
    let node = start_with_notes(&fixture).await;
    let file = fixture.path().join("typos.sql");
    let sql = NOTES.replace("notes/published", "notes/published, notes/publish, note/published");
    std::fs::write(&file, sql).expect("written");
    let deployed = stead(&node, &["deploy", file.to_str().expect("a text")]).await;
    let warnings: Vec<_> = deployed.stderr.lines().filter(|line| line.contains("reads")).collect();
    assert_eq!((deployed.exit, warnings.len()), (0, 2), "{deployed:?}");
    assert!(warnings[0].contains("note is not deployed"), "{deployed:?}");
    assert!(warnings[1].contains("notes/publish,"), "{deployed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_query_process_is_replaced() {
    let fixture = Fixture::new();
    let node = start_with_notes(&fixture).await;
    process::signal(query_process(&node).await, "KILL");
    assert!(finds_rare_word(&node).await, "a new process replaces an idle one");
    let process = query_process(&node).await;
    process::signal(process, "KILL");
    wait_for_end(&node, process).await;
    let kill_new_process = async {
        node.wait_until("a new process runs", async || !node.children().is_empty()).await;
        process::signal(node.children()[0].pid, "KILL");
    };
    let (response, ()) = tokio::join!(node.get(SLOW_SEARCH), kill_new_process);
    problem(&response, 503, "unavailable");
    assert!(finds_rare_word(&node).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_query_process_ends_with_its_node() {
    let fixture = Fixture::new();
    let node = start_with_notes(&fixture).await;
    let process = query_process(&node).await;
    let kill_node = async {
        wait_for_slow_search(&node, process).await;
        node.signal("KILL");
    };
    let (response, ()) = tokio::join!(node.client.get(node.ingress, SLOW_SEARCH), kill_node);
    assert!(response.is_err(), "{response:?}");
    wait_for_end(&node, process).await;
}

/// Otherwise the deleted files of the view would keep their disk space.
#[tokio::test(flavor = "multi_thread")]
async fn query_process_ends_when_a_view_is_deleted() {
    let fixture = Fixture::new();
    let node = start_with_notes(&fixture).await;
    let process = query_process(&node).await;
    let deleted = node.admin_request(Method::DELETE, "/views/notes", &json!({})).await;
    assert!(deleted.status.is_success(), "{}", deleted.text());
    wait_for_end(&node, process).await;
}

/// An upgrade replaces the binary before the node restarts. The node then failed to start its child processes.
#[tokio::test(flavor = "multi_thread")]
async fn child_processes_start_after_the_binary_is_deleted() {
    let fixture = Fixture::new();
    let directory =
        tempfile::tempdir_in(binary().parent().expect("a parent")).expect("a directory");
    let (link, cache) = (directory.path().join("stead"), fixture.path().join("empty-cache"));
    std::fs::hard_link(binary(), &link).expect("a link");
    let settings = [
        FEW_PARTITIONS,
        ("STEAD_BINARY", link.to_str().expect("a text")),
        ("STEAD_NODE_COMPILE_CACHE", cache.to_str().expect("a text")),
    ];
    let node = fixture.start(&settings).await;
    drop(directory);
    recorder::deploy(&node, json!({})).await;
    add_notes(&node).await;
}
