//! A new node gets its copies from its own region, although another region leads.

use std::time::Duration;

use serde_json::json;
use stead_api::ClusterStatus;
use stead_tests::{cli::stead, cluster::Cluster, cluster_status::region_of, recorder};

const PARTITIONS: u16 = 4;
/// The time in which a checkpoint makes the leaders purge their logs. Nodes don't report that.
const PURGE_TIME: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread")]
async fn new_node_is_copied_from_its_own_region() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [
        ("STEAD_NODE_PARTITIONS", &*PARTITIONS.to_string()),
        ("STEAD_JOURNAL_CHECKPOINT_AGE", "1s"),
        ("STEAD_CLUSTER_ROUND_TRIP", "50ms"),
    ];
    let mut cluster = Cluster::stopped(None, directory.path(), 3, &settings);
    for (index, region) in ["eu", "us", "asia"].into_iter().enumerate() {
        cluster.set(index, "STEAD_CLUSTER_REGION", region);
    }
    cluster.start_together(&[0, 1, 2]).await;
    cluster.wait_stable().await;
    recorder::deploy(cluster.node(0), json!({})).await;
    let preferred = stead(cluster.node(0), &["cluster", "prefer", "eu"]).await;
    assert_eq!(preferred.exit, 0, "{preferred:?}");
    let eu_leads = |status: &ClusterStatus| {
        let mut leaders = status.partitions.iter().map(|partition| partition.leader.as_deref());
        leaders.all(|leader| leader.and_then(|id| region_of(status, id)) == Some("eu"))
    };
    cluster.wait_until(0, "eu leads", eu_leads).await;
    for entity in recorder::one_in_each_partition("", PARTITIONS) {
        recorder::fill(cluster.node(0), &entity, 100, false).await;
    }
    tokio::time::sleep(PURGE_TIME).await;

    let new = cluster.add_stopped();
    cluster.set(new, "STEAD_CLUSTER_REGION", "asia");
    cluster.restart(new).await;
    let (id, neighbour) = (cluster.id(new).await, cluster.id(2).await);
    let has_its_share = |status: &ClusterStatus| {
        status.nodes.iter().any(|node| node.node == id && node.voter_count >= 2)
    };
    cluster.wait_until(0, "the new node votes", has_its_share).await;

    let log = cluster.node(new).log_text();
    let copies: Vec<&str> =
        log.lines().filter(|line| line.contains("installed a snapshot")).collect();
    let is_local = |line: &&str| line.contains(&format!("from={}", &neighbour[..8]));
    assert!(!copies.is_empty() && copies.iter().all(is_local), "{neighbour}:\n{log}");
}
