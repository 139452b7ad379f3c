//! Batches keep the order of each entity, and a producer's commands count once.

use std::{net::SocketAddr, ops::Range};

use http::Method;
use serde_json::{Value, json};
use stead_model::topic;
use stead_tests::{cli::stead, client::Client, node::Node, node_api::TIMEOUT, recorder};

use super::{
    collections::Issuer,
    fixture::{FEW_PARTITIONS, Fixture, assert_detail},
};

const ENTITIES: u64 = 20;

/// Lines that record their numbers, for one entity after the other.
pub fn lines(numbers: Range<u64>, producer: Option<&str>) -> Vec<Value> {
    let line = |number: u64| {
        let (entity, body) =
            (format!("recorder/{}", number % ENTITIES), json!({"serial": number.to_string()}));
        let mut line = json!({"entity": entity, "command": "record", "body": body});
        if let Some(producer) = producer {
            (line["producer"], line["producer-sequence"]) = (json!(producer), json!(number));
        }
        line
    };
    numbers.map(line).collect()
}

/// Sends a batch, and returns its results.
pub async fn try_batch(
    server: SocketAddr,
    headers: &[(&str, &str)],
    lines: &[Value],
) -> Result<Vec<Value>, String> {
    let body: String = lines.iter().map(|line| format!("{line}\n")).collect();
    let headers = [headers, &[("content-type", "application/x-ndjson")]].concat();
    let response =
        Client::new(TIMEOUT).send(Method::POST, server, "/batch", &headers, body).await?;
    assert_eq!(response.status, 200, "{}", response.text());
    Ok(response.text().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect())
}

/// Asserts that the journal has exactly the first `count` of the [`lines`], in order.
pub async fn assert_recorded_once(node: &Node, count: u64) {
    let entities = recorder::entities("", ENTITIES as usize);
    let journal = recorder::journal(node, entities.iter().map(String::as_str)).await;
    for (entity, first) in entities.iter().zip(0..) {
        let expected = (first..count).step_by(ENTITIES as usize).map(|number| number.to_string());
        assert_eq!(journal[entity], (1..).zip(expected).collect::<Vec<_>>(), "{entity}");
    }
}

async fn batch(node: &Node, lines: &[Value]) -> Vec<Value> {
    try_batch(node.ingress, &[], lines).await.expect("a response")
}

fn count(results: &[Value], member: &str, value: impl Into<Value>) -> usize {
    let value = value.into();
    results.iter().filter(|result| result[member] == value).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_are_recorded_in_order_and_keys_are_shared_with_single_commands() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    recorder::deploy(&node, json!({})).await;
    let mut lines = lines(0..3_000, None);
    lines[0]["idempotency-key"] = json!("first");
    let results = batch(&node, &lines).await;
    assert_eq!(results.len(), lines.len());
    for (result, number) in results.iter().zip(0..) {
        let (line, sequence) = (json!(number + 1), json!(number / ENTITIES + 1));
        assert_eq!((&result["line"], &result["sequence"]), (&line, &sequence), "{result}");
        assert_eq!(result["reply"]["last"], number.to_string());
    }
    assert_eq!(batch(&node, &lines[..1]).await[0]["replayed"], true);
    let single = node.call_with_key("recorder/0", "record", "first", &lines[0]["body"]).await;
    assert_eq!(single.header("stead-replayed"), "true");
    assert_recorded_once(&node, 3_000).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn producer_survives_a_crash_until_an_operator_deletes_it() {
    let fixture = Fixture::new();
    let settings = [FEW_PARTITIONS, ("STEAD_REQUESTS_PRODUCERS_MAX", "1")];
    let mut node = fixture.start(&settings).await;
    recorder::deploy(&node, json!({})).await;
    assert_eq!(count(&batch(&node, &lines(0..100, Some("a/b"))).await, "status", 200), 100);
    node.kill();
    let node = fixture.start(&settings).await;
    let results = batch(&node, &lines(0..200, Some("a/b"))).await;
    assert_eq!((count(&results, "duplicate", true), count(&results, "status", 200)), (100, 100));
    assert_recorded_once(&node, 200).await;

    let other = lines(0..1, Some("other"));
    assert_eq!(batch(&node, &other).await[0]["problem"]["code"], "too-many-producers");
    let listed = stead(&node, &["producers", "--json"]).await.json()["producers"].clone();
    assert_eq!((&listed[0]["name"], &listed[0]["sequence"]), (&json!("a/b"), &json!(199)));
    assert_eq!(stead(&node, &["producers", "--delete", "a/b"]).await.exit, 0);
    assert_ne!(stead(&node, &["producers", "--delete", "a/b"]).await.exit, 0);
    assert_eq!(stead(&node, &["producers", "--json"]).await.json(), json!({"producers": []}));
    assert_eq!(batch(&node, &other).await[0]["status"], 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn caller_cannot_raise_the_number_of_another_callers_producer() {
    let fixture = Fixture::new();
    let (node, jwks) = (fixture.start(&[FEW_PARTITIONS]).await, fixture.path().join("jwks.json"));
    let issuer = Issuer::new(&jwks);
    let authentication = json!({"issuer": "id", "audience": "shop", "jwks": jwks});
    node.deploy_bytes(topic::COMPONENT, &json!({"type": "t", "authentication": authentication}))
        .await;
    let line = [json!({"topic": "t", "body": 1, "producer": "p", "producer-sequence": 9})];
    assert_eq!(batch(&node, &line).await[0]["problem"]["code"], "missing-token");
    for (subject, is_duplicate) in [("ann", false), ("bob", false), ("ann", true)] {
        let headers = [("authorization", &*issuer.bearer(subject, ""))];
        let results = try_batch(node.ingress, &headers, &line).await.expect("a response");
        assert_eq!(results[0]["duplicate"] == true, is_duplicate, "{results:?}");
    }
    assert_eq!(node.events("t/default").await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_wait_for_their_format_level() {
    let fixture = Fixture::new();
    let mut node = fixture.start(&[FEW_PARTITIONS, ("STEAD_CLUSTER_FORMAT_LEVEL_MAX", "7")]).await;
    recorder::deploy(&node, json!({})).await;
    let lines = lines(0..1, Some("p"));
    assert_detail(&batch(&node, &lines).await[0]["problem"], "format level 8");
    node.stop();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    assert_eq!(batch(&node, &lines).await[0]["sequence"], 1);
}
