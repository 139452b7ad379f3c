//! Queries of views: their parameters and limits.

use stead_api::{ViewError, ViewQuery};

use crate::{
    SUMS, pay,
    support::{Feeds, Node, name},
};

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
    const ENDLESS: &str = "with recursive n(i) as (select 1 union all select i + 1 from n)";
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
    let columns = (0..90).map(|n| format!("zeroblob(1000000) as c{n}")).collect::<Vec<_>>();
    let wide = node.query(&format!("select {}", columns.join(", "))).await;
    assert!(matches!(wide, Err(ViewError::ResultTooLarge(_))), "{wide:?}");
    let rows = node.query(&format!("{ENDLESS} select i from n")).await;
    assert!(matches!(rows, Err(ViewError::ResultTooLarge(_))), "{rows:?}");
    let bytes = node.query(&format!("{ENDLESS} select hex(zeroblob(400000)) as a from n")).await;
    assert!(matches!(bytes, Err(ViewError::ResultTooLarge(_))), "{bytes:?}");
    let endless = node.query(&format!("{ENDLESS} select max(i) as a from n")).await;
    assert!(matches!(endless, Err(ViewError::TimeLimit(_))), "{endless:?}");
    let long = |length| format!("printf('%.*c', {length}, 'a')");
    for function in ["instr", "ltrim", "unhex", "json_patch"] {
        let slow = node
            .query(&format!("select {function}({}, {} || 'b') as a", long(1_000_000), long(50_000)))
            .await;
        assert!(
            matches!(&slow, Err(ViewError::Query(reason)) if reason.contains("too long")),
            "{slow:?}"
        );
    }
    let short = "select json_array(instr('äb', 'b'), replace('ab', 'a', 1), trim(null, 'a'), json_patch('{}', '[]')) as a";
    assert_eq!(node.query(short).await.as_deref(), Ok(r#"[{"a":"[2,\"1b\",null,[]]"}]"#));
    // The view still works.
    assert_eq!(node.query("select sum(total) as t from sums").await.as_deref(), Ok(r#"[{"t":6}]"#));
}

/// SQLite checks the time limit only between rows. One row with thousands of calls of `like` took minutes.
#[tokio::test]
async fn hostile_row_with_many_calls_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_with_sums(directory.path()).await;
    // Each subquery doubles the expression in the compiled statement.
    let doubled = |expression: &str, times| {
        let innermost = format!("select {expression} as a from sums");
        (0..times).fold(innermost, |inner, _| format!("select a + a as a from ({inner})"))
    };
    for (expression, times, expected) in [
        ("total like '%1'", 5, "32 calls of `like`"),
        ("total glob '*1'", 5, "32 calls of `like`"),
        ("hex(total)", 9, "512 function calls"),
        ("total || total", 13, "instructions"),
    ] {
        let allowed = node.query(&doubled(expression, times - 1)).await;
        assert!(allowed.is_ok(), "{expression}: {allowed:?}");
        let refused = node.query(&doubled(expression, times)).await;
        assert!(
            matches!(&refused, Err(ViewError::Query(reason)) if reason.contains(expected)),
            "{refused:?}"
        );
    }
    assert!(node.query("explain query plan select * from sums").await.is_ok());
}
