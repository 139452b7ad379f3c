//! Placement over regions at a round trip of 150 ms, and what the status says about it.

use std::time::{Duration, Instant};

use stead_api::{ClusterStatus, DomainKind};
use stead_tests::{cli::stead, cluster::Cluster, cluster_status::region_of};

use crate::single_node::fixture::{FEW_PARTITIONS, Fixture};

const GRACE: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread")]
async fn region_that_is_down_is_known_after_a_full_restart() {
    let fixture = Fixture::new();
    let settings = [
        FEW_PARTITIONS,
        ("STEAD_CLUSTER_GRACE", "1s"),
        ("STEAD_CLUSTER_ROUND_TRIP", "150ms"),
        ("STEAD_CHAOS_ENABLED", "true"),
        ("STEAD_CHAOS_ROUND_TRIPS", "150ms"),
    ];
    let mut cluster = Cluster::stopped(None, fixture.path(), 3, &settings);
    for (index, region) in ["eu", "eu", "us"].into_iter().enumerate() {
        cluster.set(index, "STEAD_CLUSTER_REGION", region);
    }
    cluster.start_together(&[0, 1, 2]).await;
    check_two_regions(&cluster).await;

    let asia = add(&mut cluster, "asia").await;
    let status = wait_voters_in(&cluster, ["asia", "eu", "us"]).await;
    assert_eq!(status.fatal_losses, []);
    let refused = stead(cluster.node(0), &["cluster", "prefer", "ue"]).await;
    assert!(refused.exit == 1 && refused.stderr.contains("asia, eu, us"), "{refused:?}");
    let set = stead(cluster.node(0), &["cluster", "prefer", "asia,us"]).await;
    assert!(set.stdout.contains("asia, then us"), "{set:?}");
    wait_leaders_in(&cluster, "asia").await;

    // No running node has met the node in `asia`.
    [asia, 0, 1, 2].into_iter().for_each(|index| cluster.kill(index));
    cluster.set(0, "STEAD_CLUSTER_ROUND_TRIP", "100ms");
    cluster.start_together(&[0, 1, 2]).await;
    add(&mut cluster, "africa").await;
    wait_leaders_in(&cluster, "us").await;
    let start = Instant::now();
    while start.elapsed() < 4 * GRACE {
        let status = cluster.status(2).await;
        assert!(voter_regions(&status).all(|regions| regions.contains(&"asia")), "{status:?}");
    }
    let shown = stead(cluster.node(2), &["cluster", "status"]).await;
    for warning in ["all of region \"asia\" is away", "is 100 ms, but", "from 100 to 150 ms"] {
        assert!(shown.stderr.contains(warning), "{warning}: {shown:?}");
    }

    cluster.stop(2);
    cluster.set(2, "STEAD_CLUSTER_REGION_GRACE", "2s");
    cluster.restart(2).await;
    wait_voters_in(&cluster, ["africa", "eu", "us"]).await;
}

async fn check_two_regions(cluster: &Cluster) {
    wait_voters_in(cluster, ["eu", "eu", "us"]).await;
    let is_measured = |status: &ClusterStatus| {
        let between = status.round_trips.iter().find(|pair| pair.from != pair.to);
        between.is_some_and(|pair| pair.round_trip_us >= 150_000) && !status.round_trip_too_low
    };
    let status = cluster.wait_until(2, "the round trip is measured", is_measured).await;
    let losses =
        status.fatal_losses.iter().map(|loss| (loss.kind, &*loss.name, loss.partitions.len()));
    assert_eq!(Vec::from_iter(losses), [(DomainKind::Region, "eu", status.partitions.len())]);
    let shown = stead(cluster.node(2), &["cluster", "status"]).await;
    assert!(shown.stderr.contains("would not survive the loss of region \"eu\""), "{shown:?}");
    assert!(shown.stdout.contains("ROUND TRIP"), "{shown:?}");
}

async fn add(cluster: &mut Cluster, region: &str) -> usize {
    let index = cluster.add_stopped();
    cluster.set(index, "STEAD_CLUSTER_REGION", region);
    cluster.restart(index).await;
    index
}

/// The sorted regions of each partition's voters.
fn voter_regions(status: &ClusterStatus) -> impl Iterator<Item = Vec<&str>> {
    status.partitions.iter().map(|partition| {
        let mut regions: Vec<_> =
            partition.voters.iter().map(|voter| region_of(status, voter).unwrap_or("?")).collect();
        regions.sort_unstable();
        regions
    })
}

async fn wait_voters_in(cluster: &Cluster, regions: [&str; 3]) -> ClusterStatus {
    let is_reached = |status: &ClusterStatus| {
        !status.partitions.is_empty()
            && status.reconfiguring == 0
            && voter_regions(status).all(|voters| voters == regions)
    };
    cluster.wait_until(2, &format!("all voters are in {regions:?}"), is_reached).await
}

async fn wait_leaders_in(cluster: &Cluster, region: &str) {
    let is_reached = |status: &ClusterStatus| {
        let mut leaders = status.partitions.iter().map(|partition| partition.leader.as_deref());
        !status.partitions.is_empty()
            && leaders
                .all(|leader| leader.and_then(|leader| region_of(status, leader)) == Some(region))
    };
    cluster.wait_until(2, &format!("{region} leads"), is_reached).await;
}
