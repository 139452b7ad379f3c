//! The memory of SQL queries is limited. The limit is that of a process, so the test needs a node of its own.

use stead_guest_builder::root;
use stead_tests::cli::stead;

use super::fixture::{FEW_PARTITIONS, Fixture};

#[tokio::test(flavor = "multi_thread")]
async fn hostile_query_gets_limited_memory() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    let view = root().join("samples/account/balances.sql");
    assert_eq!(stead(&node, &["deploy", view.to_str().expect("a text")]).await.exit, 0);
    // All arguments of a function are in memory at the same time.
    let values: Vec<_> = (0..900).map(|nth| format!("large || {nth}")).collect();
    let table = "with t as materialized (select zeroblob(1000000) as large)";
    let sql = format!("{table} select length(max({})) as a from t", values.join(", "));
    let refused = stead(&node, &["sql", "balances", &sql]).await;
    assert!(refused.stderr.contains("more than 512 MiB"), "{refused:?}");
    assert_eq!(stead(&node, &["sql", "balances", "select count(*) from balances"]).await.exit, 0);
}
