//! A forced promotion loses only what it has announced, and the old primary is fenced.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use http::Method;
use serde_json::{Value, json};
use stead_api::ClusterRole;
use stead_tests::{cli::stead, cluster::Cluster, node::Node};

use super::{
    pair::{Pair, ingress_url, kill_all, set_all, start_all, status, wait_caught_up, wait_role},
    proxy::ROUND_TRIP,
    transfers::{Call, Ledger, Load, events, now_ms, phase},
};
use crate::single_node::{
    fixture::{Fixture, problem},
    test_service::TestService,
};

const LAG_BUDGET: Duration = Duration::from_secs(1).saturating_add(ROUND_TRIP);
/// In a shorter phase, one delay of the machine decides the 99th percentile.
const BUDGET_PHASE_MIN: Duration = Duration::from_secs(30);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

#[tokio::test(flavor = "multi_thread")]
async fn forced_promotion_loses_only_what_it_reports() {
    let (fixture, service) = (Fixture::new(), TestService::start().await);
    let mut pair = Pair::start(fixture.path(), 3, 3).await;
    let load = Load::start(&pair.eu, json!({"http-hosts": ["127.0.0.1"]})).await;
    load.wait_served_by(&pair.eu).await;
    wait_caught_up(&pair.us).await;
    let preview = stead(pair.us.node(0), &["standby", "promote"]).await;
    assert!(
        preview.exit == 1 && preview.stderr.contains("switchover` would lose nothing"),
        "{preview:?}"
    );
    measure_lag(&pair.us).await;

    // The primary goes on for a moment without its standby, and is then lost.
    pair.proxies.set_cut(true);
    let cut_at_ms = now_ms();
    load.wait_served_by(&pair.eu).await;
    let first_keys = charge(pair.eu.node(0), "eu", &service).await;
    kill_all(&mut pair.eu);
    let calls = load.stop().await;
    let preview = stead(pair.us.node(1), &["standby", "promote", "--dry-run"]).await;
    assert!(preview.exit == 0 && preview.stdout.contains("may be lost"), "{preview:?}");
    assert_eq!(status(pair.us.node(1)).await.expect("a status").role, ClusterRole::Standby);
    let report = stead(pair.us.node(1), &["standby", "promote", "--i-accept-data-loss", "--json"])
        .await
        .json();
    wait_role(&pair.us, ClusterRole::Primary).await;

    let ledger = Ledger::settled(pair.us.node(0)).await;
    ledger.check_accounts(pair.us.node(0)).await;
    ledger.check_views(&pair.us).await;
    let lost: Vec<_> = calls.iter().filter(|call| !ledger.has(call)).collect();
    let lost_after_ms = report["lost-after"].as_u64().expect("a time");
    let first_lost_ms =
        lost.iter().map(|call| call.acknowledged_at_ms).min().expect("a lost command");
    println!(
        "promotion: {} ms; {} of {} commands are lost; relative to the cut of the link, the reported loss begins at {} ms, the real one at {} ms",
        report["duration-ms"],
        lost.len(),
        calls.len(),
        lost_after_ms as i64 - cut_at_ms as i64,
        first_lost_ms as i64 - cut_at_ms as i64
    );
    assert!(first_lost_ms >= lost_after_ms, "{report}: {lost:?}");
    assert!(
        calls.iter().any(|call| call.acknowledged_at_ms < lost_after_ms),
        "it promises nothing: {report}"
    );
    assert_eq!(charge(pair.us.node(0), "us", &service).await, first_keys);

    pair.proxies.set_cut(false);
    start_all(&mut pair.eu).await;
    wait_role(&pair.eu, ClusterRole::Fenced).await;
    check_refusals(&pair).await;
    check_export(&pair, &lost).await;

    kill_all(&mut pair.eu);
    (0..pair.eu.len()).for_each(|index| pair.eu.delete_data(index));
    set_all(&mut pair.eu, "STEAD_STANDBY_FOLLOW", "true");
    start_all(&mut pair.eu).await;
    wait_caught_up(&pair.eu).await;
    ledger.check_views(&pair.eu).await;
}

/// Samples the lag of all nodes for a phase.
async fn measure_lag(standby: &Cluster) {
    let (start, mut lags) = (Instant::now(), Vec::new());
    while start.elapsed() < phase() {
        for node in standby.running() {
            lags.push(Duration::from_millis(
                status(node).await.and_then(|status| status.lag_ms).expect("a lag"),
            ));
        }
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
    lags.sort();
    let [p50, p99, max] = [50, 99, 100].map(|percent| lags[(lags.len() - 1) * percent / 100]);
    println!(
        "lag at a round trip of {ROUND_TRIP:?}: p50 {p50:?}, p99 {p99:?}, max {max:?} ({} samples)",
        lags.len()
    );
    assert!(phase() < BUDGET_PHASE_MIN || p99 <= LAG_BUDGET, "the budget is {LAG_BUDGET:?}");
}

/// Sends two commands that each cause an HTTP request, one of them deferred. Returns the keys of the requests.
async fn charge(node: &Node, cluster: &str, service: &TestService) -> BTreeSet<String> {
    let argument = json!({"url": format!("http://{}/charge", service.address), "retry_ms": 60_000});
    for (key, preference) in [("order-1", "wait=30"), ("order-2", "respond-async")] {
        let headers = [("idempotency-key", key), ("prefer", preference)];
        let response = node
            .client
            .post(node.ingress, "/entities/recorder/payer/fetch", &headers, &argument)
            .await;
        let response = response.expect("a response");
        assert!(
            response.status.is_success() && response.header("stead-replayed") != "true",
            "{response:?}"
        );
    }
    let keys = || {
        let own = service
            .requests("/charge")
            .into_iter()
            .filter(|request| request.header("authorization") == cluster);
        own.map(|request| request.header("idempotency-key")).collect::<BTreeSet<_>>()
    };
    node.wait_until("the service has both requests", async || keys().len() == 2).await;
    keys()
}

async fn check_refusals(pair: &Pair) {
    for node in pair.eu.running() {
        let redirect = node.call("account/0", "deposit", &json!({"amount": 1})).await;
        assert_eq!(redirect.status, 307, "{}", redirect.text());
        assert!(redirect.header("location").starts_with(&ingress_url(&pair.us)), "{redirect:?}");
        problem(
            &node.admin_request(Method::DELETE, "/types/account", &Value::Null).await,
            409,
            "not-primary",
        );
    }
    let refused = stead(pair.eu.node(0), &["standby", "promote", "--i-accept-data-loss"]).await;
    assert!(refused.exit == 1 && refused.stderr.contains("nothing was changed"), "{refused:?}");
    let refused = stead(pair.us.node(0), &["standby", "export"]).await;
    assert!(refused.exit == 1 && refused.stderr.contains("not fenced"), "{refused:?}");
}

async fn check_export(pair: &Pair, lost: &[&Call]) {
    let export = stead(pair.eu.node(2), &["standby", "export"]).await;
    assert_eq!(export.exit, 0, "{export:?}");
    let exported: Vec<Value> =
        export.stdout.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let kept: BTreeSet<_> = events(pair.us.node(0)).await.iter().map(Value::to_string).collect();
    let mut missing = events(pair.eu.node(0)).await;
    missing.retain(|event| !kept.contains(&event.to_string()));
    println!("export: {} events", exported.len());
    assert_eq!(exported, missing);
    for call in lost.iter().filter(|call| call.is_transfer) {
        let entity = format!("transfer/{}", call.id);
        assert!(
            exported.iter().any(|event| event["entity"] == entity && event["name"] == "started"),
            "{call:?}"
        );
    }
}
