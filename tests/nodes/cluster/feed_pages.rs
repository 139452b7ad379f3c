//! A program reads pages of the merged feed from any node of a cluster.

use std::time::Duration;

use serde_json::{Value, json};
use stead_model::Random;
use stead_tests::{
    cluster::Cluster,
    exactly_once::EntityEvents,
    load::{Load, LoadOptions, OnFailure, Servers},
    recorder,
};

use crate::single_node::{
    feed_pages::{cursor, deploy_topic, expect_gap, publish_and_drop, read_all},
    fixture::sequences,
};

const PARTITIONS: (&str, &str) = ("STEAD_NODE_PARTITIONS", "8");

#[tokio::test(flavor = "multi_thread")]
async fn reader_gets_each_event_once_while_nodes_are_killed() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[PARTITIONS]).await;
    recorder::deploy(cluster.node(0), json!({"public-events": ["recorded"]})).await;
    let load = LoadOptions {
        callers: 4,
        entities: recorder::entities("", 30),
        one_entity_each: false,
        on_failure: OnFailure::Retry,
        pause: Duration::from_millis(10),
    };
    let load = Load::start(&Servers::new(cluster.ingresses()), load, &mut Random::new(1));
    let (mut events, mut at) = (Vec::<Value>::new(), "first".to_owned());
    // A node that is killed right after a deployment may briefly lack the type when it starts again.
    let has_load =
        async || read_all(cluster.node(0), "types=recorder", "first").await.0.len() >= 100;
    cluster.node(0).wait_until("the load has recorded events", has_load).await;
    for killed in 0..3 {
        cluster.kill(killed);
        let wanted = events.len() + 100;
        for attempt in 0.. {
            assert!(attempt < 2_000, "the reader has only {} events", events.len());
            let node = cluster.node((killed + 1 + attempt % 2) % 3);
            let response =
                node.get(&format!("/events/recorder?cursor={at}&limit=20&wait-ms=500")).await;
            if response.status == 503 {
                continue;
            }
            assert_eq!(response.status, 200, "{}", response.text());
            events.extend_from_slice(response.json()["events"].as_array().expect("events"));
            at = cursor(&response.json());
            if events.len() >= wanted {
                break;
            }
        }
        cluster.restart(killed).await;
        cluster.wait_stable().await;
    }
    let observed = load.finish().await;
    events.extend(read_all(cluster.node(1), "types=recorder", &at).await.0);
    let mut received = EntityEvents::new();
    for event in &events {
        let text = |value: &Value| value.as_str().expect("a text").to_owned();
        let sequence = event["sequence"].as_u64().expect("a number");
        received
            .entry(text(&event["entity"]))
            .or_default()
            .push((sequence, text(&event["body"]["serial"])));
    }
    assert_eq!(received, recorder::journal(cluster.node(0), observed.history.entities()).await);
}

/// With one replica of each partition, two nodes have to ask the third. After the drain, its store is on another node.
#[tokio::test(flavor = "multi_thread")]
async fn each_node_reports_a_gap_also_after_its_partition_moved() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [PARTITIONS, ("STEAD_CLUSTER_REPLICAS", "1")];
    let cluster = Cluster::start(directory.path(), 3, &settings).await;
    deploy_topic(cluster.node(0), "a", json!({})).await;
    let start = cursor(&cluster.node(0).get_json("/events/a?cursor=now").await);
    publish_and_drop(cluster.node(0), "a/1").await;
    let check = async || {
        for node in cluster.running() {
            let after_gap = expect_gap(&node.get(&format!("/events/a?cursor={start}")).await);
            for at in [after_gap.as_str(), "first"] {
                assert_eq!(sequences(&read_all(node, "types=a&limit=1", at).await.0), [3, 4]);
            }
        }
    };
    check().await;
    let node = cluster.node(0);
    let partition = node.admin_get_json("/entities/a/1").await["partition"].clone();
    let voters = async || {
        let status = node.admin_get_json("/cluster").await;
        let partitions = status["partitions"].as_array().expect("a list");
        partitions.iter().find(|one| one["partition"] == partition).expect("it exists")["voters"]
            .clone()
    };
    let owner = voters().await[0].clone();
    let path = format!("/cluster/nodes/{}/drain", owner.as_str().expect("an id"));
    assert_eq!(node.admin_request(http::Method::PUT, &path, &json!({})).await.status, 200);
    let has_moved = async || {
        voters().await.as_array().is_some_and(|all| !all.is_empty() && !all.contains(&owner))
    };
    node.wait_until("the partition has moved", has_moved).await;
    check().await;
}
