//! The readers of events follow renamed events, and say what they skip or can't send.

use serde_json::{Value, json};
use stead_model::topic;
use stead_tests::{cli, cli::stead, node::Node};

use super::{
    fixture::{FEW_PARTITIONS, Fixture, ok_json},
    languages::projects::shell,
};

async fn deploy_topic(node: &Node, manifest: Value) -> Value {
    node.deploy_bytes(topic::COMPONENT, &manifest).await
}

/// Waits until a view answers with the events of an entity. Returns the rows, and the number of ignored entities.
async fn query_after(node: &Node, view: &str, entity: &str) -> (Value, Option<String>) {
    let path = format!("/views/{view}/all");
    node.wait_until("the view is built", async || node.get(&path).await.status == 200).await;
    let response = node.request(http::Method::GET, &path, &[("stead-after", entity)], "").await;
    let ignored = response.headers.get("stead-ignored-entities");
    (ok_json(&response), ignored.map(|count| count.to_str().expect("ASCII").to_owned()))
}

fn sum_of(event: &str, field: &str) -> String {
    format!(
        "create table t (n not null);\n-- on: {event}\ninsert into t values (:{field});\n\
         -- query: all\nselect sum(n) as n from t;"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn all_readers_get_a_renamed_event() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    let run = async |script: &str| {
        let mut command = shell(fixture.path(), script);
        command.env("STEAD_ADMIN", node.admin.to_string()).env("INGRESS", node.ingress.to_string());
        let output = cli::run(command).await;
        assert_eq!(output.exit, 0, "{script}: {output:?}");
        output
    };
    run(r#"stead new counter --lang c
        printf 'type = "counter"\npublic-events = ["incremented"]\n' > counter/entity.toml
        stead deploy counter --build"#)
    .await;
    let subscriber = |name: &str, event: &str| {
        let subscription = json!({"type": "counter", "events": {event: "publish"}});
        json!({"type": name, "subscriptions": {"all": subscription}})
    };
    deploy_topic(&node, subscriber("old", "incremented")).await;
    node.deploy_view("old", &sum_of("counter/incremented", "by")).await;
    node.deploy_view("typo", &sum_of("counter/incremented", "bye")).await;
    ok_json(&node.call("counter/a", "increment", &json!({"by": 5})).await);
    assert_eq!(query_after(&node, "typo", "counter/a").await.1.as_deref(), Some("1"));

    let renamed = run(r#"
        sed -i 's/^ *STEAD_EVENT(Counter, "incremented"/STEAD_EVENT(Counter, "raised", incremented, Incremented, ""),\n&/' counter/src/entity.c
        stead deploy counter --build"#)
    .await;
    let warnings: Vec<_> = renamed.stderr.lines().filter(|line| line.contains("warning")).collect();
    assert!(
        matches!(warnings[..], [only] if only.contains("typo: line 3: bye is null")),
        "{renamed:?}"
    );
    ok_json(&node.call("counter/a", "increment", &json!({"by": 2})).await);
    assert_eq!(node.events("counter/a").await[1]["name"], "raised");
    deploy_topic(&node, subscriber("new", "raised")).await;
    node.deploy_view("new", &sum_of("counter/raised", "by")).await;
    for reader in ["old", "new"] {
        assert_eq!(query_after(&node, reader, "counter/a").await, (json!([{"n": 7}]), None));
        let has_both = async || node.events(&format!("{reader}/a")).await.len() == 2;
        node.wait_until("the subscriber has both events", has_both).await;
    }
    let streamed = run(r#"curl -sN --max-time 1 "$INGRESS/events/counter" || true"#).await.stdout;
    assert_eq!(streamed.matches(r#""type":"counter.incremented""#).count(), 2, "{streamed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn skips_and_failures_are_counted_and_logged_once() {
    let fixture = Fixture::new();
    let secrets = fixture.path().to_str().expect("a text");
    let settings =
        [FEW_PARTITIONS, ("STEAD_EGRESS_ALLOW_LOCAL", "true"), ("STEAD_EGRESS_SECRETS", secrets)];
    let node = fixture.start(&settings).await;
    let url = format!("http://{}/", node.ingress);
    let webhook = json!({"url": url, "events": ["published"], "secret": "absent"});
    deploy_topic(&node, json!({"type": "orders", "webhooks": {"hook": webhook}})).await;
    let subscription =
        json!({"type": "orders", "key": "customer.id", "events": {"published": "publish"}});
    deploy_topic(&node, json!({"type": "customers", "subscriptions": {"all": subscription}})).await;
    for order in [json!({}), json!({"customer": 7}), json!({"customer": {"id": "ann"}})] {
        assert!(node.post("/topics/orders/a", &order).await.status.is_success());
    }
    node.wait_until("the key is found", async || node.events("customers/ann").await.len() == 1)
        .await;
    let count = async |problem: &str| -> u64 {
        let listed = node.admin_get_json("/subscriptions").await;
        let reports = listed["subscriptions"].as_array().expect("a list").iter();
        reports.filter_map(|report| report[problem]["count"].as_u64()).sum()
    };
    node.wait_until("the webhook fails again", async || count("failures").await >= 3).await;
    assert_eq!(count("skipped").await, 2);
    let listed = stead(&node, &["subscriptions"]).await.stderr;
    assert!(
        listed.contains(r#"event 2 of orders/a: the key "customer.id" is missing"#),
        "{listed}"
    );
    assert!(
        listed.contains("the last failure of orders/hook") && listed.contains("absent"),
        "{listed}"
    );
    for cause in ["customer.id", "absent"] {
        let log = node.log_text();
        let warnings = log.lines().filter(|line| line.contains("WARN") && line.contains(cause));
        assert_eq!(warnings.count(), 1, "{cause}: {log}");
    }
}
