//! Entities get the events of other types, each once, although nodes are lost.

use std::time::Duration;

use serde_json::json;
use stead_model::Random;
use stead_tests::{
    cli::stead,
    cluster::Cluster,
    copies,
    load::{Load, LoadOptions, OnFailure, Servers},
    recorder,
};

const PARTITIONS: (&str, u16) = ("8", 8);

#[tokio::test(flavor = "multi_thread")]
async fn subscriber_gets_each_event_once_although_nodes_are_lost() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [("STEAD_NODE_PARTITIONS", PARTITIONS.0)];
    let mut cluster = Cluster::start(directory.path(), 3, &settings).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    let entities = recorder::entities("", 30);
    // Events from before the subscription are sent, too, and several of them to one entity.
    for entity in &entities {
        for serial in ["even", "odd", "even"] {
            let reply = cluster.node(0).call(entity, "record", &json!({"serial": serial})).await;
            assert_eq!(reply.status, 200, "{}", reply.text());
        }
    }
    copies::deploy(cluster.node(0)).await;

    let load = LoadOptions {
        callers: 8,
        entities: recorder::entities("under-load-", 30),
        one_entity_each: false,
        on_failure: OnFailure::Retry,
        pause: Duration::from_millis(2),
    };
    let servers = Servers::new(cluster.ingresses());
    let load = Load::start(&servers, load, &mut Random::new(1));
    for node in 0..3 {
        load.wait_acknowledged(400 * (node as u64 + 1)).await;
        cluster.kill(node);
        cluster.restart(node).await;
        cluster.wait_stable().await;
    }
    let observed = load.finish().await;
    let called = observed.history.entities().chain(entities.iter().map(String::as_str));
    let journal = recorder::journal(cluster.node(0), called).await;
    let differences = copies::check(cluster.node(1), PARTITIONS.1, &journal).await;
    assert_eq!(differences, Vec::<String>::new());
    assert_eq!(cluster.node(1).events("copy/even").await.len(), 60);

    let listed = stead(cluster.node(2), &["subscriptions", "--json"]).await.json();
    let listed = listed["subscriptions"].as_array().expect("a list").clone();
    assert_eq!(listed.len(), usize::from(PARTITIONS.1));
    let is_sent = |status: &serde_json::Value| {
        status["subscription"] == "copy/serials" && status["unsent-since"].is_null()
    };
    assert!(listed.iter().all(is_sent), "{listed:?}");

    // Each node counts what it skips as a leader, and any node reports the sum.
    let keyless = json!({"type": "recorder", "key": "absent", "events": {"recorded": "publish"}});
    let manifest = json!({"type": "keyless", "subscriptions": {"all": keyless}});
    let deployed = cluster.node(0).deploy_bytes(stead_model::topic::COMPONENT, &manifest).await;
    assert!(deployed["warnings"].to_string().contains("the key absent is no field"), "{deployed}");
    let events: u64 = journal.values().map(|events| events.len() as u64).sum();
    let are_counted = async || {
        let listed = cluster.node(2).admin_get("/subscriptions").await.json();
        let reports = listed["subscriptions"].as_array().into_iter().flatten();
        reports.filter_map(|report| report["skipped"]["count"].as_u64()).sum::<u64>() >= events
    };
    cluster.node(2).wait_until("all skipped events are counted", are_counted).await;
}
