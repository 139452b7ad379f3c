//! Rollouts: restarts under load, and the readiness of nodes that replace others.

use std::time::Duration;

use serde_json::json;
use stead_tests::{
    cli::stead,
    cluster::Cluster,
    environment,
    load::{Load, LoadOptions, OnFailure, Servers},
    recorder,
};

use crate::single_node::fixture::{FEW_PARTITIONS, Fixture};

/// Restarts a node while callers that never retry use the other nodes. No request may fail.
pub async fn restart_under_load(cluster: &mut Cluster, index: usize, callers: usize) {
    // A deployment doesn't wait for a node whose connection is broken at that moment.
    for node in cluster.running() {
        node.wait_until("it has the type", async || {
            node.admin_get("/types/recorder").await.status == 200
        })
        .await;
    }
    let mut random = environment::random("restart");
    let prefix = format!("{}-", cluster.node(index).pid());
    let options = LoadOptions {
        callers,
        entities: recorder::entities(&prefix, 7 * callers),
        one_entity_each: false,
        on_failure: OnFailure::Continue,
        pause: Duration::ZERO,
    };
    let load = Load::start(&Servers::new(cluster.ingresses_without(index)), options, &mut random);
    load.wait_acknowledged(16 * callers as u64).await;
    cluster.stop(index);
    cluster.restart(index).await;
    cluster.wait_stable().await;
    let observed = load.finish().await;
    let verdict = recorder::check(cluster.node(index), &observed.history).await;
    println!("node {index} restarted: {verdict}, {} failed", observed.failures.len());
    assert_eq!((verdict.violations, observed.failures), (Vec::new(), Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn new_nodes_wait_for_an_operator_and_for_replicas() {
    let fixture = Fixture::new();
    let settings =
        [FEW_PARTITIONS, ("STEAD_CLUSTER_BOOTSTRAP", "join"), ("STEAD_CLUSTER_GRACE", "3s")];
    let mut cluster = Cluster::stopped(None, fixture.path(), 3, &settings);
    (0..3).for_each(|index| cluster.spawn(index));
    for node in cluster.running() {
        node.wait_until("the node waits", async || {
            node.log_text().contains("stead cluster create")
        })
        .await;
    }
    let create =
        async |index| stead(cluster.node(index), &["cluster", "create", "--json"]).await.json();
    let (first, second) = tokio::join!(create(1), create(2));
    assert_eq!(first["cluster"], second["cluster"]);
    assert_eq!(create(1).await["existed"], true);
    for index in 0..3 {
        wait_replicated(&cluster, index).await;
    }
    recorder::deploy(cluster.node(0), json!({})).await;
    let entities = recorder::entities("", 20);
    for entity in &entities {
        recorder::fill(cluster.node(0), entity, 10, false).await;
    }
    // As fast as readiness allows, each node is lost with its disk.
    for index in 0..3 {
        cluster.kill(index);
        cluster.delete_data(index);
        assert_eq!(cluster.node((index + 1) % 3).admin_get("/readyz?replicated").await.status, 200);
        cluster.restart(index).await;
        wait_replicated(&cluster, index).await;
    }
    for entity in &entities {
        assert_eq!(cluster.node(0).events(entity).await.len(), 10);
    }
}

async fn wait_replicated(cluster: &Cluster, index: usize) {
    let node = cluster.node(index);
    node.wait_until("it has its replicas", async || {
        node.admin_get("/readyz?replicated").await.status == 200
    })
    .await;
}
