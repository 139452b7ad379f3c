//! Queries of views: their parameters and limits.

use std::{process::Command, sync::Arc};

use stead_api::{ViewError, ViewParameter, ViewQuery};
use stead_views::{ViewOptions, Views};

use crate::{
    SUMS, pay,
    support::{Feeds, Node, QUERY_WORKER, name},
};

const ENDLESS: &str = "with recursive n(i) as (select 1 union all select i + 1 from n)";

async fn node_with_sums(directory: &std::path::Path) -> Node {
    let feeds = Feeds::new();
    for account in 1..=3 {
        pay(&feeds, account, account);
    }
    let node = Node::start(directory, &feeds, 1, SUMS);
    node.wait_for("select count(*) as n from sums", r#"[{"n":3}]"#).await;
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn named_query_checks_its_arguments() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_with_sums(directory.path()).await;
    let query = async |query: &str, arguments: &[(&str, &str)]| {
        let arguments = arguments.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let query = ViewQuery::Named { name: query.into(), arguments: arguments.collect() };
        node.views.query(name(), query, &[]).await
    };
    let rows = query("above", &[("least", "2")]).await.expect("rows");
    let expected = r#"[{"entity":"account/2","total":2},{"entity":"account/3","total":3}]"#;
    assert_eq!(String::from_utf8_lossy(&rows), expected);
    assert!(matches!(query("below", &[]).await, Err(ViewError::UnknownQuery { .. })));
    for arguments in [&[][..], &[("least", "x")], &[("least", "1"), ("most", "2")]] {
        let refused = query("above", arguments).await;
        assert!(matches!(refused, Err(ViewError::Query(_))), "{refused:?}");
    }
}

/// Each of these statements would change the view, leave it, or never end.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hostile_statements_are_refused_or_stopped() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_with_sums(directory.path()).await;
    for sql in [
        "delete from sums",
        "drop table sums",
        "create table t (a)",
        "create temp table t (a)",
        "attach 'x' as x",
        "attach ':memory:' as x",
        "pragma journal_mode = delete",
        "pragma table_info(sums)",
        "vacuum",
        "vacuum into 'x'",
        "begin",
        "select load_extension('x')",
        "select fts3_tokenizer('simple')",
        "select fts3_tokenizer('simple', x'4141414141414141')",
        "select 1; select 2",
        "select 1 as a, 2 as a",
        "select hex(zeroblob(10000000))",
        "select :a",
        "",
        "selec",
    ] {
        let result = node.query(sql).await;
        assert!(matches!(result, Err(ViewError::Query(_))), "{sql}: {result:?}");
    }
    let many = node.query(&"vacuum;".repeat(9_000)).await;
    assert!(matches!(many, Err(ViewError::Query(_))), "{many:?}");
    let columns = (0..20).map(|n| format!("zeroblob(1000000) as c{n}")).collect::<Vec<_>>();
    let wide = node.query(&format!("select {}", columns.join(", "))).await;
    assert!(matches!(wide, Err(ViewError::ResultTooLarge(_))), "{wide:?}");
    let rows = node.query(&format!("{ENDLESS} select i from n")).await;
    assert!(matches!(rows, Err(ViewError::ResultTooLarge(_))), "{rows:?}");
    let bytes = node.query(&format!("{ENDLESS} select hex(zeroblob(400000)) as a from n")).await;
    assert!(matches!(bytes, Err(ViewError::ResultTooLarge(_))), "{bytes:?}");
    let endless = node.query(&format!("{ENDLESS} select max(i) as a from n")).await;
    assert!(matches!(endless, Err(ViewError::TimeLimit(_))), "{endless:?}");
    // The view still works.
    assert_eq!(node.query("select sum(total) as t from sums").await.as_deref(), Ok(r#"[{"t":6}]"#));
}

/// The query process begins with a sparse file of 250 MiB, so that a slow disk reaches the limit before the time is up.
#[tokio::test]
async fn hostile_sort_gets_limited_temporary_files() {
    let directory = tempfile::tempdir().expect("a directory");
    let command = Arc::new(|| {
        let script =
            r#"f=$(mktemp) && truncate -s 250M "$f" && exec 9<"$f" && rm "$f" && exec "$0""#;
        let mut command = Command::new("sh");
        command.args(["-c", script, QUERY_WORKER]);
        command
    });
    let views = Views::new(directory.path().to_owned(), Feeds::new(), ViewOptions::new(command));
    let node = Node::run(views, 1, SUMS);
    // This query runs long enough to be checked, and has no files of its own.
    let count = format!("{ENDLESS} select max(i) as a from (select i from n limit 500000)");
    node.wait_for(&count, r#"[{"a":500000}]"#).await;
    let result =
        node.query(&format!("{ENDLESS} select zeroblob(100000) as a from n order by i desc")).await;
    let is_refused =
        matches!(&result, Err(ViewError::Query(why)) if why.contains("256 MiB of temporary files"));
    assert!(is_refused, "{result:?}");
}

/// Parameters are encoded on their way to the query process.
#[tokio::test]
async fn parameters_keep_their_types() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_with_sums(directory.path()).await;
    for (value, expected) in [
        (ViewParameter::Null, "NULL"),
        (ViewParameter::Boolean(true), "1"),
        (ViewParameter::Integer(i64::MIN), "-9223372036854775808"),
        (ViewParameter::Real(2.0), "2.0"),
        (ViewParameter::Text("2".into()), "'2'"),
    ] {
        let sql = "select quote(:value) as a".into();
        let query = ViewQuery::Sql { sql, parameters: vec![("value".into(), value)] };
        let rows = node.views.query(name(), query, &[]).await.expect("rows");
        assert_eq!(String::from_utf8_lossy(&rows), format!(r#"[{{"a":"{expected}"}}]"#));
    }
}
