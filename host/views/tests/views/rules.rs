//! What events become in the tables, by the rules of the view.

use std::time::Duration;

use stead_api::{ViewError, ViewState};
use stead_model::{Description, EventKind, EventNames, TypeVersion};
use stead_views::ViewRules;

use crate::support::{Feeds, Node};

const ROWS: &str = "select json_group_array(n) ->> '$' as rows from t";

/// Applies events of `a/1` with a file. Returns the column `n` as a JSON array, and the view's problem.
async fn apply(rules: ViewRules, sql: &str, events: &[(&str, &str)]) -> (String, String) {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    events.iter().for_each(|(name, data)| feeds.add("a/1", name, data));
    let node = Node::start(directory.path(), &feeds, 1, sql);
    node.deploy_with(rules, 2, sql);
    let status = node
        .wait_for_status(|view| view.version.get() == 2 && view.state == ViewState::Ready)
        .await;
    assert_eq!(node.views.ignored_entities(&status.name), status.failed_entities);
    let rows: serde_json::Value =
        serde_json::from_str(&node.query(ROWS).await.expect("rows")).expect("JSON");
    node.stop().await;
    (rows[0]["rows"].as_str().expect("a text").into(), status.problem.unwrap_or_default())
}

fn storing(column: &str, value: &str) -> String {
    format!("create table t (n {column});\n-- on: a/b\ninsert into t values ({value});")
}

#[tokio::test]
async fn number_keeps_its_digits_or_is_refused() {
    const BIG: &str = "18446744073709551615";
    const LONG: &str = "0.1234567890123456789";
    for (column, value, number, expected) in [
        ("text", ":n", BIG, Some(format!("{BIG:?}"))),
        ("", ":n", BIG, Some(format!("{BIG:?}"))),
        ("text", ":n", LONG, Some(format!("{LONG:?}"))),
        ("text", "@data -> '$.n'", BIG, Some(format!("{BIG:?}"))),
        ("text", ":n", &format!("[{BIG}]"), Some(format!("\"[{BIG}]\""))),
        ("integer", ":n", "9007199254740993.0", Some("9007199254740993".into())),
        ("integer", ":n - 1", "9223372036854775807", Some("9223372036854775806".into())),
        ("real", ":n", "0.50000000000000000001", Some("0.5".into())),
        ("integer", ":n", BIG, None),
        ("decimal", ":n", LONG, None),
        ("text", "@data ->> '$.n'", BIG, None),
        ("", ":n + 1", BIG, None),
        ("integer", "cast(:n as integer)", BIG, None),
        ("integer", ":n + 1", "9223372036854775807", None),
    ] {
        let event = format!(r#"{{"n": {number}}}"#);
        let (rows, problem) =
            apply(ViewRules::Second, &storing(column, value), &[("b", &event)]).await;
        let case = format!("{number} as {value} in {column:?}: {problem}");
        assert_eq!(problem.contains("would lose digits in t.n"), expected.is_none(), "{case}");
        assert_eq!(rows, format!("[{}]", expected.unwrap_or_default()), "{case}");
    }
}

#[tokio::test]
async fn infinite_result_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let (_feeds, node) = crate::start_with_one_event(directory.path()).await;
    let refused = node.query("select 1e308 * 10 as n").await;
    assert!(
        matches!(&refused, Err(ViewError::Query(why)) if why.contains("infinite")),
        "{refused:?}"
    );
}

#[tokio::test]
async fn event_without_data_has_null_fields() {
    let sql = storing("", "coalesce(:n, @data ->> '$.n')");
    let applied = apply(ViewRules::Second, &sql, &[("b", ""), ("b", r#"{"n": 5}"#)]).await;
    assert_eq!(applied, ("[null,5]".into(), String::new()));
}

const CASCADE: &str = "
    create table parents (id primary key);
    create table t (n references parents on delete cascade);
    -- on: a/child
    insert into t values (:n);
    -- on: a/parent
    insert into parents values (:n);
    -- on: a/removed
    delete from parents where id = :n;";
/// The parent of row 2 never comes.
const FAMILY: [(&str, &str); 4] = [
    ("child", r#"{"n": 1}"#),
    ("child", r#"{"n": 2}"#),
    ("parent", r#"{"n": 1}"#),
    ("removed", r#"{"n": 1}"#),
];

#[tokio::test]
async fn foreign_key_has_its_action_and_no_check() {
    assert_eq!(apply(ViewRules::Second, CASCADE, &FAMILY).await, ("[2]".into(), String::new()));
}

#[tokio::test]
async fn replaced_parent_keeps_its_children() {
    let sql = CASCADE.replace("insert into parents", "insert or replace into parents");
    let events = ["parent", "child", "parent"].map(|name| (name, r#"{"n": 1}"#));
    assert_eq!(apply(ViewRules::Second, &sql, &events).await.0, "[1]");
}

#[tokio::test]
async fn deletion_that_rolls_the_transaction_back_stops_no_view() {
    let sql = "create table t (n not null);\n-- on: a/b\ninsert into t values (:n);\n\
        -- on: a/@deleted\ninsert or rollback into t values (null);";
    let (rows, problem) =
        apply(ViewRules::Second, sql, &[("b", r#"{"n": 1}"#), ("@deleted", "{}")]).await;
    assert!(rows == "[1]" && problem.contains("NOT NULL"), "{rows} {problem}");
}

/// Nodes that have only the first rules build their copies from the same definition.
#[tokio::test]
async fn first_rules_keep_their_results() {
    assert_eq!(apply(ViewRules::First, CASCADE, &FAMILY).await.0, "[1,2]");
    let events = [("b", r#"{"n": 18446744073709551615}"#), ("b", "")];
    let (rows, problem) = apply(ViewRules::First, &storing("", "typeof(:n)"), &events).await;
    assert!(rows == r#"["real"]"# && problem.contains("not JSON"), "{rows} {problem}");
}

/// The events may arrive before the node has loaded the version that has the alias.
#[tokio::test]
async fn renamed_event_waits_for_its_version_and_counts_once() {
    let directory = tempfile::tempdir().expect("a directory");
    let feeds = Feeds::new();
    *feeds.event_names.lock().expect("not poisoned") = Some(EventNames::default());
    for name in ["b", "renamed", "other"] {
        feeds.add("a/1", name, "{}");
    }
    let node = Node::start(directory.path(), &feeds, 1, &storing("", "@event"));
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(node.query(ROWS).await.is_err(), "the view has skipped the event");
    let kind = |(name, summary): (&str, &str)| EventKind {
        name: name.into(),
        summary: summary.into(),
        content_type: String::new(),
        schema: None,
    };
    let events = [("renamed", ""), ("b", "Alias of renamed."), ("other", "")].map(kind).into();
    let names = EventNames::new(&Description { events, ..Description::default() }, TypeVersion(1));
    *feeds.event_names.lock().expect("not poisoned") = Some(names);
    node.wait_for("select n from t", r#"[{"n":"b"},{"n":"b"}]"#).await;
    node.deploy(2, &storing("", "@event").replace("a/b", "a/b, a/renamed"));
    node.wait_for("select n from t", r#"[{"n":"b"},{"n":"renamed"}]"#).await;
}
