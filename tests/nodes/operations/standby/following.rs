//! A standby copies its primary, serves reads, sends nothing, and says why it can't follow.

use std::{path::Path, time::Duration};

use http::Method;
use serde_json::{Value, json};
use stead_api::ClusterRole;
use stead_auth::Role;
use stead_guest_builder::Build;
use stead_tests::{cli::stead, cluster::Cluster, node::Node, recorder, sample};

use super::pair::{
    Pair, cluster, ingress_url, introduce, kill_all, start_all, status, token, wait_caught_up,
    wait_role, wait_status,
};
use crate::single_node::{
    fixture::{Fixture, ok_json, problem},
    test_service::TestService,
};

/// The delay of a timer that becomes due after the primary was lost.
const TIMER: Duration = Duration::from_secs(4);

#[tokio::test(flavor = "multi_thread")]
async fn standby_serves_reads_and_survives_restarts() {
    let fixture = Fixture::new();
    let mut pair = Pair::stopped(fixture.path(), 3, 3).await;
    start_all(&mut pair.eu).await;
    pair.eu.wait_stable().await;
    let primary = pair.eu.node(1);
    recorder::deploy(primary, json!({})).await;
    recorder::fill(primary, "recorder/a", 2_000, true).await;
    let notes = json!({"type": "notes", "collection": {"kind": "register"}});
    primary.deploy_bytes(stead_model::collection::COMPONENT, &notes).await;
    assert_eq!(primary.post("/collections/notes/early", &json!({"set": 1})).await.status, 204);

    start_all(&mut pair.us).await;
    expect_count(&pair.us, 2_000).await;
    sample::deploy(primary, "account", Build::CargoTarget).await;
    sample::deploy_view(primary, "account", "balances").await;
    ok_json(&primary.call("account/a", "deposit", &json!({"amount": 5})).await);
    assert_eq!(primary.post("/collections/notes/late", &json!({"set": 2})).await.status, 204);
    for node in pair.us.running() {
        expect_copies(node).await;
        expect_refusals(node, &ingress_url(&pair.eu)).await;
    }
    for command in [&["status"][..], &["cluster", "status"], &["standby", "status"]] {
        let output = stead(pair.us.node(0), command).await;
        assert!(output.exit == 0 && output.stdout.contains("ms behind"), "{output:?}");
    }
    let metrics = pair.us.node(0).admin_get("/metrics").await.text();
    assert!(
        metrics.contains("stead_standby_role{role=\"standby\"} 1")
            && metrics.contains("\nstead_standby_lag_seconds ")
    );
    let audit = pair.eu.node(0).log_text();
    let exchanges =
        audit.lines().filter(|line| line.contains("stead::audit") && line.contains("exchange"));
    assert_eq!(exchanges.count(), 1, "{audit}");

    // The standby calls this node first. Each node of the standby is away once, so its relay is, too.
    pair.eu.kill(0);
    let mut count = 2_000;
    for index in 0..3 {
        pair.us.kill(index);
        recorder::fill(pair.eu.node(1), "recorder/a", 10, false).await;
        count += 10;
        expect_count(&pair.us, count).await;
        if index == 2 {
            pair.us.delete_data(index);
        }
        pair.us.restart(index).await;
        expect_count(&pair.us, count).await;
    }

    // Without its primary, a restarted standby still has its role and its data.
    pair.proxies.set_cut(true);
    kill_all(&mut pair.us);
    start_all(&mut pair.us).await;
    wait_role(&pair.us, ClusterRole::Standby).await;
    for node in pair.us.running() {
        node.wait_until("the node has its data", async || recorded(node).await == Some(count))
            .await;
    }
    pair.proxies.set_cut(false);
    recorder::fill(pair.eu.node(1), "recorder/a", 1, false).await;
    expect_count(&pair.us, count + 1).await;
}

/// The events of `recorder/a`, by a stale query.
async fn recorded(node: &Node) -> Option<u64> {
    let headers = [("stead-max-staleness-ms", "any")];
    node.request(Method::GET, "/entities/recorder/a/totals", &headers, "").await.json()["count"]
        .as_u64()
}

async fn expect_count(standby: &Cluster, count: u64) {
    wait_caught_up(standby).await;
    for node in standby.running() {
        // The type may still be compiling.
        node.wait_until("a stale query is answered", async || recorded(node).await.is_some()).await;
        assert_eq!(recorded(node).await, Some(count), "the lag has promised more");
    }
}

async fn expect_copies(node: &Node) {
    let query = json!({"sql": "select account, balance from balances"});
    node.wait_until("the view follows", async || {
        let rows = node.admin_request(Method::POST, "/views/balances/query", &query).await.json();
        rows == json!([{"account": "a", "balance": 5}])
    })
    .await;
    for (key, value) in [("early", 1), ("late", 2)] {
        let path = format!("/collections/notes/{key}");
        node.wait_until(&path, async || node.get(&path).await.json() == value).await;
    }
}

async fn expect_refusals(node: &Node, primary: &str) {
    for (path, body) in [
        ("/entities/account/a/deposit", json!({"amount": 1})),
        ("/collections/notes/a", json!({"set": 3})),
    ] {
        let response = node.post(path, &body).await;
        assert_eq!(
            (response.status.as_u16(), response.header("location")),
            (307, &*format!("{primary}{path}"))
        );
    }
    let undeployed = node.admin_request(Method::DELETE, "/types/account", &Value::Null).await;
    assert_eq!(problem(&undeployed, 409, "not-primary")["primary"], primary);
}

#[tokio::test(flavor = "multi_thread")]
async fn standby_sends_no_effects_until_it_is_promoted() {
    let fixture = Fixture::new();
    let (requests, webhooks) = (TestService::start().await, TestService::start().await);
    let mut pair = Pair::start(fixture.path(), 1, 3).await;
    let primary = pair.eu.node(0);
    let webhook =
        json!({"url": format!("http://{}/hang", webhooks.address), "events": ["recorded"]});
    recorder::deploy(primary, json!({"http-hosts": ["127.0.0.1"], "webhooks": {"all": webhook}}))
        .await;
    let request = json!({"url": format!("http://{}/hang", requests.address), "retry_ms": 600_000});
    assert!(primary.call("recorder/b", "fetch", &request).await.status.is_success());
    ok_json(&primary.call("recorder/a", "record", &json!({"serial": "now"})).await);
    let sent = || [&requests, &webhooks].map(|service| service.requests("/hang").len());
    primary.wait_until("both services have a request", async || !sent().contains(&0)).await;
    expect_count(&pair.us, 1).await;
    // The message stays pending for some seconds, because its receiver's type is missing.
    let message =
        primary.call("recorder/c", "trigger-record-sender", &json!({"to": "missing/1"})).await;
    let timer = json!({"serial": "later", "after_ms": TIMER.as_millis() as u64});
    assert!(
        message.status.is_success()
            && primary.call("recorder/a", "record-later", &timer).await.status.is_success()
    );
    wait_caught_up(&pair.us).await;
    kill_all(&mut pair.eu);

    let (sent_by_primary, count) = (sent(), recorded(pair.us.node(0)).await);
    tokio::time::sleep(TIMER + Duration::from_secs(1)).await;
    assert_eq!((sent(), recorded(pair.us.node(0)).await), (sent_by_primary, count));
    assert!(
        requests.requests("/hang").iter().all(|request| request.header("authorization") == "eu")
    );
    for node in pair.us.running() {
        let status = node.status().await;
        assert_eq!(
            [status.commands, status.messages, status.timer_commands, status.pending_messages],
            [0; 4]
        );
    }

    let node = pair.us.node(0);
    assert_eq!(
        stead(node, &["standby", "promote", "--i-accept-data-loss", "--json"]).await.json()["done"],
        true
    );
    node.wait_until("the pending effects are sent", async || {
        let has_grown = sent().iter().zip(sent_by_primary).all(|(now, before)| *now > before);
        has_grown && recorded(node).await == Some(2)
    })
    .await;
    let mut keys: Vec<_> = requests
        .requests("/hang")
        .iter()
        .map(|request| request.header("idempotency-key"))
        .collect();
    keys.dedup();
    assert_eq!(keys.len(), 1, "{keys:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn standby_says_why_it_cannot_follow() {
    let fixture = Fixture::new();
    let mut pair = Pair::start(fixture.path(), 1, 1).await;
    recorder::deploy(pair.eu.node(0), json!({})).await;
    recorder::fill(pair.eu.node(0), "recorder/a", 3, false).await;
    expect_count(&pair.us, 3).await;
    pair.proxies.set_cut(true);
    expect_problem(&pair.us, "is unreachable").await;
    pair.proxies.set_cut(false);

    let certificate = |name| fixture.path().join(name).display().to_string();
    for (name, wrong, right, expected) in [
        (
            "STEAD_STANDBY_TOKEN",
            token("us", Role::Standby),
            token("eu", Role::Standby),
            "refuses standby.token",
        ),
        (
            "STEAD_STANDBY_TOKEN",
            token("eu", Role::Read),
            token("eu", Role::Standby),
            "needs the role standby",
        ),
        ("SSL_CERT_FILE", certificate("stranger.pem"), certificate("proxy.pem"), "doesn't trust"),
    ] {
        pair.us.kill(0);
        pair.us.set(0, name, &wrong);
        pair.us.restart(0).await;
        expect_problem(&pair.us, expected).await;
        pair.us.set(0, name, &right);
    }

    let mut unrelated = cluster(fixture.path(), "asia", 1);
    start_all(&mut unrelated).await;
    recorder::deploy(unrelated.node(0), json!({})).await;
    recorder::fill(unrelated.node(0), "recorder/a", 7, false).await;
    pair.us.kill(0);
    introduce(&mut pair.us, &unrelated, "asia", &pair.proxies).await;
    pair.us.restart(0).await;
    expect_problem(&pair.us, "unrelated").await;
    assert_eq!(stead(pair.us.node(0), &["standby", "switchover"]).await.exit, 1);
    assert_eq!(recorded(pair.us.node(0)).await, Some(3));
    assert_eq!(status(unrelated.node(0)).await.expect("a status").role, ClusterRole::Primary);

    pair.us.kill(0);
    introduce(&mut pair.us, &pair.eu, "eu", &pair.proxies).await;
    pair.us.restart(0).await;
    recorder::fill(pair.eu.node(0), "recorder/a", 1, false).await;
    expect_count(&pair.us, 4).await;
    wait_status(&pair.us, "the problem has ended", |status| status.problem.is_none()).await;
}

/// Older disks use the terms and indexes of the lost entries again.
#[tokio::test(flavor = "multi_thread")]
async fn standby_keeps_what_its_primary_has_lost() {
    let fixture = Fixture::new();
    let mut pair = Pair::start(fixture.path(), 1, 1).await;
    recorder::deploy(pair.eu.node(0), json!({})).await;
    recorder::fill(pair.eu.node(0), "recorder/a", 3, false).await;
    let (data, older) = (fixture.path().join("eu"), fixture.path().join("older"));
    let copy = |from: &Path, to: &Path| {
        let copied = std::process::Command::new("cp").arg("-aT").args([from, to]).status();
        assert!(copied.expect("cp runs").success());
    };
    pair.eu.kill(0);
    copy(&data, &older);
    pair.eu.restart(0).await;
    recorder::fill(pair.eu.node(0), "recorder/a", 2, false).await;
    expect_count(&pair.us, 5).await;

    // The primary gets ahead again before the standby can notice anything.
    pair.proxies.set_cut(true);
    pair.eu.kill(0);
    std::fs::remove_dir_all(&data).expect("removed");
    copy(&older, &data);
    pair.eu.restart(0).await;
    for _ in 0..9 {
        recorder::fill(pair.eu.node(0), "recorder/a", 1, false).await;
    }
    pair.proxies.set_cut(false);
    expect_problem(&pair.us, "entries that the primary has lost").await;
    expect_problem(&pair.eu, "entries that the primary has lost").await;

    pair.us.kill(0);
    pair.us.restart(0).await;
    assert_eq!(stead(pair.us.node(0), &["standby", "switchover"]).await.exit, 1);
    let node = pair.us.node(0);
    node.wait_until("it has all events", async || recorded(node).await == Some(5)).await;
    let promote = ["standby", "promote", "--i-accept-data-loss"];
    assert_eq!(stead(pair.us.node(0), &promote).await.exit, 0);
    wait_status(&pair.eu, "it is fenced", |status| status.role == ClusterRole::Fenced).await;
    assert_eq!(recorded(node).await, Some(5));
}

async fn expect_problem(standby: &Cluster, text: &str) {
    wait_status(standby, text, |status| {
        status.problem.as_ref().is_some_and(|problem| problem.contains(text))
    })
    .await;
}
