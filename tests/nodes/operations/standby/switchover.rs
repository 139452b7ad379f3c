//! A planned switchover loses and repeats nothing.

use serde_json::json;
use stead_api::ClusterRole;
use stead_tests::{cli::stead, cluster::Cluster};

use super::{
    pair::{Pair, ingress_url, wait_caught_up, wait_role},
    transfers::{Ledger, Load, phase},
};
use crate::single_node::fixture::{Fixture, ok_json};

#[tokio::test(flavor = "multi_thread")]
async fn switchover_and_back_loses_and_repeats_nothing() {
    let fixture = Fixture::new();
    let pair = Pair::start(fixture.path(), 3, 3).await;
    let refused = stead(pair.eu.node(0), &["standby", "switchover"]).await;
    assert!(refused.exit == 1 && refused.stderr.contains("nothing was changed"), "{refused:?}");
    let load = Load::start(&pair.eu, json!({})).await;
    load.wait_served_by(&pair.eu).await;
    tokio::time::sleep(phase()).await;
    switch_over(&pair.eu, &pair.us, &load).await;
    // Only the second switchover has collections to hand over.
    let likes = json!({"type": "likes", "collection": {"kind": "counter"}});
    pair.us.node(0).deploy_bytes(stead_model::collection::COMPONENT, &likes).await;
    tokio::time::sleep(phase()).await;
    like(&pair.us).await;
    switch_over(&pair.us, &pair.eu, &load).await;
    like(&pair.eu).await;
    tokio::time::sleep(phase()).await;

    let calls = load.stop().await;
    let ledger = Ledger::settled(pair.eu.node(0)).await;
    let lost: Vec<_> = calls.iter().filter(|call| !ledger.has(call)).collect();
    println!("{} transfers and timers were acknowledged, {} are lost", calls.len(), lost.len());
    assert!(lost.is_empty(), "{lost:?}");
    ledger.check_accounts(pair.eu.node(0)).await;
    ledger.check_views(&pair.eu).await;
    ledger.check_views(&pair.us).await;
    for node in pair.eu.running().chain(pair.us.running()) {
        node.wait_until("each node's like counts once", async || {
            node.get("/collections/likes/a").await.json() == 6
        })
        .await;
    }
}

/// Increments a counter on each node.
async fn like(cluster: &Cluster) {
    for node in cluster.running() {
        ok_json(&node.post("/collections/likes/a", &json!({"increment": 1})).await);
    }
}

async fn switch_over(primary: &Cluster, standby: &Cluster, load: &Load) {
    wait_caught_up(standby).await;
    let earlier = load.calls().len();
    let report = stead(standby.node(1), &["standby", "switchover", "--json"]).await.json();
    assert!(report["done"] == true && report["lost-after"].is_null(), "{report}");
    // The callers know only the old primary.
    load.wait_served_by(standby).await;
    let pause = load.calls()[earlier..].iter().map(|call| call.duration).max().expect("a call");
    println!(
        "switchover: reported as {} ms; the longest pause of a caller was {pause:.2?}",
        report["duration-ms"]
    );
    wait_role(standby, ClusterRole::Primary).await;
    wait_role(primary, ClusterRole::Standby).await;
    for node in primary.running() {
        let redirect = node.call("account/0", "deposit", &json!({"amount": 1})).await;
        assert_eq!(redirect.status, 307, "{}", redirect.text());
        assert!(redirect.header("location").starts_with(&ingress_url(standby)), "{redirect:?}");
    }
}
