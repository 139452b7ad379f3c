//! A planned switchover loses and repeats nothing.

use serde_json::json;
use stead_api::ClusterRole;
use stead_tests::{cli::stead, cluster::Cluster};

use super::{
    pair::{Pair, ingress_url, wait_caught_up, wait_role},
    transfers::{Ledger, Load, phase},
};
use crate::single_node::fixture::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn switchover_and_back_loses_and_repeats_nothing() {
    let fixture = Fixture::new();
    let pair = Pair::start(fixture.path(), 3, 3).await;
    let refused = stead(pair.eu.node(0), &["standby", "switchover"]).await;
    assert!(refused.exit == 1 && refused.stderr.contains("nothing was changed"), "{refused:?}");
    let load = Load::start(&pair.eu, json!({})).await;
    load.wait_served_by(&pair.eu).await;
    for (primary, standby) in [(&pair.eu, &pair.us), (&pair.us, &pair.eu)] {
        tokio::time::sleep(phase()).await;
        switch_over(primary, standby, &load).await;
    }
    tokio::time::sleep(phase()).await;

    let calls = load.stop().await;
    let ledger = Ledger::settled(pair.eu.node(0)).await;
    let lost: Vec<_> = calls.iter().filter(|call| !ledger.has(call)).collect();
    println!("{} transfers and timers were acknowledged, {} are lost", calls.len(), lost.len());
    assert!(lost.is_empty(), "{lost:?}");
    ledger.check_accounts(pair.eu.node(0)).await;
    ledger.check_views(&pair.eu).await;
    ledger.check_views(&pair.us).await;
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
