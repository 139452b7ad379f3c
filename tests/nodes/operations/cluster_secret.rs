//! The secret keeps other nodes and eavesdroppers out, and can be replaced while the cluster serves.

use serde_json::json;
use stead_tests::{cluster::Cluster, node::Node, recorder, secret::SECRET};

use super::{rollout, server::Server};
use crate::single_node::fixture::{FEW_PARTITIONS, Fixture};

const SETTING: &str = "STEAD_CLUSTER_SECRET";
const OTHER: &str = "another secret with enough characters";

#[tokio::test(flavor = "multi_thread")]
async fn rotation_fails_no_request_and_locks_old_secret_out() {
    let fixture = Fixture::new();
    let mut cluster = Cluster::start(fixture.path(), 3, &[FEW_PARTITIONS]).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    for secret in [format!("{SECRET},{OTHER}"), format!("{OTHER},{SECRET}"), OTHER.into()] {
        for index in 0..3 {
            cluster.set(index, SETTING, &secret);
            rollout::restart_under_load(&mut cluster, index, 2).await;
        }
    }
    for secret in [SECRET, ""] {
        let index = cluster.add_stopped();
        cluster.set(index, SETTING, secret);
        cluster.spawn(index);
        let (member, stranger) = (cluster.node(0), cluster.node(index));
        stranger
            .wait_until("it finds no node", async || {
                stranger.log_text().contains("waiting for a majority")
            })
            .await;
        member
            .wait_until("a warning", async || {
                member.log_text().contains("lacks this node's cluster.secret")
            })
            .await;
        assert_eq!(
            (cluster.status(index).await.cluster, cluster.status(0).await.nodes.len()),
            (None, 3)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn eavesdropper_reads_only_traffic_without_a_secret() {
    // Capturing packets needs the same privileges as namespaces.
    if std::env::var("STEAD_NO_NAMESPACES").is_ok_and(|value| value == "1") {
        return;
    }
    for (secret, expected) in
        [("", ["tcp readable", "udp readable"]), (SECRET, ["tcp seen", "udp seen"])]
    {
        let fixture = Fixture::new();
        let cluster = Cluster::start(fixture.path(), 3, &[FEW_PARTITIONS, (SETTING, secret)]).await;
        let node = cluster.node(0);
        recorder::deploy(node, json!({})).await;
        let command = format!(
            "python3 $REPOSITORY/tests/callers/eavesdrop.py confidential {}",
            [0, 1, 2].map(|index| cluster.peer(index).port().to_string()).join(" ")
        );
        let _eavesdropper = Server::start(fixture.path(), &command, "captured");
        let captured =
            || std::fs::read_to_string(fixture.path().join("captured")).unwrap_or_default();
        let record =
            async || node.call("recorder/1", "record", &json!({"serial": "confidential"})).await;
        node.wait_until("packets are captured", async || {
            record().await.status == 200 && expected.iter().all(|line| captured().contains(line))
        })
        .await;
        for _ in 0..50 {
            record().await;
        }
        assert_eq!(captured().contains("readable"), secret.is_empty(), "{}", captured());
    }
}

#[test]
fn node_without_secret_listens_only_on_loopback() {
    let fixture = Fixture::new();
    let settings =
        [(SETTING, ""), ("STEAD_CLUSTER_ENABLED", "true"), ("STEAD_CLUSTER_LISTEN", "0.0.0.0:0")];
    let mut node = Node::spawn(&fixture.data(), &settings);
    assert_eq!(node.wait_exit().code(), Some(2));
    assert!(node.log_text().contains("needs a cluster.secret"), "{}", node.log_text());
}
