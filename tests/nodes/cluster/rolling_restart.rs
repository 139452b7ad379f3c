//! Planned changes of nodes: rolling restarts, and growth from one node.

use serde_json::json;
use stead_tests::{cluster::Cluster, environment, recorder};

use crate::operations::rollout::restart_under_load;

const CALLERS: usize = 32;

#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_fails_no_request() {
    let rounds = environment::number("STEAD_CLUSTER_ROUNDS", 1);

    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[("STEAD_NODE_PARTITIONS", "16")]).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    for index in (0..rounds).flat_map(|_| 0..3) {
        restart_under_load(&mut cluster, index, CALLERS).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_grown_from_one_node_survives_its_loss() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 1, &[("STEAD_NODE_PARTITIONS", "8")]).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    let entities = recorder::entities("", 20);
    for entity in &entities {
        for serial in 0..10 {
            let body = json!({"serial": serial.to_string()});
            let response = cluster.node(0).call(entity, "record", &body).await;
            assert_eq!(response.status, 200, "{}", response.text());
        }
    }
    for _ in 0..2 {
        let index = cluster.add().await;
        println!("node {index} has its replicas after {:?}", cluster.wait_stable().await);
    }
    cluster.kill(0);
    for entity in &entities {
        assert_eq!(cluster.node(2).events(entity).await.len(), 10, "{entity}");
    }
}
