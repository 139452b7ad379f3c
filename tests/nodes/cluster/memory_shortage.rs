//! A node with too little memory for its entities, in a cluster whose other nodes have enough.

use std::time::{Duration, Instant};

use serde_json::json;
use stead_api::{ClusterNode, ClusterStatus};
use stead_tests::{cluster::Cluster, recorder};

/// The time within which other nodes must lead the partitions that the node can't serve.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);

/// The node kept the leaderships, and blamed the entities' code with status 500.
#[tokio::test(flavor = "multi_thread")]
async fn node_without_memory_gives_up_partitions() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [("STEAD_NODE_PARTITIONS", "16")];
    let mut cluster = Cluster::stopped(None, directory.path(), 3, &settings);
    // Enough for two instances. The node leads five partitions at first.
    cluster.set(2, "STEAD_MEMORY_GUESTS_MAX", "3MiB");
    cluster.start_together(&[0, 1, 2]).await;
    cluster.wait_stable().await;
    recorder::deploy(cluster.node(0), json!({})).await;

    let entities = recorder::entities("", 64);
    let start = Instant::now();
    let mut refused = 0;
    loop {
        let mut refused_now = 0;
        for entity in &entities {
            let body = json!({"serial": "one"});
            let response = cluster.node(0).call(entity, "record", &body).await;
            match response.status.as_u16() {
                200 => {}
                503 => refused_now += 1,
                _ => panic!("{}", response.text()),
            }
        }
        refused += refused_now;
        let status = cluster.status(0).await;
        if refused_now == 0
            && let Some(node) = node_without_memory(&status)
        {
            println!(
                "after {:.1?} and {refused} refusals the node leads {} partitions",
                start.elapsed(),
                node.leader_count
            );
            assert!((1..5).contains(&node.leader_count), "{status:?}");
            return;
        }
        assert!(start.elapsed() < TRANSFER_TIMEOUT, "{refused} refused: {status:?}");
    }
}

/// The node that reports that it could not run entities.
fn node_without_memory(status: &ClusterStatus) -> Option<&ClusterNode> {
    let has_problem = |node: &&ClusterNode| {
        node.problems.iter().any(|problem| problem.contains("memory for entity code is used up"))
    };
    status.nodes.iter().find(has_problem)
}

/// A node that is still compiling is in the same state, but not for long enough to test it.
#[tokio::test(flavor = "multi_thread")]
async fn node_that_lacks_a_type_passes_on_what_it_wins() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[("STEAD_NODE_PARTITIONS", "16")]).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    cluster.stop(2);
    cluster.set(2, "STEAD_NODE_COMPILE_CACHE", "");
    cluster.set(2, "STEAD_MEMORY_COMPILER_MAX", "4MiB");
    cluster.spawn(2);
    let lacks_type = |status: &ClusterStatus| {
        let mut problems = status.nodes.iter().flat_map(|node| &node.problems);
        problems.any(|problem| problem.contains("memory"))
    };
    cluster.wait_until(0, "the node can't compile the type", lacks_type).await;
    // Each of the two other nodes wins about half of its eight elections.
    cluster.kill(0);
    for entity in recorder::entities("", 64) {
        let response = cluster.node(1).call(&entity, "record", &json!({"serial": "one"})).await;
        assert_eq!(response.status, 200, "{}", response.text());
    }
}
