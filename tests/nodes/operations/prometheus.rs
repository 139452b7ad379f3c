//! Prometheus scrapes a cluster. The dashboard's queries have data, and faults cause each alert.

use std::{cell::RefCell, collections::BTreeSet, net::SocketAddr, path::Path, time::Duration};

use serde_json::{Value, json};
use stead_guest_builder::{guest, root};
use stead_tests::{
    cli::stead,
    client::Client,
    cluster::Cluster,
    node::{Node, free_port},
    recorder, sample,
    small_disk::SmallDisk,
};

use super::{
    server::Server,
    standby::pair::{Pair, wait_caught_up},
};
use crate::single_node::fixture::{FEW_PARTITIONS, Fixture};

#[tokio::test(flavor = "multi_thread")]
async fn dashboard_has_data_and_each_alert_fires() {
    let fixture = Fixture::new();
    let mut cluster = Cluster::stopped(
        None,
        fixture.path(),
        3,
        &[
            FEW_PARTITIONS,
            ("STEAD_JOURNAL_SEGMENT_SIZE", "1MiB"),
            ("STEAD_MEMORY_COLLECTIONS_MAX", "64KiB"),
        ],
    );
    let disks: Option<Vec<_>> =
        (0..3).map(|index| SmallDisk::mount(&cluster.data(index), "160m")).collect();
    let Some(disks) = disks else { return };
    let targets = [0, 1, 2].map(|_| free_port().to_string());
    (0..3).for_each(|index| cluster.set(index, "STEAD_MONITORING_LISTEN", &targets[index]));
    cluster.set(0, "STEAD_CLUSTER_MACHINE", "shared");
    cluster.start_together(&[0, 1, 2]).await;
    cluster.wait_stable().await;
    let node = cluster.node(0);
    deploy(node).await;
    let prometheus = Prometheus::start(fixture.path(), &targets);
    let record =
        async |size| node.call("source/1", "record", &json!({"serial": "a".repeat(size)})).await;
    for query in dashboard_queries() {
        node.wait_until(&query, async || {
            record(1).await.status == 200 && !prometheus.query(&query).await.is_empty()
        })
        .await;
    }
    // On a busy machine, requests may really be slow.
    node.wait_until("no alert fires", async || {
        prometheus.query(r#"ALERTS{alertname!="SteadSlowRequests"}"#).await.is_empty()
    })
    .await;

    // The receiver's type doesn't exist.
    node.call("source/1", "trigger-record-sender", &json!({"to": "missing/1"})).await;
    assert_eq!(stead(node, &["subscriptions", "pause", "recorder/copy"]).await.exit, 0);
    record(1).await;
    let id = std::cell::Cell::new(0);
    let endless_loop = async || {
        node.call(&format!("probe/{}", id.replace(id.get() + 1)), "misbehave", &json!("loop")).await
    };
    prometheus.expect(node, &["GuestFaults", "ServerErrors", "SlowRequests"], endless_loop).await;
    prometheus.expect(node, &["DeadLetters", "SubscriptionLags"], async || ()).await;
    let fill =
        async || node.post("/collections/notes/a", &json!({"set": "a".repeat(55_000)})).await;
    prometheus.expect(node, &["CollectionsAlmostFull"], fill).await;
    cluster.stop(1);
    cluster.set(1, "STEAD_CLUSTER_MACHINE", "shared");
    cluster.set(1, "STEAD_CLUSTER_HANDOVER", "replicas");
    cluster.set(1, "STEAD_CLUSTER_HANDOVER_TIMEOUT", "1s");
    cluster.set(1, "STEAD_CLUSTER_TRANSFER_RATE", "64KiB");
    cluster.restart(1).await;
    let node = cluster.node(0);
    prometheus.expect(node, &["MajorityOnOneMachine", "HandoverTooSlow"], async || ()).await;
    let record =
        async |size| node.call("source/1", "record", &json!({"serial": "a".repeat(size)})).await;
    let _filler = disks[2].fill();
    prometheus
        .expect(node, &["DiskAlmostFull", "NodeHasProblems"], async || record(200_000).await)
        .await;
    cluster.kill(2);
    prometheus.expect(cluster.node(0), &["NodeDown", "UnderReplicated"], async || ()).await;
    cluster.kill(1);
    prometheus.expect(cluster.node(0), &["PartitionsUnavailable"], async || ()).await;
    let update = async || cluster.node(0).post("/collections/notes/a", &json!({"set": 1})).await;
    prometheus.expect(cluster.node(0), &["CollectionsUnsent"], update).await;
    cluster.kill(0);
    expect_region_alerts(&prometheus, &fixture.path().join("regions"), &targets).await;
    expect_standby_alerts(&prometheus, fixture.path(), &targets).await;
    assert_eq!(prometheus.untested.take(), BTreeSet::new());
}

async fn expect_region_alerts(prometheus: &Prometheus, directory: &Path, targets: &[String]) {
    let settings =
        [FEW_PARTITIONS, ("STEAD_CHAOS_ENABLED", "true"), ("STEAD_CHAOS_ROUND_TRIPS", "40ms")];
    let mut cluster = Cluster::stopped(None, directory, 2, &settings);
    for (index, region) in ["eu", "us"].into_iter().enumerate() {
        cluster.set(index, "STEAD_CLUSTER_REGION", region);
        cluster.set(index, "STEAD_MONITORING_LISTEN", &targets[index]);
    }
    cluster.start_together(&[0, 1]).await;
    prometheus.expect(cluster.node(0), &["FatalLoss", "RoundTripTooLow"], async || ()).await;
}

async fn expect_standby_alerts(prometheus: &Prometheus, directory: &Path, targets: &[String]) {
    let mut pair = Pair::stopped(directory, 1, 1).await;
    pair.eu.set(0, "STEAD_MONITORING_LISTEN", &targets[0]);
    pair.us.set(0, "STEAD_MONITORING_LISTEN", &targets[1]);
    pair.eu.restart(0).await;
    pair.us.restart(0).await;
    wait_caught_up(&pair.us).await;
    pair.eu.kill(0);
    prometheus.expect(pair.us.node(0), &["StandbyLags"], async || ()).await;
    assert_eq!(
        stead(pair.us.node(0), &["standby", "promote", "--i-accept-data-loss"]).await.exit,
        0
    );
    pair.eu.restart(0).await;
    prometheus.expect(pair.eu.node(0), &["ClusterFenced"], async || ()).await;
}

async fn deploy(node: &Node) {
    node.deploy(&guest("recorder"), &json!({"type": "source"})).await;
    node.deploy(&guest("probe"), &json!({"type": "probe"})).await;
    let subscription = json!({"type": "source", "events": {"recorded": "record"}});
    recorder::deploy(node, json!({"subscriptions": {"copy": subscription}})).await;
    sample::deploy_view(node, "account", "balances").await;
    let notes = json!({"type": "notes", "collection": {"kind": "register"}});
    node.deploy_bytes(stead_model::collection::COMPONENT, &notes).await;
}

fn read(name: &str) -> String {
    std::fs::read_to_string(root().join("deploy/monitoring").join(name)).expect(name)
}

fn dashboard_queries() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(&read("dashboard.json")).expect("JSON");
    let targets = dashboard["panels"]
        .as_array()
        .expect("panels")
        .iter()
        .flat_map(|panel| panel["targets"].as_array().expect("targets"));
    targets
        .map(|target| target["expr"].as_str().expect("a query").replace("$__rate_interval", "1m"))
        .collect()
}

struct Prometheus {
    _server: Server,
    address: SocketAddr,
    untested: RefCell<BTreeSet<String>>,
}

impl Prometheus {
    /// The rules lose their clauses `for`, so that alerts fire at once.
    fn start(directory: &Path, targets: &[String]) -> Self {
        let (rules, address) = (read("alerts.yaml").replace(" for:", " # for:"), free_port());
        let config = json!({
            "global": {"scrape_interval": "2s", "evaluation_interval": "500ms"},
            "rule_files": ["alerts.yaml"],
            "scrape_configs": [{"job_name": "stead", "static_configs": [{"targets": targets}]}],
        });
        std::fs::write(directory.join("alerts.yaml"), &rules).expect("written");
        std::fs::write(directory.join("prometheus.yml"), config.to_string()).expect("written");
        let untested = RefCell::new(
            rules
                .lines()
                .filter_map(|line| Some(line.split_once("alert: Stead")?.1.into()))
                .collect(),
        );
        Self {
            _server: Server::start(
                directory,
                &format!("prometheus --web.listen-address={address}"),
                "prometheus.log",
            ),
            address,
            untested,
        }
    }

    /// The series whose value is a number.
    async fn query(&self, query: &str) -> Vec<Value> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let response =
            Client::default().get(self.address, &format!("/api/v1/query?query={encoded}")).await;
        let series = response
            .ok()
            .and_then(|response| response.json()["data"]["result"].as_array().cloned());
        series.into_iter().flatten().filter(|series| series["value"][1] != "NaN").collect()
    }

    /// Repeats a cause until the alerts fire.
    async fn expect<T>(&self, node: &Node, alerts: &[&str], cause: impl AsyncFn() -> T) {
        for alert in alerts {
            let query = format!(r#"ALERTS{{alertname="Stead{alert}", alertstate="firing"}}"#);
            node.wait_until(&query, async || {
                tokio::join!(cause(), tokio::time::sleep(Duration::from_millis(300)));
                !self.query(&query).await.is_empty()
            })
            .await;
            self.untested.borrow_mut().remove(*alert);
        }
    }
}
