//! Each node has a copy of the collections, which stays exact while nodes come and go.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use stead_guest_builder::guest;
use stead_tests::{client::Response, cluster::Cluster, collections, node::Node};

use crate::single_node::fixture::FEW_PARTITIONS;

const QUICK_CLEANUP: (&str, &str) = ("STEAD_COLLECTIONS_CLEANUP_INTERVAL", "500ms");
/// The entities that count, and the commands to each of them. They spread over all partitions.
const ENTITIES: usize = 16;
const ROUNDS: usize = 10;

async fn increment(node: &Node, query: &str, headers: &[(&str, &str)]) -> Response {
    let path = format!("/collections/counts/a{query}");
    let response = node.client.post(node.ingress, &path, headers, &json!({"increment": 1})).await;
    let response = response.expect("a response");
    assert_eq!(response.status, 200, "{}", response.text());
    response
}

async fn wait_for_cleanup(node: &Node) {
    let is_clean = async || collections::status(node).await.writers == 0;
    node.wait_until("all writers are forgotten", is_clean).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn counter_stays_exact_while_nodes_come_and_go() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[FEW_PARTITIONS, QUICK_CLEANUP]).await;
    collections::deploy(cluster.node(0), "counts", "counter").await;
    let mut context = increment(cluster.node(0), "", &[]).await.header("stead-context").to_owned();
    for count in 2..=20 {
        let (node, next) = (cluster.node(count % 3), cluster.node((count + 1) % 3));
        let key = count.to_string();
        let headers = [("stead-context", context.as_str()), ("idempotency-key", &key)];
        let (first, _) = tokio::join!(increment(node, "", &headers), increment(next, "", &headers));
        assert_eq!(first.json(), count, "the context shows all earlier increments");
        let headers = [("stead-context", first.header("stead-context"))];
        let read = next.request(Method::GET, "/collections/counts/a", &headers, "").await;
        assert_eq!(read.json(), count, "the repetition counts once");
        context = read.header("stead-context").to_owned();
    }
    wait_for_cleanup(cluster.node(0)).await;

    // A majority outlives the disk of the node that has acknowledged it.
    increment(cluster.node(2), "?consistency=majority", &[]).await;
    let lost = cluster.id(2).await;
    cluster.kill(2);
    cluster.delete_data(2);
    assert_eq!(cluster.node(0).get_json("/collections/counts/a?consistency=majority").await, 21);
    cluster.restart(2).await;
    assert_eq!(increment(cluster.node(2), "", &[]).await.json(), 22);
    let node = cluster.node(0);
    let is_forgotten = async || {
        let path = format!("/collection-members/{lost}");
        node.admin_request(Method::DELETE, &path, &Value::Null).await.status == 204
    };
    node.wait_until("the lost node is forgotten", is_forgotten).await;
    wait_for_cleanup(node).await;

    // A node that stops hands its updates over.
    increment(cluster.node(1), "", &[]).await;
    cluster.stop(1);
    for node in cluster.running() {
        collections::wait_for_value(node, "counts/a", &json!(23)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn updates_of_entities_count_once_although_a_node_is_lost() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[FEW_PARTITIONS, QUICK_CLEANUP]).await;
    collections::deploy(cluster.node(0), "counts", "counter").await;
    cluster.node(0).deploy(&guest("probe"), &json!({"type": "probe"})).await;
    for round in 0..ROUNDS {
        let (node, key) = (cluster.node(0), &round.to_string());
        let count = (0..ENTITIES).map(|id| async move {
            let is_acknowledged = async || {
                let (entity, body) = (format!("probe/{id}"), json!({"key": "a", "amount": "1"}));
                node.call_with_key(&entity, "count", key, &body).await.status == 200
            };
            node.wait_until("the command is acknowledged", is_acknowledged).await;
        });
        futures::future::join_all(count).await;
        // The node has applied updates whose completion is not in the log yet. The next leaders send them again.
        if round == ROUNDS / 2 {
            cluster.kill(2);
        }
    }
    let total = json!(ENTITIES * ROUNDS);
    collections::wait_for_value(cluster.node(0), "counts/a", &total).await;
    cluster.restart(2).await;
    wait_for_cleanup(cluster.node(2)).await;
    // A second effect would come soon.
    tokio::time::sleep(Duration::from_millis(500)).await;
    for node in cluster.running() {
        assert_eq!(node.get_json("/collections/counts/a?consistency=majority").await, total);
    }
}
