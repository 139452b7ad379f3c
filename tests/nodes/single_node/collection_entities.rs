//! Entities read and update collections.

use serde_json::{Value, json};
use stead_guest_builder::{Build, guest, root};
use stead_model::collection;
use stead_tests::{cli::stead, node::Node, sample};

use super::fixture::{FEW_PARTITIONS, Fixture, ok_json, problem};

async fn deploy_collection(node: &Node, name: &str, settings: Value) {
    node.deploy_bytes(collection::COMPONENT, &json!({"type": name, "collection": settings})).await;
}

async fn start_with_probe(fixture: &Fixture) -> Node {
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    node.deploy(&guest("probe"), &json!({"type": "probe"})).await;
    node
}

/// Waits until callers read this value. `None` is a missing key.
async fn wait_for_value(node: &Node, address: &str, value: Option<Value>) {
    let has_value = async || {
        let response = node.get(&format!("/collections/{address}")).await;
        match &value {
            Some(value) => response.status == 200 && response.json() == *value,
            None => response.status == 404,
        }
    };
    node.wait_until(&format!("{address} is {value:?}"), has_value).await;
}

/// Lets a probe increment a key of `counts`. Returns what the probe has read.
async fn count(node: &Node, id: &str, key: &str, amount: i64) -> Value {
    let body = json!({"key": key, "amount": amount.to_string()});
    ok_json(&node.call(&format!("probe/{id}"), "count", &body).await)
}

async fn dead_letters(node: &Node) -> Vec<Value> {
    let listed = node.admin_get_json("/dead-letters").await;
    listed["dead-letters"].as_array().expect("a list").clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn presence_sample_shares_rooms_with_callers() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    let manifest = root().join("samples/presence/online.toml").display().to_string();
    let deployed =
        stead(&node, &["deploy", "--collection", "online", "--manifest", &manifest]).await;
    assert_eq!(deployed.exit, 0, "{deployed:?}");
    sample::deploy(&node, "presence", Build::CargoTarget).await;
    let join = async |user: &str, room: &str| {
        ok_json(&node.call(&format!("presence/{user}"), "join", &json!({"room": room})).await)
    };

    assert_eq!(join("ada", "lobby").await, json!([]));
    wait_for_value(&node, "online/lobby", Some(json!(["ada"]))).await;
    assert_eq!(join("ben", "lobby").await, json!(["ada"]));
    join("ben", "games").await;
    // The updates of one entity are applied in order.
    wait_for_value(&node, "online/games", Some(json!(["ben"]))).await;
    wait_for_value(&node, "online/lobby", Some(json!(["ada"]))).await;

    let added = node.post("/collections/online/lobby", &json!({"add": "bot"})).await;
    assert_eq!(added.status, 204, "{}", added.text());
    assert_eq!(node.get_json("/users/ada/neighbours").await, json!(["bot"]));
    assert_eq!(node.call("presence/ben", "leave", &json!({})).await.status, 204);
    wait_for_value(&node, "online/games", None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_update_counts_once_despite_crashes() {
    const ROUNDS: i64 = 3;
    const COMMANDS: i64 = 40;
    let fixture = Fixture::new();
    let mut node = start_with_probe(&fixture).await;
    deploy_collection(&node, "counts", json!({"kind": "counter"})).await;
    assert_eq!(count(&node, "0", "a", 1 << 60).await, "none");
    for _ in 0..ROUNDS {
        for number in 0..COMMANDS {
            count(&node, &(number % 4).to_string(), "a", 1).await;
        }
        node.kill();
        node = fixture.start(&[FEW_PARTITIONS]).await;
    }
    // Each marker follows all earlier updates of its entity, also the repeated ones.
    for id in 0..4 {
        count(&node, &id.to_string(), "markers", 1).await;
    }
    wait_for_value(&node, "counts/markers", Some(json!(4))).await;
    let expected = (1_i64 << 60) + ROUNDS * COMMANDS;
    assert_eq!(node.get_json("/collections/counts/a").await, expected);

    let body = json!({"key": "a", "amount": "1"});
    for _ in 0..2 {
        let reply = node.call_with_key("probe/0", "count", "once", &body).await;
        assert_eq!(ok_json(&reply), expected.to_string());
    }
    let rejected = node.call("probe/0", "count", &json!({"key": "rejected", "amount": "0"})).await;
    problem(&rejected, 422, "zero");
    count(&node, "0", "markers", 1).await;
    wait_for_value(&node, "counts/markers", Some(json!(5))).await;
    assert_eq!(node.get_json("/collections/counts/a").await, expected + 1);
    assert_eq!(node.get("/collections/counts/rejected").await.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_update_becomes_a_dead_letter() {
    let fixture = Fixture::new();
    let node = start_with_probe(&fixture).await;
    deploy_collection(&node, "counts", json!({"kind": "counter", "keys-max": 1})).await;
    for key in ["a", "b", "a"] {
        count(&node, "1", key, 7).await;
    }
    wait_for_value(&node, "counts/a", Some(json!(14))).await;
    node.wait_until("there is a dead letter", async || !dead_letters(&node).await.is_empty()).await;
    let [letter] = &dead_letters(&node).await[..] else { panic!("one dead letter") };
    let [id, from, to, command, reason] = ["id", "from", "to", "command", "reason"]
        .map(|member| letter[member].as_str().expect("a text"));
    assert_eq!([from, to, command], ["probe/1", "counts/b", "increment"]);
    assert!(reason.contains("keys-max"), "{reason}");
    assert_eq!(node.get("/collections/counts/b").await.status, 404);

    deploy_collection(&node, "counts", json!({"kind": "counter", "keys-max": 2})).await;
    let retried = stead(&node, &["dead-letters", "--retry", from, id]).await;
    assert_eq!(retried.exit, 0, "{retried:?}");
    wait_for_value(&node, "counts/b", Some(json!(7))).await;
    assert_eq!(dead_letters(&node).await, [] as [Value; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn reading_fails_until_the_collection_is_deployed() {
    let fixture = Fixture::new();
    let node = start_with_probe(&fixture).await;
    let failed = node.call("probe/1", "count", &json!({"key": "a", "amount": "5"})).await;
    assert_eq!(failed.status, 500, "{}", failed.text());
    let is_logged = async || node.log_text().contains("counts, which is not deployed");
    node.wait_until("the log has the reason", is_logged).await;

    deploy_collection(&node, "counts", json!({"kind": "counter"})).await;
    assert_eq!(count(&node, "1", "a", 1).await, "none");
    wait_for_value(&node, "counts/a", Some(json!(1))).await;
}
