//! Each node has a copy of a view, which follows the events through failures.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use stead_guest_builder::{Build, root};
use stead_tests::{cli::stead, cluster::Cluster, node::Node, sample};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

const RICHEST: &str = "/views/balances/richest?count=2";

async fn deposit(node: &Node, account: &str, amount: u64) {
    let reply =
        node.call(&format!("account/{account}"), "deposit", &json!({"amount": amount})).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
}

/// Waits until the views on all nodes have these balances.
async fn wait_for_balances(cluster: &Cluster, expected: &[(&str, u64)]) {
    let rows =
        expected.iter().map(|(account, balance)| json!({"account": account, "balance": balance}));
    let expected = Value::Array(rows.collect());
    for node in cluster.running() {
        let is_equal = async || {
            let response = node.get(RICHEST).await;
            response.status == 200 && response.json() == expected
        };
        node.wait_until("the view has the balances", is_equal).await;
    }
}

async fn follow_richest(node: &Node) -> TcpStream {
    let mut stream = TcpStream::connect(node.ingress).await.expect("the node accepts");
    let request =
        format!("GET {RICHEST} HTTP/1.1\r\nhost: localhost\r\naccept: text/event-stream\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    stream
}

/// Reads until these rows arrive.
async fn read_until(stream: &mut TcpStream, rows: &str) {
    let mut events = Vec::new();
    let found = async {
        while !String::from_utf8_lossy(&events).contains(rows) {
            assert!(stream.read_buf(&mut events).await.expect("received") > 0, "the events ended");
        }
    };
    let found = tokio::time::timeout(Duration::from_secs(30), found).await;
    assert!(found.is_ok(), "{}", String::from_utf8_lossy(&events));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_answers_from_its_copy_of_a_view() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[]).await;
    sample::deploy(cluster.node(0), "account", Build::CargoTarget).await;
    for account in 1..=50 {
        deposit(cluster.node(0), &account.to_string(), account).await;
    }
    let file = root().join("samples/account/balances.sql");
    let deployed = stead(cluster.node(1), &["deploy", file.to_str().expect("text")]).await;
    assert_eq!(deployed.exit, 0, "{deployed:?}");
    wait_for_balances(&cluster, &[("50", 50), ("49", 49)]).await;

    cluster.kill(2);
    deposit(cluster.node(0), "7", 100).await;
    wait_for_balances(&cluster, &[("7", 107), ("50", 50)]).await;
    cluster.restart(2).await;
    deposit(cluster.node(2), "8", 300).await;
    wait_for_balances(&cluster, &[("8", 308), ("7", 107)]).await;

    // Another node than the one that ran the command has its events at once.
    for amount in 1..=20 {
        deposit(cluster.node(0), "60", amount).await;
        let after = [("stead-after", "account/60")];
        let rows = cluster.node(1).request(Method::GET, RICHEST, &after, "").await.json();
        let balance = amount * (amount + 1) / 2;
        let has_it = |row: &Value| row["account"] == "60" && row["balance"] == balance;
        let is_richest = balance > 107;
        assert_eq!(rows.as_array().expect("rows").iter().any(has_it), is_richest, "{rows}");
    }
    wait_for_balances(&cluster, &[("8", 308), ("60", 210)]).await;

    let mut followed = follow_richest(cluster.node(1)).await;
    read_until(&mut followed, r#"[{"account":"8","balance":308},{"account":"60","balance":210}]"#)
        .await;
    deposit(cluster.node(0), "9", 990).await;
    read_until(&mut followed, r#"[{"account":"9","balance":999},{"account":"8","balance":308}]"#)
        .await;
    wait_for_balances(&cluster, &[("9", 999), ("8", 308)]).await;

    let node = cluster.node(2);
    let sql = "select count(*) as accounts, sum(balance) as total from balances";
    let total = stead(node, &["sql", "balances", sql, "--json"]).await.json();
    assert_eq!(total, json!([{"accounts": 51, "total": 50 * 51 / 2 + 400 + 210 + 990}]));
    let write = stead(node, &["sql", "balances", "delete from balances"]).await;
    assert!(write.exit == 1 || write.exit == 2, "{write:?}");
    let listed = stead(node, &["views", "--json"]).await.json();
    assert_eq!(listed["views"][0]["events"], 73);

    assert_eq!(stead(node, &["views", "--delete", "balances"]).await.exit, 0);
    for node in cluster.running() {
        let is_deleted = async || node.get(RICHEST).await.status == 404;
        node.wait_until("the view is deleted", is_deleted).await;
    }
}
