//! Operators pause, reset and skip subscriptions, and resolve the events that a subscriber can't handle.

use serde_json::{Value, json};
use stead_guest_builder::guest;
use stead_tests::{cli::stead, node::Node, recorder};

use super::fixture::{FEW_PARTITIONS, Fixture, ok_json};

/// Deploys a type that gets the events of the recorder with the same id.
pub async fn deploy_copy(node: &Node, command: &str) {
    let subscription = json!({"type": "recorder", "events": {"recorded": command}});
    node.deploy(
        &guest("recorder"),
        &json!({"type": "copy", "subscriptions": {"all": subscription}}),
    )
    .await;
}

pub async fn record(node: &Node, entity: &str, serials: &str) {
    for serial in serials.chars() {
        ok_json(&node.call(entity, "record", &json!({"serial": serial})).await);
    }
}

pub async fn wait_for_serials(node: &Node, entity: &str, expected: &str) {
    node.wait_until(expected, async || node.events(entity).await.len() >= expected.len()).await;
    let journal = recorder::journal(node, [entity].into_iter()).await;
    assert_eq!(
        journal[entity].iter().map(|(_, serial)| serial.as_str()).collect::<String>(),
        expected
    );
}

pub async fn subscriptions(node: &Node, verb: &str) -> Value {
    stead(node, &["subscriptions", verb, "copy/all", "--json"]).await.json()
}

#[tokio::test(flavor = "multi_thread")]
async fn subscription_is_paused_skipped_and_reset() {
    let fixture = Fixture::new();
    let mut node = fixture.start(&[FEW_PARTITIONS]).await;
    recorder::deploy(&node, json!({"retention": {"events-behind-snapshot": 500}})).await;
    deploy_copy(&node, "record").await;
    record(&node, "recorder/1", "ab").await;
    wait_for_serials(&node, "copy/1", "ab").await;
    let paused = stead(&node, &["subscriptions", "pause", "copy/all"]).await;
    assert!(paused.stderr.contains("more than 500 events behind"), "{paused:?}");
    record(&node, "recorder/1", "c").await;
    // The pause survives a deployment and a restart.
    deploy_copy(&node, "record").await;
    node.kill();
    node = fixture.start(&[FEW_PARTITIONS]).await;
    let shown = subscriptions(&node, "show").await;
    let partitions = shown["subscriptions"].as_array().expect("a list").iter();
    assert_eq!(partitions.filter(|status| !status["unsent-since"].is_null()).count(), 1);
    subscriptions(&node, "skip").await;
    record(&node, "recorder/1", "d").await;
    subscriptions(&node, "resume").await;
    wait_for_serials(&node, "copy/1", "abd").await;
    subscriptions(&node, "reset").await;
    wait_for_serials(&node, "copy/1", "abdabcd").await;
    // The next leader doesn't repeat the reset.
    node.kill();
    node = fixture.start(&[FEW_PARTITIONS]).await;
    record(&node, "recorder/1", "e").await;
    wait_for_serials(&node, "copy/1", "abdabcde").await;
    let unknown = stead(&node, &["subscriptions", "pause", "copy/none"]).await;
    assert!(unknown.exit != 0 && unknown.stderr.contains("no subscription"), "{unknown:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_event_parks_later_ones_until_it_is_retried() {
    let fixture = Fixture::new();
    let mut node = fixture.start(&[FEW_PARTITIONS]).await;
    recorder::deploy(&node, json!({})).await;
    // This command rejects a serial that repeats the last one.
    deploy_copy(&node, "record-new").await;
    let later = "bcd".repeat(100);
    record(&node, "recorder/1", &format!("aa{later}")).await;
    node.kill();
    node = fixture.start(&[FEW_PARTITIONS]).await;
    record(&node, "recorder/1", "e").await;
    record(&node, "recorder/2", "xy").await;
    wait_for_serials(&node, "copy/2", "xy").await;
    let are_parked =
        async || node.admin_get_json("/dead-letters").await["dead-letters"][0]["parked"] == 301;
    node.wait_until("the later events are parked", are_parked).await;
    record(&node, "copy/1", "-").await;
    assert_eq!(subscriptions(&node, "retry").await["retried"], 1);
    record(&node, "recorder/1", "fg").await;
    wait_for_serials(&node, "copy/1", &format!("a-a{later}efg")).await;
}

/// A processor got events however many of its own messages were pending. They filled the outbox, and callers got 429.
#[tokio::test(flavor = "multi_thread")]
async fn processor_with_a_stalled_output_gets_no_more_events() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    recorder::deploy(&node, json!({})).await;
    // The topic doesn't exist, so each publication fails for many seconds.
    deploy_copy(&node, "publish").await;
    ok_json(&node.call("recorder/1", "record-many", &json!({"serial": "a", "times": 1_000})).await);
    let has_failed =
        async || node.admin_get_json("/dead-letters").await["dead-letters"] != json!([]);
    node.wait_until("the first publication has failed", has_failed).await;
    let pending = node.status().await.pending_messages;
    assert!(pending < 800, "{pending} messages are pending");
}
