//! Deleted entities, and the retention of events.

use http::Method;
use serde_json::{Value, json};
use stead_tests::{node::Node, recorder};

use super::fixture::{FEW_PARTITIONS, Fixture, ok_json, sequences};

async fn start_with_recorder(fixture: &Fixture, manifest: Value) -> Node {
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    recorder::deploy(&node, manifest).await;
    node
}

/// Records serials and returns the last reply.
async fn record(node: &Node, id: &str, serials: impl IntoIterator<Item = u64>) -> Value {
    let mut last = Value::Null;
    for serial in serials {
        let body = json!({"serial": serial.to_string()});
        last = ok_json(&node.call(&format!("recorder/{id}"), "record", &body).await);
    }
    last
}

/// Deletes an entity, with or without its events.
async fn close(node: &Node, id: &str, purge: bool) {
    let response = node.call(&format!("recorder/{id}"), "close", &json!({"purge": purge})).await;
    assert_eq!(response.status, 204, "{}", response.text());
}

async fn page(node: &Node, id: &str) -> Value {
    node.admin_get_json(&format!("/entities/recorder/{id}/events?limit=1000")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_entity_restarts_empty_and_keeps_its_sequence() {
    let fixture = Fixture::new();
    let mut node = start_with_recorder(&fixture, json!({})).await;
    for (id, purge) in [("kept", false), ("purged", true)] {
        record(&node, id, 1..=3).await;
        close(&node, id, purge).await;
        let totals = node.get_json(&format!("/entities/recorder/{id}/totals")).await;
        assert_eq!(totals, json!({"count": 0, "last": ""}), "{id} is empty after its deletion");
    }
    let check = async |node: &Node, deleted_through: u64, count: u64| {
        for (id, first) in [("kept", 1), ("purged", deleted_through + 1)] {
            let page = page(node, id).await;
            let events = page["events"].as_array().expect("events").clone();
            let last = deleted_through + count;
            assert_eq!(sequences(&events), (first..=last).collect::<Vec<_>>(), "{id}");
            assert_eq!(page["last-sequence"], last, "{id}: {page}");
            assert_eq!(page["deleted-through"], deleted_through, "{id}: {page}");
            let totals = node.get_json(&format!("/entities/recorder/{id}/totals")).await;
            assert_eq!(totals["count"], count, "{id}");
        }
    };
    check(&node, 3, 0).await;
    for id in ["kept", "purged"] {
        assert_eq!(record(&node, id, 4..=5).await, json!({"count": 2, "last": "5"}));
    }
    check(&node, 3, 2).await;
    node.kill();
    let mut node = fixture.start(&[FEW_PARTITIONS]).await;
    check(&node, 3, 2).await;
    // The state comes from a snapshot after a regular stop.
    for id in ["kept", "purged"] {
        let path = format!("/entities/recorder/{id}/snapshot");
        let taken = node.admin_request(Method::POST, &path, &Value::Null).await;
        assert_eq!(ok_json(&taken)["state"]["count"], 2);
    }
    assert!(node.stop().success());
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    check(&node, 3, 2).await;
    for (id, purge) in [("kept", false), ("purged", true)] {
        close(&node, id, purge).await;
        let snapshot = node.admin_get(&format!("/entities/recorder/{id}/snapshot")).await;
        assert_eq!(snapshot.status, 404, "a deletion invalidates the snapshot");
    }
    check(&node, 5, 0).await;
    let listed = node.admin_get_json("/types/recorder/entities").await;
    assert_eq!(listed["entities"], json!([]), "deleted entities are not listed");
}

#[tokio::test(flavor = "multi_thread")]
async fn events_behind_a_snapshot_are_dropped_as_configured() {
    let fixture = Fixture::new();
    let manifest = json!({
        "snapshot": {"every-events": 20},
        "retention": {"events-behind-snapshot": 5},
    });
    let mut node = start_with_recorder(&fixture, manifest).await;
    let mut sent = 0;
    // Snapshots are taken concurrently with commands.
    node.wait_until("events are dropped", || {
        let range = sent + 1..=sent + 50;
        sent += 50;
        let node = &node;
        async move {
            record(node, "a", range).await;
            page(node, "a").await["first-stored"].as_u64().is_some_and(|first| first > 1)
        }
    })
    .await;
    let check = async |node: &Node| {
        let page = page(node, "a").await;
        let first = page["first-stored"].as_u64().expect("a number");
        let status = node.admin_get_json("/entities/recorder/a").await;
        let snapshot = status["snapshot-sequence"].as_u64().expect("a snapshot");
        assert_eq!(first, snapshot + 1 - 5, "five events before the snapshot are kept: {status}");
        let events = page["events"].as_array().expect("events").clone();
        assert_eq!(sequences(&events), (first..=sent).collect::<Vec<_>>());
        let totals = node.get_json("/entities/recorder/a/totals").await;
        assert_eq!(totals, json!({"count": sent, "last": sent.to_string()}));
    };
    node.kill();
    let mut node = fixture.start(&[FEW_PARTITIONS]).await;
    check(&node).await;
    assert!(node.stop().success());
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    check(&node).await;
    assert_eq!(record(&node, "a", [sent + 1]).await["count"], sent + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn command_with_many_events_is_recorded_atomically() {
    let fixture = Fixture::new();
    let mut node = start_with_recorder(&fixture, json!({})).await;
    let many = async |node: &Node, times: u64| {
        let body = json!({"serial": "x", "times": times});
        node.call("recorder/a", "record-many", &body).await
    };
    assert_eq!(ok_json(&many(&node, 1_000).await)["count"], 1_000);
    assert_eq!(many(&node, 1_001).await.status, 500, "more events than the limit");
    let none = many(&node, 0).await;
    assert_eq!(ok_json(&none)["count"], 1_000);
    node.kill();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    assert_eq!(node.get_json("/entities/recorder/a/totals").await["count"], 1_000);
    assert_eq!(sequences(&node.events("recorder/a").await), (1..=1_000).collect::<Vec<_>>());
}
