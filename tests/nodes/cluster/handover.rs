//! Nodes that stay after SIGTERM until the cluster can do without them.

use std::time::Duration;

use serde_json::json;
use stead_api::ClusterStatus;
use stead_guest_builder::guest;
use stead_model::FormatLevel;
use stead_tests::{
    cli::stead,
    cluster::Cluster,
    environment,
    load::{Load, LoadOptions, OnFailure, Servers},
    node::Node,
    recorder, sample,
};

use crate::single_node::fixture::{FEW_PARTITIONS, Fixture};

async fn start(fixture: &Fixture, nodes: usize, handover: &str, timeout: &str) -> Cluster {
    let settings = [
        FEW_PARTITIONS,
        ("STEAD_CLUSTER_HANDOVER", handover),
        ("STEAD_CLUSTER_HANDOVER_TIMEOUT", timeout),
        // No test may succeed because lost replicas are replaced.
        ("STEAD_CLUSTER_GRACE", "1h"),
    ];
    let cluster = Cluster::start(fixture.path(), nodes, &settings).await;
    for index in 0..nodes {
        let has_details = |status: &ClusterStatus| status.format_level >= FormatLevel::HANDOVER.0;
        cluster.wait_until(index, "the format level has risen", has_details).await;
    }
    recorder::deploy(cluster.node(0), json!({})).await;
    cluster
}

/// Callers that never retry.
fn start_load(servers: &Servers) -> Load {
    let options = LoadOptions {
        callers: 4,
        entities: recorder::entities("", 23),
        one_entity_each: false,
        on_failure: OnFailure::Continue,
        pause: Duration::from_millis(10),
    };
    Load::start(servers, options, &mut environment::random("handover"))
}

async fn check_load(load: Load, node: &Node) {
    let acknowledged = load.observed().acknowledged();
    load.wait_acknowledged(acknowledged + 50).await;
    let observed = load.finish().await;
    let verdict = recorder::check(node, &observed.history).await;
    assert_eq!((verdict.violations, observed.failures), (Vec::new(), Vec::new()));
}

fn terminate(cluster: &mut Cluster, indexes: &[usize]) -> Vec<Node> {
    let nodes: Vec<Node> = indexes.iter().map(|index| cluster.take(*index)).collect();
    nodes.iter().for_each(|node| node.signal("TERM"));
    nodes
}

fn wait_exits(nodes: Vec<Node>) {
    for mut node in nodes {
        assert!(node.wait_exit().success(), "{}", node.log_tail());
    }
}

/// The database is larger than one part of a transfer, and its row ids are not dense.
const SERIALS_VIEW: &str = "
create table serials (serial text, filler blob);
-- on: brief/recorded
insert into serials (rowid, serial, filler) values (:serial * 10, :serial, zeroblob(400000));
-- query: totals
select sum(rowid) as ids, sum(length(filler)) as bytes from serials;
";
const SERIAL_TOTALS: &str = r#"[{"ids":60,"bytes":1200000}]"#;

/// Afterwards, only the nodes' copies of the view have its rows.
async fn deploy_view_of_dropped_events(cluster: &Cluster) {
    let (node, retention) = (cluster.node(0), json!({"events-behind-snapshot": 0}));
    node.deploy(&guest("recorder"), &json!({"type": "brief", "retention": retention})).await;
    node.deploy_view("serials", SERIALS_VIEW).await;
    for serial in ["1", "2", "3"] {
        assert_eq!(node.call("brief/a", "record", &json!({"serial": serial})).await.status, 200);
    }
    for node in cluster.running() {
        let has_rows = async || node.get("/views/serials/totals").await.text() == SERIAL_TOTALS;
        node.wait_until("the view has all events", has_rows).await;
    }
    assert_eq!(stead(node, &["snapshot", "brief/a", "--take"]).await.exit, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_leave_at_once_and_new_ones_get_everything() {
    let fixture = Fixture::new();
    let mut cluster = start(&fixture, 3, "replicas", "5m").await;
    // Only the old nodes have the component of the first version.
    cluster.node(0).deploy(&guest("recorder"), &json!({"type": "other"})).await;
    cluster.node(0).deploy(&guest("probe"), &json!({"type": "other"})).await;
    sample::deploy_view(cluster.node(0), "account", "balances").await;
    deploy_view_of_dropped_events(&cluster).await;
    let servers = Servers::new(cluster.ingresses());
    let load = start_load(&servers);
    let old = terminate(&mut cluster, &[0, 1, 2]);
    let are_all_leaving = async || {
        old[0]
            .cluster_status()
            .await
            .is_ok_and(|status| status.nodes.iter().all(|node| node.leaving))
    };
    old[0].wait_until("all nodes are leaving", are_all_leaving).await;
    let acknowledged = load.observed().acknowledged();
    load.wait_acknowledged(acknowledged + 50).await;

    let new = [0, 1, 2].map(|_| cluster.add_stopped());
    cluster.start_together(&new).await;
    servers.replace(cluster.ingresses()).await;
    for node in cluster.running() {
        let is_ready = async || node.admin_get("/readyz?replicated").await.status == 200;
        node.wait_until("the node has its replicas", is_ready).await;
        assert_eq!(node.admin_get_json("/views").await.to_string().matches("\"ready\"").count(), 2);
        assert_eq!(node.get("/views/serials/totals").await.text(), SERIAL_TOTALS);
    }
    wait_exits(old);
    cluster.wait_stable().await;
    check_load(load, cluster.node(3)).await;
    let rolled_back = stead(cluster.node(4), &["rollback", "other", "--to", "1"]).await;
    assert_eq!(rolled_back.exit, 0, "{rolled_back:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_does_not_wait_for_nodes_that_left_cleanly() {
    let fixture = Fixture::new();
    let mut cluster = start(&fixture, 5, "replicas", "5m").await;
    let load = start_load(&Servers::new(cluster.ingresses()[..3].to_vec()));
    wait_exits(terminate(&mut cluster, &[3, 4]));
    cluster.wait_stable().await;
    check_load(load, cluster.node(0)).await;
    let lost = format!("{},{}", &cluster.id(1).await[..8], &cluster.id(2).await[..8]);
    let departures = async || {
        let logs = cluster.running().map(Node::log_text);
        logs.map(|log| log.matches("the departure of a node").count()).sum::<usize>() >= 2
    };
    cluster.node(0).wait_until("both departures are recorded", departures).await;
    // A deployment returns when all nodes have applied it, and so all earlier metadata.
    cluster.node(0).deploy(&guest("recorder"), &json!({"type": "other"})).await;
    cluster.kill(1);
    cluster.kill(2);
    cluster
        .wait_until(0, "majorities are lost", |status| {
            status.quorum_losses.len() == status.partitions.len()
        })
        .await;
    let arguments = ["cluster", "recover", "--lost", &lost, "--i-accept-data-loss", "--json"];
    let report = stead(cluster.node(0), &arguments).await.json();
    assert_eq!(report["skipped"], json!([]), "{report}");
    let response = cluster.node(0).call("recorder/0", "record", &json!({"serial": "a"})).await;
    assert_eq!(response.status, 200, "{}", response.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_shrink_without_a_replacement_and_grow_again() {
    let fixture = Fixture::new();
    let mut cluster = start(&fixture, 3, "replicas", "40s").await;
    let load = start_load(&Servers::new(cluster.ingresses_without(2)));
    cluster.stop(2);
    let status = cluster.status(0).await;
    assert!(status.partitions.iter().all(|partition| partition.voters.len() == 2), "{status:?}");
    // A container that restarts in its pod has its disk, and must not stay drained.
    cluster.restart(2).await;
    let node = cluster.node(2);
    let is_ready = async || node.admin_get("/readyz?replicated").await.status == 200;
    node.wait_until("the node is ready", is_ready).await;
    let status = cluster.status(2).await;
    assert!(status.partitions.iter().all(|partition| partition.voters.len() == 3), "{status:?}");
    check_load(load, cluster.node(2)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_disk_waits_for_the_one_that_is_down() {
    let fixture = Fixture::new();
    let mut cluster = start(&fixture, 3, "as-needed", "5m").await;
    let load = start_load(&Servers::new(vec![cluster.node(0).ingress]));
    let first = terminate(&mut cluster, &[2]);
    let has_withdrawn = async || first[0].admin_get("/readyz").await.status == 503;
    first[0].wait_until("the node fails its readiness check", has_withdrawn).await;
    let ends_connection = async || {
        let response = first[0].get("/entities/recorder/0/totals").await;
        assert_eq!(response.status, 200, "it still serves");
        response.headers.get("connection").is_some_and(|value| value == "close")
    };
    first[0].wait_until("the node sends callers elsewhere", ends_connection).await;
    // A slow load balancer keeps the node for longer than the node waits without callers.
    for _ in 0..10 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert!(ends_connection().await);
    }
    wait_exits(first);
    let status = cluster.status(0).await;
    assert!(status.partitions.iter().all(|partition| partition.voters.len() == 3), "{status:?}");
    let mut second = terminate(&mut cluster, &[1]);
    let waits = async || second[0].log_text().contains("partitions still need this node");
    second[0].wait_until("the node waits", waits).await;
    let acknowledged = load.observed().acknowledged();
    load.wait_acknowledged(acknowledged + 50).await;
    assert_eq!(second[0].exit_status(), None);
    cluster.restart(2).await;
    wait_exits(second);
    check_load(load, cluster.node(2)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_with_disks_keeps_all_voters_when_it_stops() {
    let fixture = Fixture::new();
    let mut cluster = start(&fixture, 3, "as-needed", "8s").await;
    for mut node in terminate(&mut cluster, &[0, 1, 2]) {
        node.wait_exit();
        assert!(!node.log_text().contains("a node is being drained"), "{}", node.log_tail());
    }
    cluster.start_together(&[0, 1]).await;
    let status = cluster.wait_until(0, "two disks suffice", |status| status.leaderless == 0).await;
    assert!(status.partitions.iter().all(|partition| partition.voters.len() == 3), "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn last_node_reports_that_it_could_not_hand_over() {
    let fixture = Fixture::new();
    let mut cluster = start(&fixture, 1, "replicas", "1s").await;
    let is_too_slow = |status: &ClusterStatus| {
        status.nodes[0].handover_estimate_ms > status.nodes[0].handover_timeout_ms
    };
    cluster.wait_until(0, "the estimate exceeds the timeout", is_too_slow).await;
    let shown = stead(cluster.node(0), &["cluster", "status"]).await;
    assert!(shown.stderr.contains("raise cluster.handover-timeout"), "{shown:?}");
    let mut node = cluster.take(0);
    assert_eq!(node.stop().code(), Some(1));
    let log = node.log_text();
    assert!(log.contains("all stores are closed") && log.contains("did not finish"), "{log}");
}
