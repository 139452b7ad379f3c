//! Uneven regions that `stead up` runs: their voters and leaders, and the faults of `stead chaos`.

use std::time::Duration;

use serde_json::json;
use stead_api::{ClusterStatus, NodeLiveness};
use stead_guest_builder::guest;
use stead_tests::{
    cluster_status::{alive, region_of, split_partitions},
    environment,
    load::{Load, LoadOptions, OnFailure, Servers},
    local_cluster::{LocalCluster, free_ports},
    node::compile_cache,
    recorder,
};

/// Balance alone would give `eu` two of three voters in most partitions.
const REGIONS: [&str; 5] = ["eu", "eu", "eu", "us", "asia"];
const PARTITIONS: u16 = 4;
const ROUND_TRIPS: &str = "40ms,eu:us=20ms";
const ROUND_TRIP_MIN: Duration = Duration::from_millis(20);
/// The index of a node outside `eu`.
const US: usize = 3;

#[tokio::test(flavor = "multi_thread")]
async fn uneven_regions_survive_moves_and_faults() {
    let temporary = tempfile::tempdir().expect("a directory");
    let arguments = [
        format!("--regions={}", REGIONS.join(",")),
        format!("--round-trip={ROUND_TRIPS}"),
        format!("--partitions={PARTITIONS}"),
        format!("--port={}", free_ports(REGIONS.len())),
        format!("--set=node.compile-cache={}", compile_cache().display()),
    ];
    let arguments = arguments.each_ref().map(String::as_str);
    let up = LocalCluster::start(&temporary.path().join("up"), &arguments).await;
    check_one_voter_in_each_region(&up.status(0).await);
    up.stead(&["deploy", &guest("recorder").display().to_string(), "--type", "recorder"]).await;
    check_preferred_regions(&up).await;
    check_wrong_targets(&up).await;
    check_faults(&up).await;
    check_one_voter_in_each_region(&up.status(US).await);
}

fn check_one_voter_in_each_region(status: &ClusterStatus) {
    assert_eq!(status.partitions.len(), usize::from(PARTITIONS) + 1);
    for partition in &status.partitions {
        let mut regions: Vec<_> = partition.voters.iter().map(|id| region_of(status, id)).collect();
        regions.sort_unstable();
        assert_eq!(regions, ["asia", "eu", "us"].map(Some), "{partition:?}");
    }
    assert_eq!(status.fatal_losses, []);
}

/// Waits until nodes of one region lead all partitions of entities.
async fn wait_leaders_in(up: &LocalCluster, region: &str) {
    let all_lead = |status: &ClusterStatus| {
        let mut leaders = split_partitions(status).1.iter().map(|known| known.leader.as_deref());
        leaders.all(|leader| leader.and_then(|id| region_of(status, id)) == Some(region))
    };
    up.wait_status(US, &format!("{region} leads"), all_lead).await;
}

/// Moves all leaders from region to region, while callers that never retry send commands to all nodes.
async fn check_preferred_regions(up: &LocalCluster) {
    let servers =
        Servers::new((0..REGIONS.len()).map(|node| up.address(node, "ingress")).collect());
    let entities = recorder::one_in_each_partition("", PARTITIONS);
    let options = LoadOptions {
        callers: 8,
        entities: entities.clone(),
        one_entity_each: false,
        on_failure: OnFailure::Continue,
        pause: Duration::ZERO,
    };
    let load = Load::start(&servers, options, &mut environment::random("preferred regions"));
    for regions in ["asia,us", "us", "eu,asia"] {
        let acknowledged = load.observed().acknowledged();
        load.wait_acknowledged(acknowledged + 30).await;
        up.stead(&["cluster", "prefer", regions]).await;
        wait_leaders_in(up, regions.split(',').next().expect("a region")).await;
    }
    let observed = load.finish().await;
    assert_eq!(observed.failures, []);
    let mut recorded = 0;
    for entity in &entities {
        let totals = up.stead(&["query", entity, "totals"]).await.json();
        recorded += totals["count"].as_u64().expect("a count");
    }
    assert_eq!(recorded, observed.acknowledged());
    // Every command needs a second region. Timers may be a millisecond early in each direction.
    let latencies = observed.latencies.values().flatten();
    let fastest = latencies.map(|one| one.acknowledged - one.sent).min().expect("commands");
    assert!(fastest + Duration::from_millis(2) >= ROUND_TRIP_MIN, "{fastest:?}");
}

async fn check_wrong_targets(up: &LocalCluster) {
    for (arguments, error) in [
        ("kill region mars", "its regions are asia, eu, us"),
        ("kill eu", "`region eu` selects all its nodes"),
        ("kill region", "region NAME"),
        ("restart region eu", "is still running"),
        ("partition region", "the name of a region"),
        ("partition region eu region us 5", "one node must remain"),
    ] {
        let arguments: Vec<&str> = ["chaos"].into_iter().chain(arguments.split(' ')).collect();
        let output = up.try_stead(&arguments).await;
        assert!(output.exit == 2 && output.stderr.contains(error), "{arguments:?}: {output:?}");
    }
}

/// Without the largest and most preferred region, the next preferred one leads until it returns.
async fn check_faults(up: &LocalCluster) {
    let eu_is_lost = |status: &ClusterStatus| {
        let eu = status.nodes.iter().filter(|node| node.region.as_deref() == Some("eu"));
        eu.filter(|node| node.liveness == NodeLiveness::Unreachable).count() == 3
    };
    let (cut, heal) = (["chaos", "partition", "region", "eu", "--json"], ["chaos", "heal"]);
    let kill = ["chaos", "kill", "region", "eu", "--json"];
    let restart = ["chaos", "restart", "region", "eu"];
    for (fault, repair) in [(cut, &heal[..]), (kill, &restart[..])] {
        assert_eq!(up.stead(&fault).await.json()["nodes"], json!(["1", "2", "3"]));
        up.wait_status(US, "eu is unreachable", eu_is_lost).await;
        wait_leaders_in(up, "asia").await;
        recorder::record(&up.client, up.address(US, "ingress"), "recorder/fault", fault[1])
            .await
            .expect("two regions are a majority");
        up.stead(repair).await;
        up.wait_status(US, "eu is back", |status| alive(status).count() == REGIONS.len()).await;
        wait_leaders_in(up, "eu").await;
    }
}
