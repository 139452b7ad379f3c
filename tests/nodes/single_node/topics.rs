//! Callers and entities publish to topics.

use http::Method;
use serde_json::json;
use stead_tests::{cli::stead, recorder};

use super::fixture::{FEW_PARTITIONS, Fixture, problem};

#[tokio::test(flavor = "multi_thread")]
async fn subscriber_gets_each_publication_once_after_a_crash() {
    let fixture = Fixture::new();
    let mut node = fixture.start(&[FEW_PARTITIONS]).await;
    let subscription = json!({"type": "serials", "events": {"published": "record"}});
    recorder::deploy(&node, json!({"subscriptions": {"serials": subscription}})).await;
    for name in ["serials", "recorder"] {
        problem(&node.post(&format!("/topics/{name}"), &json!({})).await, 404, "unknown-topic");
    }
    let replaced = stead(&node, &["deploy", "--topic", "recorder"]).await;
    assert!(replaced.stderr.contains("choose another name"), "{replaced:?}");
    assert_eq!(stead(&node, &["deploy", "--topic", "serials"]).await.exit, 0);
    for _ in 0..2 {
        let key = [("idempotency-key", "once")];
        let published =
            node.request(Method::POST, "/topics/serials/a", &key, r#"{"serial": "a"}"#).await;
        assert_eq!(published.header("stead-sequence"), "1", "{}", published.text());
        assert_eq!(stead(&node, &["snapshot", "serials/a", "--take"]).await.exit, 0);
        assert!(
            node.call("recorder/1", "publish", &json!({"serial": "a"})).await.status.is_success()
        );
        node.kill();
        node = fixture.start(&[FEW_PARTITIONS]).await;
    }
    assert!(node.post("/topics/serials", &json!({"serial": "b"})).await.status.is_success());
    problem(&node.request(Method::POST, "/topics/serials", &[], "{").await, 400, "malformed-body");
    for (entity, count) in [("recorder/default", 1), ("recorder/a", 3)] {
        node.wait_until(entity, async || node.events(entity).await.len() == count).await;
    }
    // The journals of an undeployed type are kept.
    assert_eq!(stead(&node, &["undeploy", "recorder"]).await.exit, 0);
    assert_ne!(stead(&node, &["deploy", "--topic", "recorder"]).await.exit, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_loses_its_authentication_only_by_force() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    let path = fixture.path().join("topic.toml");
    let deploy = async |manifest: &str, flags: &[&str]| {
        std::fs::write(&path, manifest).expect("written");
        let arguments =
            ["deploy", "--topic", "orders", "--manifest", path.to_str().expect("a text")];
        stead(&node, &[&arguments, flags].concat()).await.exit
    };
    assert_eq!(deploy("[authentication]\nissuer = 'a'\naudience = 'b'\njwks = '/c'", &[]).await, 0);
    let versions = node.admin_get_json("/types/orders/versions").await;
    assert_eq!(versions["versions"][0]["has-authentication"], true);
    assert_eq!(deploy("", &[]).await, 10);
    problem(&node.post("/topics/orders", &json!({})).await, 401, "missing-token");
    assert_eq!(deploy("", &["--force"]).await, 0);
    assert!(node.post("/topics/orders", &json!({})).await.status.is_success());
}
