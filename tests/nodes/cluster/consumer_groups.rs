//! Programs share the events of a type, and acknowledge them.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use stead_tests::{cli::stead, cluster::Cluster, node::Node, recorder};

/// Receives at least `count` events. Returns their ack ids and serials.
async fn receive(node: &Node, group: &str, count: usize) -> (Vec<Value>, BTreeSet<String>) {
    let (mut ack_ids, mut serials) = (Vec::new(), BTreeSet::new());
    for _ in 0..60 {
        let request = json!({"count": count - serials.len(), "wait-ms": 1_000});
        let response =
            node.post(&format!("/consumer-groups/recorder/{group}/receive"), &request).await;
        for leased in response.json().as_array().into_iter().flatten() {
            ack_ids.push(leased["ack-id"].clone());
            serials.insert(leased["event"]["data"]["serial"].as_str().expect("a text").to_owned());
        }
        if serials.len() == count {
            return (ack_ids, serials);
        }
    }
    panic!("{group} got {serials:?} instead of {count} events");
}

async fn acknowledge(node: &Node, group: &str, request: Value) -> Value {
    let path = format!("/consumer-groups/recorder/{group}/acknowledge");
    node.post(&path, &request).await.json()["acknowledged"].clone()
}

async fn record(node: &Node, id: usize, serial: &str) {
    let reply = node.call(&format!("recorder/{id}"), "record", &json!({"serial": serial})).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
}

/// The events that the stores have as not acknowledged.
async fn unaccepted(node: &Node) -> Option<u64> {
    let listed = node.admin_get("/subscriptions").await.json();
    listed["subscriptions"].as_array()?.iter().map(|status| status["unaccepted"].as_u64()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn unacknowledged_events_return_after_nodes_are_lost() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[("STEAD_NODE_PARTITIONS", "6")]).await;
    let groups = json!({"work": {"events": ["recorded"], "ack-timeout-ms": 3_000}});
    recorder::deploy(cluster.node(0), json!({"consumer-groups": groups})).await;
    for (round, id) in (0..2).flat_map(|round| (0..20).map(move |id| (round, id))) {
        record(cluster.node(0), id, &format!("{round} of {id}")).await;
    }
    for round in 0..2 {
        let expected: BTreeSet<_> = (0..20).map(|id| format!("{round} of {id}")).collect();
        assert_eq!(receive(cluster.node(round), "work", 20).await.1, expected);
        cluster.kill(round);
        let node = cluster.node(2);
        let (ack_ids, serials) = receive(node, "work", 20).await;
        assert_eq!(serials, expected);
        let is_stored = async || {
            acknowledge(node, "work", json!({"accepted": ack_ids})).await;
            unaccepted(node).await == Some(20 - 20 * round as u64)
        };
        node.wait_until("the acknowledgements are stored", is_stored).await;
        cluster.restart(round).await;
        cluster.wait_stable().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn event_has_one_consumer_who_can_reject_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Node::start(&directory.path().join("data"), &[("STEAD_NODE_PARTITIONS", "2")]).await;
    let group = json!({"events": ["recorded"], "ack-timeout-ms": 600_000});
    recorder::deploy(&node, json!({"consumer-groups": {"work": group, "other": group}})).await;
    record(&node, 1, "first").await;
    record(&node, 1, "second").await;
    let path = "/consumer-groups/recorder/work/receive";
    let available = async || node.post(path, &json!({"wait-ms": 200})).await.json();
    let (ack_ids, _) = receive(&node, "work", 1).await;
    assert_eq!(available().await, json!([]), "the first is leased, and the second waits for it");
    assert_eq!(acknowledge(&node, "other", json!({"accepted": ack_ids})).await, 0);
    let ack_id = ack_ids[0].as_str().expect("a text");
    assert_eq!(acknowledge(&node, "work", json!({"rejected": {ack_id: "no stock"}})).await, 1);
    let reason =
        async || node.admin_get_json("/dead-letters").await["dead-letters"][0]["reason"].clone();
    node.wait_until("a dead letter", async || reason().await == "rejected: no stock").await;
    assert!(receive(&node, "other", 1).await.1.contains("first"));
    for verb in ["pause", "retry", "resume"] {
        assert_eq!(available().await, json!([]), "before {verb}");
        assert_eq!(stead(&node, &["subscriptions", verb, "recorder/work"]).await.exit, 0);
    }
    for expected in ["first", "second"] {
        let (ack_ids, serials) = receive(&node, "work", 1).await;
        assert!(serials.contains(expected), "{serials:?}");
        assert_eq!(acknowledge(&node, "work", json!({"accepted": ack_ids})).await, 1);
    }
    for (path, body, status) in [
        ("none/receive", json!({}), 404),
        ("work/receive", json!({"count": 0}), 400),
        ("work/receive", json!({"wait-ms": u64::MAX}), 400),
        ("work/acknowledge", json!({"accepted": ["x"]}), 400),
        ("work/acknowledge", json!({"accepted": ["65535-1-1-1"]}), 200),
    ] {
        let response = node.post(&format!("/consumer-groups/recorder/{path}"), &body).await;
        assert_eq!(response.status, status, "{path} {body}");
    }
}
