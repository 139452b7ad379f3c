//! HTTP services get the events of a type.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use stead_tests::{cli::stead, node::Node, recorder};

use super::{
    fixture::{FEW_PARTITIONS, Fixture},
    test_service::TestService,
};

#[tokio::test(flavor = "multi_thread")]
async fn service_gets_every_event_although_it_and_the_node_fail() {
    let (service, fixture) = (TestService::start().await, Fixture::new());
    let secrets = fixture.path().join("127.0.0.1");
    std::fs::create_dir_all(&secrets).expect("a directory");
    std::fs::write(secrets.join("hook"), "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
        .expect("written");
    let settings = [
        FEW_PARTITIONS,
        ("STEAD_EGRESS_ALLOW_LOCAL", "true"),
        ("STEAD_EGRESS_SECRETS", fixture.path().to_str().expect("a text")),
    ];
    let mut node = fixture.start(&settings).await;
    let url = |path: &str| format!("http://{}{path}", service.address);
    let mut webhooks = json!({
        "shipping": {"url": url("/fail-twice"), "events": ["recorded"], "secret": "hook"},
        "refusing": {"url": url("/refuse"), "events": ["recorded"]},
        "moving": {"url": "http://127.0.0.1:1/", "events": ["recorded"]},
    });
    recorder::deploy(&node, json!({"webhooks": webhooks})).await;
    for nth in 0..60 {
        if nth == 30 {
            node.kill();
            node = fixture.start(&settings).await;
        }
        let recorder = format!("recorder/{}", nth % 3);
        let reply = node.call(&recorder, "record", &json!({"serial": nth.to_string()})).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
    }

    let received = || {
        let mut received = BTreeMap::<String, Vec<u64>>::new();
        for request in service.requests("/fail-twice") {
            let event = request.json();
            let sequence: u64 = event["id"].as_str().expect("a text").parse().expect("a number");
            let source = event["source"].as_str().expect("a text").to_owned();
            let sequences = received.entry(source).or_default();
            // After the crash, the events arrive again whose completion was not committed.
            if !sequences.contains(&sequence) {
                sequences.push(sequence);
            }
        }
        received
    };
    let is_complete = async || received().values().map(Vec::len).sum::<usize>() >= 60;
    node.wait_until("the service has all events", is_complete).await;
    let expected: Vec<u64> = (1..=20).collect();
    let sources = (0..3).map(|id| (format!("/entities/recorder/{id}"), expected.clone()));
    assert_eq!(received(), sources.collect());

    let request = &service.requests("/fail-twice")[0];
    let event = request.json();
    assert_eq!(
        (&event["type"], &event["specversion"]),
        (&"recorder.recorded".into(), &"1.0".into())
    );
    assert!(event["data"]["serial"].is_string(), "{event}");
    assert_eq!(request.header("content-type"), "application/cloudevents+json");
    assert!(request.header("webhook-id").starts_with("recorder/"), "{request:?}");
    assert!(request.header("webhook-signature").starts_with("v1,"), "{request:?}");

    let letters = async || node.admin_get_json("/dead-letters").await["dead-letters"].clone();
    let are_refused = async || {
        letters()
            .await
            .as_array()
            .is_some_and(|all| all.iter().map(|letter| &letter["parked"]).eq(&[19; 3]))
    };
    node.wait_until("the events behind refused ones are parked", are_refused).await;
    let letter = &letters().await[0];
    assert_eq!(letter["reason"], "request-refused: status 422");
    assert_eq!(letter["to"], url("/refuse"));
    // Events that wait for the service are sent to its new address.
    webhooks["moving"]["url"] = url("/moved").into();
    recorder::deploy(&node, json!({"webhooks": webhooks})).await;
    let has_moved = async || {
        let requests = service.requests("/moved");
        let ids: BTreeSet<_> = requests.iter().map(|one| one.header("idempotency-key")).collect();
        ids.len() == 60
    };
    node.wait_until("the moved service has all events", has_moved).await;
    let listed = stead(&node, &["subscriptions"]).await.stdout;
    assert!(listed.contains("recorder/shipping") && listed.contains(&url("/refuse")), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_node_reuses_only_the_keys_of_restored_events() {
    let (service, fixture) = (TestService::start().await, Fixture::new());
    let settings = [FEW_PARTITIONS, ("STEAD_EGRESS_ALLOW_LOOPBACK", "true")];
    let [manifest, backup, data] =
        ["topic.toml", "backup", "new"].map(|name| fixture.path().join(name).display().to_string());
    let webhook =
        format!("[webhooks.hook]\nurl = 'http://{}/ok'\nevents = ['published']", service.address);
    std::fs::write(&manifest, webhook).expect("written");
    let keys = |serial: &str| -> Vec<_> {
        let requests = service.requests("/ok").into_iter();
        let requests = requests.filter(|request| request.json()["data"]["serial"] == serial);
        requests.map(|request| request.header("idempotency-key")).collect()
    };
    let publish = async |node: &Node, serial: &str| {
        assert!(node.post("/topics/news/a", &json!({"serial": serial})).await.status.is_success());
        node.wait_until(serial, async || !keys(serial).is_empty()).await;
    };
    let mut node = fixture.start(&settings).await;
    assert_eq!(stead(&node, &["deploy", "--topic", "news", "--manifest", &manifest]).await.exit, 0);
    publish(&node, "kept").await;
    assert_eq!(stead(&node, &["backup", &backup]).await.exit, 0);
    publish(&node, "lost").await;
    node.kill();
    assert_eq!(
        stead(&node, &["restore", &backup, "--data", &data, "--set", "node.partitions=4"])
            .await
            .exit,
        0
    );

    let node = Node::start(data.as_ref(), &settings).await;
    publish(&node, "new").await;
    // Now the events are read from the store.
    assert_eq!(stead(&node, &["subscriptions", "reset", "news/hook"]).await.exit, 0);
    node.wait_until("the events are sent again", async || keys("new").len() > 1).await;
    assert!(keys("kept").iter().all(|key| key == "news/a/1"), "{:?}", keys("kept"));
    assert_eq!(keys("lost"), ["news/a/2"]);
    let new = keys("new");
    assert!(new[0].starts_with("news/a/2/") && new[0] == new[1], "{new:?}");
}
