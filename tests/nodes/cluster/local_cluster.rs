//! `stead up` and `stead chaos`: a cluster on this machine, controlled by the command line.

use std::time::Instant;

use serde_json::{Value, json};
use stead_api::NodeLiveness;
use stead_guest_builder::guest;
use stead_tests::{
    local_cluster::{LocalCluster, POLL_INTERVAL, TIMEOUT},
    node::Node,
};

const ARGUMENTS: [&str; 4] = ["--partitions", "8", "--set", "cluster.grace=3s"];

fn node_pids(up: &LocalCluster) -> [u64; 3] {
    [0, 1, 2].map(|node| up.pid(node))
}

/// Records a serial in `recorder/1`.
async fn record(up: &LocalCluster, serial: &str) {
    let body = json!({"serial": serial}).to_string();
    up.stead(&["call", "recorder/1", "record", &body, "--retry", "20"]).await;
}

/// The last sequence number of `recorder/1`.
async fn last_sequence(up: &LocalCluster) -> Value {
    let page = up.stead(&["events", "recorder/1", "--json"]).await.json();
    page["last-sequence"].clone()
}

async fn cluster_id(up: &LocalCluster) -> Value {
    up.stead(&["cluster", "status", "--json"]).await.json()["cluster"].clone()
}

/// The number of nodes that a node reports as unreachable.
async fn count_unreachable(up: &LocalCluster, node: usize) -> usize {
    let status = up.status(node).await;
    status.nodes.iter().filter(|node| node.liveness == NodeLiveness::Unreachable).count()
}

/// Waits until the first and the third node report these numbers of unreachable nodes.
async fn wait_unreachable(up: &LocalCluster, expected: (usize, usize)) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let unreachable = (count_unreachable(up, 0).await, count_unreachable(up, 2).await);
        if unreachable == expected {
            return;
        }
        assert!(Instant::now() < deadline, "{unreachable:?} instead of {expected:?}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Whether a process runs. A zombie doesn't.
fn is_running(pid: u64) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    !stat.is_empty() && !stat.contains(") Z ")
}

async fn wait_exited(pids: &[u64]) {
    let deadline = Instant::now() + TIMEOUT;
    while pids.iter().any(|pid| is_running(*pid)) {
        assert!(Instant::now() < deadline, "some of {pids:?} still run");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn local_cluster_survives_faults_and_restarts() {
    let temporary = tempfile::tempdir().expect("a directory");
    let directory = temporary.path().join("up");
    let mut up = LocalCluster::start(&directory, &ARGUMENTS).await;
    let component = guest("recorder").display().to_string();
    up.stead(&["deploy", &component, "--type", "recorder"]).await;
    record(&up, "one").await;

    // A second `stead up` on the same directory is refused.
    let second = up.try_stead(&["up", "--data", directory.to_str().expect("text")]).await;
    assert_ne!(second.exit, 0);
    assert!(second.stderr.contains("another `stead up` runs"), "{second:?}");

    // Kill the leader: `stead up` reports it, and the other nodes take over.
    up.stead(&["chaos", "kill", "leader-of", "recorder/1"]).await;
    up.wait_until("the kill is reported", |up| up.log().contains("was killed by SIGKILL")).await;
    let dead: Vec<usize> = (0..3).filter(|node| !is_running(up.pid(*node))).collect();
    assert_eq!(dead.len(), 1);
    let name = (dead[0] + 1).to_string();
    record(&up, "two").await;
    let reports_leaders = |up: &LocalCluster| up.log().contains("every partition has a leader");
    up.wait_until("the takeover is reported", reports_leaders).await;
    let second_kill = up.try_stead(&["chaos", "kill", &name]).await;
    assert_ne!(second_kill.exit, 0);
    assert!(second_kill.stderr.contains("is not running"), "{second_kill:?}");
    up.stead(&["chaos", "restart", &name]).await;
    assert!(is_running(up.pid(dead[0])));

    // Callers don't notice a paused node.
    up.stead(&["chaos", "pause", &name]).await;
    record(&up, "three").await;
    up.stead(&["chaos", "resume", &name]).await;

    // A node that loses its disk returns under a new id.
    let old_id = up.state()["nodes"][dead[0]]["id"].clone();
    up.stead(&["chaos", "lose-disk", &name]).await;
    record(&up, "four").await;
    up.stead(&["chaos", "restart", &name]).await;
    let has_new_id = |up: &LocalCluster| {
        let id = &up.state()["nodes"][dead[0]]["id"];
        id.is_string() && *id != old_id
    };
    up.wait_until("the node has a new id", has_new_id).await;
    assert_eq!(last_sequence(&up).await, 4);

    // The nodes end with a killed `stead up`. The next one continues with the same cluster.
    let (pids, cluster) = (node_pids(&up), cluster_id(&up).await);
    up.end_with("KILL");
    wait_exited(&pids).await;
    drop(up);
    let mut up = LocalCluster::start(&directory, &ARGUMENTS).await;
    record(&up, "five").await;
    assert_eq!(last_sequence(&up).await, 5);
    assert_eq!(cluster_id(&up).await, cluster);

    check_network_partition(&up).await;

    // SIGTERM stops the nodes first.
    let pids = node_pids(&up);
    let status = up.end_with("TERM");
    assert!(status.success(), "{}", up.log());
    assert!(!pids.iter().any(|pid| is_running(*pid)), "{}", up.log());
    assert!(up.log().matches("has stopped").count() >= 3, "{}", up.log());
}

/// Isolates the third node: it must refuse commands until the partition is healed.
async fn check_network_partition(up: &LocalCluster) {
    let record = async |node: usize, serial: &str| {
        let (server, body) = (up.address(node, "ingress"), json!({"serial": serial}));
        let response = up.client.post(server, "/entities/recorder/1/record", &[], &body).await;
        response.expect("a response")
    };
    up.stead(&["chaos", "partition", "3"]).await;
    wait_unreachable(up, (1, 2)).await;
    let response = record(0, "majority").await;
    assert_eq!(response.status, 200, "{}", response.text());
    let response = record(2, "minority").await;
    assert!([503, 504].contains(&response.status.as_u16()), "{}", response.text());
    up.stead(&["chaos", "heal"]).await;
    wait_unreachable(up, (0, 0)).await;
    for node in 0..3 {
        for attempt in 0.. {
            let server = up.address(node, "ingress");
            let response = up.client.get(server, "/entities/recorder/1/totals").await;
            let response = response.expect("a response");
            if response.status == 200 {
                break;
            }
            assert!(attempt < 20, "node {node}: {}", response.text());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn fault_injection_is_refused_unless_enabled() {
    let temporary = tempfile::tempdir().expect("a directory");
    let settings = [
        ("STEAD_NODE_PARTITIONS", "2"),
        ("STEAD_CLUSTER_ENABLED", "true"),
        ("STEAD_CLUSTER_LISTEN", "127.0.0.1:0"),
    ];
    let node = Node::start(&temporary.path().join("node"), &settings).await;
    let blocked = json!({"nodes": ["ab".repeat(16)]});
    let refused = node.admin_request(http::Method::PUT, "/chaos/blocked-nodes", &blocked).await;
    assert_eq!(refused.status, 409, "{}", refused.text());
    assert!(refused.text().contains("chaos.enabled"), "{}", refused.text());
}
