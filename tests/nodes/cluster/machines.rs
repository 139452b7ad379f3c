//! Nodes that know their machines.

use stead_api::ClusterStatus;
use stead_tests::{cli::stead, cluster::Cluster};

use crate::single_node::fixture::{FEW_PARTITIONS, Fixture};

#[tokio::test(flavor = "multi_thread")]
async fn majority_on_one_machine_is_reported_until_it_can_move() {
    let fixture = Fixture::new();
    let mut cluster = Cluster::stopped(None, fixture.path(), 3, &[FEW_PARTITIONS]);
    for (index, machine) in ["shared", "shared", "second"].into_iter().enumerate() {
        cluster.set(index, "STEAD_CLUSTER_MACHINE", machine);
    }
    cluster.start_together(&[0, 1, 2]).await;
    cluster.wait_stable().await;
    let has_all = |status: &ClusterStatus| {
        let mut majorities = status.machine_majorities.iter();
        majorities
            .any(|on| on.machine == "shared" && on.partitions.len() == status.partitions.len())
    };
    cluster.wait_until(2, "one machine has all majorities", has_all).await;
    let shown = stead(cluster.node(2), &["cluster", "status"]).await;
    assert!(shown.stderr.contains("machine \"shared\" has a majority"), "{shown:?}");

    let third = cluster.add_stopped();
    cluster.set(third, "STEAD_CLUSTER_MACHINE", "third");
    cluster.restart(third).await;
    let has_all_votes = |status: &ClusterStatus| {
        let is_alone = |machine: Option<&str>| matches!(machine, Some("second" | "third"));
        let alone = status.nodes.iter().filter(|node| is_alone(node.machine.as_deref()));
        let votes: u64 = alone.map(|node| node.voter_count).sum();
        votes == 2 * status.partitions.len() as u64
            && status.partitions.iter().all(|partition| partition.voters.len() == 3)
    };
    let status = cluster.wait_until(2, "each machine has a voter of each", has_all_votes).await;
    assert_eq!(status.machine_majorities, []);
    cluster.kill(0);
    cluster.kill(1);
    let is_served = |status: &ClusterStatus| {
        status.leaderless == 0 && status.under_replicated == status.partitions.len() as u64
    };
    cluster.wait_until(2, "all partitions survive the machine", is_served).await;
}
