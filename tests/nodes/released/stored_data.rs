//! Data directories and backups of a release open whole, and take further writes.

use std::{path::Path, process::Command};

use stead_model::FormatLevel;
use stead_tests::{
    cli,
    cluster::Cluster,
    cluster_status::own_node,
    node::{Node, binary},
};

use super::{
    answers::replay,
    release::{DataSet, Release},
};
use crate::single_node::fixture::Fixture;

/// Starts a node, compares all its answers with those of the release, writes, and reads again after a restart.
/// Returns how many log entries the node has replayed.
async fn check_node(data: &DataSet, directory: &Path) -> u64 {
    let mut settings = data.settings();
    settings.push(("STEAD_JOURNAL_VERIFY_ON_START", "true"));
    let mut node = Node::start(directory, &settings).await;
    let replayed = node.status().await.recovery_entries;
    for steps in ["stored", "continued", "written"] {
        replay(&node, None, data.steps(steps)).await;
    }
    assert!(node.stop().success());
    let mut node = Node::start(directory, &settings).await;
    replay(&node, None, data.steps("written")).await;
    assert!(node.stop().success());
    replayed
}

async fn check_single_node(name: &str, is_killed: bool) {
    for release in Release::all() {
        let fixture = Fixture::new();
        let data = DataSet::extract(&release, name, &fixture).await;
        let replayed = check_node(&data, &data.directory.join("node-0")).await;
        assert_eq!(replayed > 0, is_killed, "{replayed} entries were replayed");
    }
}

/// The nodes get other addresses than they had.
async fn check_cluster(name: &str) {
    const NODES: [usize; 3] = [0, 1, 2];
    for release in Release::all() {
        let fixture = Fixture::new();
        let data = DataSet::extract(&release, name, &fixture).await;
        let mut cluster = Cluster::stopped(None, fixture.path(), NODES.len(), &data.settings());
        for index in NODES {
            let stored = data.directory.join(format!("node-{index}"));
            std::fs::rename(stored, cluster.data(index)).expect("the data of a node");
        }
        cluster.start_together(&NODES).await;
        // Each node has its own copy of the types and views. A drained node pages its feeds differently: the first page
        // ends where its former replica ends.
        for index in NODES {
            if !own_node(&cluster.status(index).await).draining {
                replay(cluster.node(index), None, data.steps("stored")).await;
            }
        }
        // The metrics of requests exist only after the first requests.
        replay(cluster.node(0), None, data.steps("cluster")).await;
        let is_latest =
            |status: &stead_api::ClusterStatus| status.format_level >= FormatLevel::LATEST.0;
        cluster.wait_until(0, "the format level rises", is_latest).await;
        replay(cluster.node(0), None, data.steps("continued")).await;
        replay(cluster.node(1), None, data.steps("written")).await;
        NODES.into_iter().for_each(|index| cluster.stop(index));
        cluster.start_together(&NODES).await;
        replay(cluster.node(2), None, data.steps("written")).await;
        NODES.into_iter().for_each(|index| cluster.stop(index));
    }
}

/// The backup has a full restore point, and an incremental one with all that the data directories have.
async fn check_backup(name: &str) {
    for release in Release::all() {
        let fixture = Fixture::new();
        let data = DataSet::extract(&release, name, &fixture).await;
        let restore = |arguments: &[&str]| {
            let mut command = Command::new(binary());
            command.args(["restore", "--json"]).arg(data.directory.join("backup")).args(arguments);
            command.env("STEAD_BACKUP_KEY", data.answers["backup-key"].as_str().expect("a key"));
            command.envs(data.settings());
            cli::run(command)
        };
        let points = restore(&["--list"]).await.json();
        let [full, incremental] = &points.as_array().expect("a list")[..] else {
            panic!("there should be two restore points: {points}");
        };
        let earlier = fixture.path().join("earlier").display().to_string();
        let at = full.as_str().expect("a time");
        assert_eq!(restore(&["--data", &earlier, "--at", at]).await.json()["time"], *full);
        let latest = fixture.data().display().to_string();
        assert_eq!(restore(&["--data", &latest]).await.json()["time"], *incremental);
        check_node(&data, &fixture.data()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_node_opens_whole() {
    check_single_node("node-stopped", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_node_replays_its_log() {
    check_single_node("node-killed", true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_cluster_opens_whole_with_its_drain() {
    check_cluster("cluster-stopped").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_cluster_of_the_first_level_opens_whole() {
    check_cluster("cluster-killed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_of_a_node_is_restored_whole() {
    check_backup("node-stopped").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn encrypted_backup_of_a_cluster_is_restored_whole() {
    check_backup("cluster-stopped").await;
}
