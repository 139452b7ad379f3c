//! Local reads: any replica answers, as fresh as the caller requires, and without the other regions.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use http::Method;
use serde_json::json;
use stead_api::ClusterStatus;
use stead_tests::{
    cli::stead,
    client::Response,
    cluster::Cluster,
    cluster_status::{is_stable, region_of},
    node::Node,
    recorder,
};

const ENTITY: &str = "recorder/hot";
const MAX_STALENESS: &str = "stead-max-staleness-ms";
const MIN_SEQUENCE: &str = "stead-min-sequence";
const STALENESS: &str = "stead-staleness-ms";
const ANY: (&str, &str) = (MAX_STALENESS, "any");
/// The region of each node. One node in `eu` has no replica.
const REGIONS: [&str; 4] = ["eu", "eu", "us", "asia"];

async fn read(node: &Node, headers: &[(&str, &str)]) -> Response {
    node.request(Method::GET, &format!("/entities/{ENTITY}/totals"), headers, "").await
}

#[track_caller]
fn count(response: &Response) -> u64 {
    assert_eq!(response.status, 200, "{}", response.text());
    recorder::totals(response).0
}

fn staleness(response: &Response) -> Option<Duration> {
    response.header(STALENESS).parse().ok().map(Duration::from_millis)
}

/// Returns the sequence number, which is also the entity's count.
async fn write(node: &Node) -> u64 {
    let response = node.call(ENTITY, "record", &json!({"serial": "a"})).await;
    assert_eq!(response.status, 200, "{}", response.text());
    recorder::acknowledgement(&response).sequence
}

/// Waits until a replica answers a bounded read with this count, and not the leader.
async fn wait_for_local_answer(node: &Node, expected: u64) {
    let is_local = async || {
        let response = read(node, &[(MAX_STALENESS, "2000")]).await;
        staleness(&response) > Some(Duration::ZERO) && count(&response) == expected
    };
    node.wait_until("a replica answers", is_local).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_share_the_reads_of_one_entity() {
    let directory = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(directory.path(), 4, &[("STEAD_NODE_PARTITIONS", "1")]).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    let mut written = 0;
    for round in 0..40 {
        written = write(cluster.node(round % 4)).await;
        let response =
            read(cluster.node(round / 10), &[(MIN_SEQUENCE, &written.to_string())]).await;
        assert_eq!(count(&response), written);
    }

    let status = cluster.status(0).await;
    let replicas =
        status.partitions[0].voters.iter().filter_map(|id| cluster.index_of(&status, id));
    let replicas = Vec::from_iter(replicas);
    let outsider = cluster.node((0..4).find(|index| !replicas.contains(index)).expect("a node"));
    let mut before = Vec::new();
    for node in replicas.iter().map(|index| cluster.node(*index)) {
        wait_for_local_answer(node, written).await;
        before.push((node, node.status().await));
    }
    for _ in 0..90 {
        assert_eq!(count(&read(outsider, &[ANY]).await), written);
    }
    for (node, before) in before {
        let after = node.status().await;
        assert!(after.queries - before.queries >= 20, "{before:?} {after:?}");
        assert_eq!(after.replayed_events, before.replayed_events, "the entity is live");
    }
    check_command_line(outsider, written).await;

    // The store of a drained node still has the entity, and gets no further events.
    let (drained, id) = (cluster.node(replicas[0]), cluster.id(replicas[0]).await);
    let output = stead(drained, &["node", "drain", &id]).await;
    assert_eq!(output.exit, 0, "{output:?}");
    let is_out = |status: &ClusterStatus| !status.partitions[0].voters.contains(&id);
    cluster.wait_until(replicas[1], "the replica has moved", is_out).await;
    let written = write(outsider).await;
    let has_write = async || count(&read(drained, &[ANY]).await) == written;
    drained.wait_until("another replica answers", has_write).await;

    let closed = outsider.call(ENTITY, "close", &json!({"purge": false})).await;
    let deleted = format!("{}-deleted", closed.header("stead-sequence"));
    for node in cluster.running() {
        assert_eq!(count(&read(node, &[(MIN_SEQUENCE, &deleted)]).await), 0);
    }
}

async fn check_command_line(node: &Node, written: u64) {
    let local = ["--max-staleness", "1m", "--min-sequence", &written.to_string(), "--json"];
    let output = stead(node, &[&["query", ENTITY, "totals"][..], &local].concat()).await.json();
    assert_eq!(output["reply"]["count"], written);
    assert!(output["staleness-ms"].as_u64().is_some_and(|ms| ms > 0), "{output}");

    let before = node.status().await.queries;
    let load = ["--max-staleness", "any", "--hot", "--clients", "2", "--duration", "200ms"];
    let bench = [&["bench", "recorder", "--query", "totals", "--warmup", "0s"][..], &load].concat();
    let output = stead(node, &bench).await;
    assert!(output.stdout.contains("0.0 % of the responses named another leader"), "{output:?}");
    assert!(!output.stdout.contains("100.0 %"), "{output:?}");
    assert_eq!(node.status().await.queries, before, "this node has no replica");
}

/// Starts the nodes of [`REGIONS`] with one partition, whose leader is in `eu`.
async fn start_regions(directory: &Path, round_trip: Duration) -> Cluster {
    let round_trip = format!("{}ms", round_trip.as_millis());
    let settings = [
        ("STEAD_NODE_PARTITIONS", "1"),
        ("STEAD_CLUSTER_ROUND_TRIP", &*round_trip),
        ("STEAD_CHAOS_ENABLED", "true"),
        ("STEAD_CHAOS_ROUND_TRIPS", &*round_trip),
    ];
    let mut cluster = Cluster::stopped(None, directory, REGIONS.len(), &settings);
    for (index, region) in REGIONS.into_iter().enumerate() {
        cluster.set(index, "STEAD_CLUSTER_REGION", region);
    }
    cluster.start_together(&[0, 1, 2, 3]).await;
    let is_spread = |status: &ClusterStatus| {
        let voters = status.partitions[0].voters.iter();
        let regions = Vec::from_iter(voters.filter_map(|id| region_of(status, id)));
        is_stable(status, REGIONS.len()) && REGIONS.iter().all(|region| regions.contains(region))
    };
    cluster.wait_until(0, "each region has a replica", is_spread).await;
    let output = stead(cluster.node(0), &["cluster", "prefer", "eu"]).await;
    assert_eq!(output.exit, 0, "{output:?}");
    let is_led_in_eu = |status: &ClusterStatus| {
        let mut leaders = status.partitions.iter().map(|partition| partition.leader.as_ref());
        leaders.all(|id| id.is_some_and(|id| region_of(status, id) == Some("eu")))
    };
    cluster.wait_until(0, "eu leads", is_led_in_eu).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    cluster
}

/// Cuts `eu` off, or connects it again.
async fn set_cut(cluster: &Cluster, is_cut: bool) {
    let others = if is_cut { vec![cluster.id(2).await, cluster.id(3).await] } else { Vec::new() };
    for node in [cluster.node(0), cluster.node(1)] {
        let body = json!({"nodes": others});
        let response = node.admin_request(Method::PUT, "/chaos/blocked-nodes", &body).await;
        assert!(response.status.is_success(), "{}", response.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_region_answers_with_a_true_staleness() {
    let directory = tempfile::tempdir().expect("a directory");
    let cluster = start_regions(directory.path(), Duration::from_millis(10)).await;
    let (isolated, outside) = ([cluster.node(0), cluster.node(1)], cluster.node(2));
    let first = write(isolated[0]).await.to_string();

    set_cut(&cluster, true).await;
    for node in isolated {
        let response = read(node, &[(MIN_SEQUENCE, &first)]).await;
        assert_eq!((count(&response), response.header(STALENESS)), (1, "unknown"));
    }
    set_cut(&cluster, false).await;
    for node in isolated {
        wait_for_local_answer(node, 1).await;
    }

    set_cut(&cluster, true).await;
    let record = async || recorder::record(&outside.client, outside.ingress, ENTITY, "b").await;
    outside.wait_until("the other regions have a leader", async || record().await.is_ok()).await;
    let acknowledged = Instant::now();
    tokio::time::sleep(Duration::from_millis(600)).await;
    for node in isolated {
        for bound in ["any", "3600000"] {
            let missed_for = acknowledged.elapsed();
            let response = read(node, &[(MAX_STALENESS, bound)]).await;
            assert_eq!(count(&response), 1);
            assert!(staleness(&response) >= Some(missed_for), "{response:?}");
        }
        for requirement in [(MAX_STALENESS, "500"), (MIN_SEQUENCE, "2")] {
            let response = read(node, &[requirement, ("stead-deadline-ms", "500")]).await;
            assert_eq!(response.status, 503, "{response:?}");
            assert!(response.text().contains("no replica in this region"), "{response:?}");
        }
    }
    set_cut(&cluster, false).await;
    for node in isolated {
        wait_for_local_answer(node, 2).await;
    }
}

/// On the leader, the entity has uncommitted events nearly all the time.
#[tokio::test(flavor = "multi_thread")]
async fn local_read_takes_no_round_trip() {
    const ROUND_TRIP: Duration = Duration::from_millis(150);
    let directory = tempfile::tempdir().expect("a directory");
    let cluster = start_regions(directory.path(), ROUND_TRIP).await;
    let written = write(cluster.node(0)).await;
    let writes = async {
        for _ in 0..10_000 {
            write(cluster.node(0)).await;
        }
    };
    for node in cluster.running() {
        wait_for_local_answer(node, written).await;
    }
    let reads = async {
        for (node, region) in cluster.running().zip(REGIONS) {
            let mut latencies = Vec::new();
            for _ in 0..41 {
                tokio::time::sleep(Duration::from_millis(10)).await;
                let sent = Instant::now();
                count(&read(node, &[(MAX_STALENESS, "2000")]).await);
                latencies.push(sent.elapsed());
            }
            latencies.sort_unstable();
            println!("median of the local reads in {region}: {:?}", latencies[20]);
            assert!(latencies[20] < ROUND_TRIP / 4, "{region}: {latencies:?}");
        }
    };
    tokio::select! {
        () = writes => panic!("the reads have not ended"),
        () = reads => {}
    }
}
