//! Partitions that lost their quorum for good: how the cluster reports them, and
//! `stead cluster recover`.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};
use stead_api::ClusterStatus;
use stead_tests::{cli::stead, cluster::Cluster, node::Node, recorder};

/// The time in which every replica receives the last commands.
const REPLICATION_TIME: Duration = Duration::from_secs(2);

fn entities() -> Vec<String> {
    recorder::entities("", 24)
}

/// Records a serial in every entity.
async fn record_all(node: &Node, serial: &str) {
    for entity in entities() {
        let response = node.call(&entity, "record", &json!({"serial": serial})).await;
        assert_eq!(response.status, 200, "{}", response.text());
    }
}

/// Checks that every entity has recorded exactly these serials.
async fn check_all(node: &Node, expected: &[&str]) {
    let entities = entities();
    let journal = recorder::journal(node, entities.iter().map(String::as_str)).await;
    for (entity, events) in journal {
        let serials: Vec<&str> = events.iter().map(|(_, serial)| serial.as_str()).collect();
        assert_eq!(serials, expected, "{entity}");
    }
}

fn lost_partitions(status: &ClusterStatus) -> BTreeSet<u64> {
    status.quorum_losses.iter().map(|lost| u64::from(lost.partition)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn quorum_loss_is_reported_and_needs_explicit_recovery() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [("STEAD_NODE_PARTITIONS", "8"), ("STEAD_CLUSTER_GRACE", "2s")];
    let mut cluster = Cluster::start(directory.path(), 3, &settings).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    record_all(cluster.node(0), "before").await;
    let ids = [cluster.id(0).await, cluster.id(1).await, cluster.id(2).await];
    let both = format!("{},{}", &ids[1][..12], &ids[2][..12]);
    tokio::time::sleep(REPLICATION_TIME).await;
    cluster.kill(1);
    cluster.kill(2);
    cluster.delete_data(1);

    // Operators and callers see the loss.
    let all_lost = |status: &ClusterStatus| lost_partitions(status).len() == 9;
    let status = cluster.wait_until(0, "all partitions have lost their quorum", all_lost).await;
    for lost in &status.quorum_losses {
        assert_eq!((lost.missing_voters.len(), lost.voters_needed), (2, 1), "{lost:?}");
        assert!(lost.since.0 > 0, "{lost:?}");
    }
    let shown = stead(cluster.node(0), &["cluster", "status"]).await;
    assert!(shown.stderr.contains("9 partitions"), "{shown:?}");
    assert!(shown.stderr.contains("have had no majority"), "{shown:?}");
    assert!(shown.stderr.contains(&ids[2][..8]), "{shown:?}");
    assert!(shown.stderr.contains("cluster recover"), "{shown:?}");
    let refused = cluster.node(0).call("recorder/1", "record", &json!({"serial": "no"})).await;
    assert!([503, 504].contains(&refused.status.as_u16()), "{}", refused.text());
    assert!(refused.text().contains(&ids[2][..8]), "the missing node: {}", refused.text());

    // Without --i-accept-data-loss the command only reports what it would do.
    let recover = ["cluster", "recover", "--lost", both.as_str()];
    let reported = stead(cluster.node(0), &recover).await;
    assert_eq!(reported.exit, 1, "{reported:?}");
    assert!(reported.stdout.contains("nothing was changed"), "{reported:?}");
    assert!(reported.stderr.contains("--i-accept-data-loss"), "{reported:?}");
    let dry_run = [&recover[..], &["--dry-run", "--json"]].concat();
    let dry_run = stead(cluster.node(0), &dry_run).await.json();
    assert_eq!(dry_run["done"], false);
    let recovered = dry_run["recovered"].as_array().expect("a list");
    assert_eq!(recovered.len(), 9, "{dry_run}");
    assert!(
        recovered.iter().all(|partition| partition["survivor"] == ids[0].as_str()),
        "{dry_run}"
    );
    let alive = ["cluster", "recover", "--i-accept-data-loss", "--lost", ids[0].as_str()];
    let refused = stead(cluster.node(0), &alive).await;
    assert!(refused.exit != 0 && refused.stderr.contains(&ids[0][..8]), "{refused:?}");
    let one = ["cluster", "recover", "--json", "--lost", ids[1].as_str()];
    let waiting = stead(cluster.node(0), &one).await.json();
    assert_eq!(waiting["recovered"], json!([]), "the other node may return: {waiting}");
    assert_eq!(waiting["skipped"].as_array().map(Vec::len), Some(9), "{waiting}");
    let one = [&one[..], &["--i-accept-data-loss"]].concat();
    let refused = stead(cluster.node(0), &one).await;
    assert!(refused.exit != 0 && refused.stderr.contains(&ids[2][..8]), "{refused:?}");

    // The other node returns with its data, and no event is lost.
    cluster.restart(2).await;
    let has_leaders = |status: &ClusterStatus| status.leaderless == 0;
    cluster.wait_until(0, "all partitions have leaders", has_leaders).await;
    record_all(cluster.node(0), "after").await;
    for entity in entities() {
        let events = cluster.node(2).events(&entity).await;
        let serials: Vec<_> = events.iter().map(|event| &event["body"]["serial"]).collect();
        assert_eq!((serials[0], serials[serials.len() - 1]), (&json!("before"), &json!("after")));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recovered_cluster_refuses_the_removed_nodes() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [("STEAD_NODE_PARTITIONS", "8"), ("STEAD_CLUSTER_GRACE", "2s")];
    let mut cluster = Cluster::start(directory.path(), 3, &settings).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    record_all(cluster.node(0), "before").await;
    let both = format!("{},{}", cluster.id(1).await, cluster.id(2).await);
    tokio::time::sleep(REPLICATION_TIME).await;
    cluster.kill(1);
    cluster.kill(2);
    cluster.delete_data(1);
    let all_lost = |status: &ClusterStatus| lost_partitions(status).len() == 9;
    cluster.wait_until(0, "all partitions have lost their quorum", all_lost).await;
    let report = recover(cluster.node(0), &both).await;
    assert_eq!(report["recovered"].as_array().map(Vec::len), Some(9), "{report}");
    check_all(cluster.node(0), &["before"]).await;
    record_all(cluster.node(0), "alone").await;

    // A removed node that returns with its old data must not vote or serve.
    let data = cluster.data(2);
    let removed = cluster.spawn_foreign(&data);
    let reports_reason = async || {
        let response = removed.client.get(removed.admin, "/readyz").await;
        response.is_ok_and(|response| {
            let hint = "start it with an empty data directory";
            response.status == 503 && response.text().contains(hint)
        })
    };
    removed.wait_until("the node reports that it was removed", reports_reason).await;
    let read = removed.client.get(removed.ingress, "/entities/recorder/1/totals").await;
    assert!(read.is_ok_and(|response| response.status == 503));
    record_all(cluster.node(0), "still alone").await;
    drop(removed);

    // With empty directories both are new nodes and get replicas.
    cluster.delete_data(2);
    cluster.restart(1).await;
    cluster.restart(2).await;
    cluster.wait_stable().await;
    for node in cluster.running() {
        check_all(node, &["before", "alone", "still alone"]).await;
    }
    // Now the cluster survives the loss of any node again.
    cluster.kill(0);
    record_all(cluster.node(1), "after").await;
    check_all(cluster.node(2), &["before", "alone", "still alone", "after"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_changes_only_partitions_without_quorum() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [("STEAD_NODE_PARTITIONS", "16"), ("STEAD_CLUSTER_GRACE", "3s")];
    let mut cluster = Cluster::start(directory.path(), 5, &settings).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    record_all(cluster.node(0), "before").await;
    let both = format!("{},{}", cluster.id(3).await, cluster.id(4).await);
    tokio::time::sleep(REPLICATION_TIME).await;
    for index in [3, 4] {
        cluster.kill(index);
        cluster.delete_data(index);
    }
    // The other partitions have elected new leaders by then.
    let some_lost = |status: &ClusterStatus| {
        let lost = lost_partitions(status).len() as u64;
        lost > 0 && status.leaderless == lost
    };
    let status = cluster.wait_until(0, "some partitions have lost their quorum", some_lost).await;
    let lost = lost_partitions(&status);
    println!("{} of 17 partitions have lost their quorum", lost.len());
    let report = recover(cluster.node(1), &both).await;
    let recovered = report["recovered"].as_array().expect("a list").iter();
    let recovered: BTreeSet<u64> =
        recovered.filter_map(|partition| partition["partition"].as_u64()).collect();
    assert_eq!(recovered, lost, "{report}");
    assert_eq!(report["skipped"], json!([]), "{report}");
    cluster.wait_stable().await;
    record_all(cluster.node(2), "after").await;
    for node in cluster.running() {
        check_all(node, &["before", "after"]).await;
    }
    assert_eq!(cluster.status(0).await.nodes.len(), 3, "the lost nodes are forgotten");
}

/// A node that crashed and was replaced may still have the newest replica, so a recovery waits for it.
#[tokio::test(flavor = "multi_thread")]
async fn recovery_fails_until_each_awaited_node_is_named() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [("STEAD_NODE_PARTITIONS", "2"), ("STEAD_CLUSTER_GRACE", "1s")];
    let mut cluster = Cluster::start(directory.path(), 4, &settings).await;
    let ids = [cluster.id(1).await, cluster.id(2).await, cluster.id(3).await];
    cluster.kill(3);
    cluster.wait_until(0, "the node is replaced", |status| status.nodes.len() == 3).await;
    cluster.wait_stable().await;
    cluster.kill(1);
    cluster.kill(2);
    cluster
        .wait_until(0, "all quorums are lost", |status| lost_partitions(status).len() == 3)
        .await;
    let [first, second, replaced] = ids.each_ref().map(|id| &id[..8]);
    let two = format!("{first},{second}");
    for flags in [&[][..], &["--i-accept-data-loss"]] {
        let arguments = [&["cluster", "recover", "--lost", &two], flags].concat();
        let failed = stead(cluster.node(0), &arguments).await;
        assert!(failed.exit == 1 && failed.stderr.contains(replaced), "{failed:?}");
    }
    let report = recover(cluster.node(0), &format!("{two},{replaced}")).await;
    assert_eq!(report["recovered"].as_array().map(Vec::len), Some(3), "{report}");
}

/// Recovers the quorum without these nodes and returns the report.
async fn recover(node: &Node, lost: &str) -> Value {
    let arguments = ["cluster", "recover", "--lost", lost, "--i-accept-data-loss", "--json"];
    let report = stead(node, &arguments).await.json();
    assert_eq!(report["done"], true, "{report}");
    report
}
