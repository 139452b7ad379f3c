//! A rolling upgrade under load. `tests/upgrade.sh` begins with the released program. Without that script, the present program
//! begins with the first format level.

use serde_json::json;
use stead_api::ClusterStatus;
use stead_model::FormatLevel;
use stead_tests::{cli::stead, cluster::Cluster, environment, node::binary, recorder};

use super::rollout::restart_under_load;
use crate::single_node::{
    fixture::{FEW_PARTITIONS, Fixture},
    subscriptions::{deploy_copy, record, subscriptions, wait_for_serials},
};

const DEPLOY_COLLECTION: [&str; 5] = ["deploy", "--collection", "likes", "--kind", "counter"];

#[tokio::test(flavor = "multi_thread")]
async fn level_rises_after_the_last_node_and_no_request_fails() {
    let fixture = Fixture::new();
    let (setting, old, new) = match std::env::var("STEAD_OLD_BINARY") {
        Ok(old) => ("STEAD_BINARY", old, binary().display().to_string()),
        Err(_) => ("STEAD_CLUSTER_FORMAT_LEVEL_MAX", "1".into(), "0".into()),
    };
    let mut cluster = Cluster::start(fixture.path(), 3, &[FEW_PARTITIONS, (setting, &old)]).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    // A new cluster begins at the first level, and rises to the old program's.
    let old_level = u16::try_from(environment::number("STEAD_OLD_LEVEL", 1)).expect("a level");
    for index in 0..3 {
        let has_old_level = |status: &ClusterStatus| status.format_level == old_level;
        cluster.wait_until(index, "the cluster has the old level", has_old_level).await;
    }
    // One node is rolled back in between.
    for (index, version) in [(0, &new), (0, &old), (1, &new), (2, &new), (0, &new)] {
        assert_eq!(cluster.status(index).await.format_level, old_level);
        cluster.set(index, setting, version);
        restart_under_load(&mut cluster, index, 32).await;
        if index == 1 && old_level < FormatLevel::COLLECTIONS.0 {
            let refused = stead(cluster.node(1), &DEPLOY_COLLECTION).await;
            assert!(refused.stderr.contains("needs format level 6"), "{refused:?}");
        }
    }
    cluster
        .wait_until(0, "the level rises", |status| status.format_level == FormatLevel::LATEST.0)
        .await;
    assert_eq!(stead(cluster.node(1), &DEPLOY_COLLECTION).await.exit, 0);
    let backup = stead(
        cluster.node(0),
        &["backup", "--json", &fixture.path().join("backup").to_string_lossy()],
    )
    .await;
    assert_eq!(backup.exit, 0, "{backup:?}");
    if old_level == FormatLevel::LATEST.0 {
        return;
    }
    // Now the old program is refused, with data and without.
    cluster.stop(0);
    cluster.set(0, setting, &old);
    for index in [0, cluster.add_stopped()] {
        cluster.spawn(index);
        let node = cluster.node(index);
        node.wait_until("the node is refused", async || {
            node.log_text().contains("upgrade the program") && !node.is_ready().await
        })
        .await;
    }
}

/// A subscription that has caught up passes log entries without reading them, and stores that position.
#[tokio::test(flavor = "multi_thread")]
async fn old_program_continues_the_subscriptions_of_the_new_one() {
    let fixture = Fixture::new();
    let level = environment::number("STEAD_OLD_LEVEL", 1).to_string();
    let old = std::env::var("STEAD_OLD_BINARY").unwrap_or_else(|_| binary().display().to_string());
    let settings = [FEW_PARTITIONS, ("STEAD_CLUSTER_FORMAT_LEVEL_MAX", &level)];
    let mut node = fixture.start(&settings).await;
    recorder::deploy(&node, json!({})).await;
    deploy_copy(&node, "record").await;
    record(&node, "recorder/1", "ab").await;
    wait_for_serials(&node, "copy/1", "ab").await;
    // A change makes each partition store its position.
    subscriptions(&node, "pause").await;
    for nth in 0..20 {
        record(&node, &format!("copy/other-{nth}"), "x").await;
    }
    subscriptions(&node, "resume").await;
    for nth in 0..20 {
        record(&node, &format!("copy/other-{nth}"), "y").await;
    }
    node.kill();
    node = fixture.start(&[settings[0], settings[1], ("STEAD_BINARY", &old)]).await;
    record(&node, "recorder/1", "cd").await;
    wait_for_serials(&node, "copy/1", "abcd").await;
}
