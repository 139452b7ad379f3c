//! A node with a full disk, in a cluster whose other nodes have space.

use std::time::{Duration, Instant};

use serde_json::json;
use stead_api::{ClusterNode, ClusterStatus};
use stead_tests::{cluster::Cluster, recorder, small_disk::SmallDisk};

/// The time within which other nodes must lead all partitions.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn node_with_full_disk_gives_up_leadership() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [("STEAD_NODE_PARTITIONS", "8"), ("STEAD_JOURNAL_SEGMENT_SIZE", "1MiB")];
    let mut cluster = Cluster::stopped(None, directory.path(), 3, &settings);
    let Some(disk) = SmallDisk::mount(&cluster.data(2), "96m") else { return };
    cluster.start_together(&[0, 1, 2]).await;
    cluster.wait_stable().await;
    recorder::deploy(cluster.node(0), json!({})).await;
    let mut entities: Vec<(String, u64)> =
        recorder::entities("", 24).into_iter().map(|entity| (entity, 0)).collect();
    assert_eq!(record_all(&cluster, "before", &mut entities).await, 0);

    let filler = disk.fill();
    let long = "x".repeat(100_000);
    let start = Instant::now();
    let (mut refused, mut complete_rounds) = (0, 0);
    while complete_rounds < 3 {
        let refused_now = record_all(&cluster, &long, &mut entities).await;
        refused += refused_now;
        let status = cluster.status(0).await;
        complete_rounds = match full_node(&status) {
            Some(full) if refused_now == 0 && full.leader_count == 0 => complete_rounds + 1,
            _ => 0,
        };
        assert!(start.elapsed() < TRANSFER_TIMEOUT, "{refused} refused: {status:?}");
    }
    println!("after {:.1?} and {refused} refusals other nodes led all", start.elapsed());

    std::fs::remove_file(&filler).expect("the filler is removed");
    let node = cluster.node(2);
    let has_no_problem = async || node.status().await.problems.is_empty();
    node.wait_until("the problem disappears", has_no_problem).await;
    assert_eq!(record_all(&cluster, "after", &mut entities).await, 0);
    for (entity, acknowledged) in &entities {
        let totals = node.get_json(&format!("/entities/{entity}/totals")).await;
        let count = totals["count"].as_u64().unwrap_or(0);
        assert!(count >= *acknowledged, "{entity}: {acknowledged} were acknowledged: {totals}");
    }
}

/// Sends one command to each entity and counts the acknowledged ones. Returns the number of
/// refused commands.
async fn record_all(cluster: &Cluster, serial: &str, entities: &mut [(String, u64)]) -> u64 {
    let mut refused = 0;
    for (entity, acknowledged) in entities {
        let response = cluster.node(0).call(entity, "record", &json!({"serial": serial})).await;
        match response.status.as_u16() {
            200 => *acknowledged += 1,
            503 | 504 | 507 => refused += 1,
            _ => panic!("{}", response.text()),
        }
    }
    refused
}

/// The node that reports a full disk.
fn full_node(status: &ClusterStatus) -> Option<&ClusterNode> {
    let is_full =
        |node: &&ClusterNode| node.problems.iter().any(|one| one.contains("No space left"));
    status.nodes.iter().find(is_full)
}
