//! Entities send HTTP requests to a service that misbehaves.

use serde_json::json;
use stead_tests::{node::Node, recorder};

use super::{
    fixture::{FEW_PARTITIONS, Fixture},
    test_service::{ReceivedRequest, TestService},
};

/// Writes the secret that recorders send, and returns the directory of secrets.
fn write_secret(fixture: &Fixture) -> String {
    for host in ["127.0.0.1", "localhost"] {
        let directory = fixture.path().join(host);
        std::fs::create_dir_all(&directory).expect("a directory");
        std::fs::write(directory.join("token"), "Bearer 7\n").expect("written");
    }
    fixture.path().to_str().expect("a text").to_owned()
}

/// Lets a new recorder send a request, and returns what it recorded about the response.
async fn fetch(node: &Node, name: &str, url: &str) -> String {
    let recorder = format!("recorder/{name}");
    let sent = node.call(&recorder, "fetch", &json!({"url": url, "retry_ms": 1_000})).await;
    assert!(sent.status.is_success(), "{}", sent.text());
    let has_response = async || !node.events(&recorder).await.is_empty();
    node.wait_until(&format!("{name} has a response"), has_response).await;
    let events = node.events(&recorder).await;
    assert_eq!(events.len(), 1, "{name}: {events:?}");
    events[0]["body"]["serial"].as_str().expect("a text").to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn entity_gets_one_result_whatever_the_service_does() {
    let (service, fixture) = (TestService::start().await, Fixture::new());
    let secrets = write_secret(&fixture);
    let settings = [
        FEW_PARTITIONS,
        ("STEAD_EGRESS_ALLOW_LOCAL", "true"),
        ("STEAD_EGRESS_SECRETS", &secrets),
        ("STEAD_EGRESS_TIMEOUT", "300ms"),
    ];
    let node = fixture.start(&settings).await;
    recorder::deploy(&node, json!({"http-hosts": ["127.0.0.1"]})).await;
    let cases = [
        ("ok", "200 done"),
        ("fail-twice", "200 done"),
        ("hang", "request-failed"),
        ("redirect", "302 "),
        ("endless", "response-too-large"),
        ("half", "request-failed"),
    ];
    for (name, expected) in cases {
        let url = format!("http://{}/{name}", service.address);
        assert_eq!(fetch(&node, name, &url).await, expected, "{name}");
        let requests = service.requests(&format!("/{name}"));
        let [key, authorization, traceparent] = ["idempotency-key", "authorization", "traceparent"]
            .map(|name| requests[0].header(name));
        assert!(traceparent.starts_with("00-") && traceparent.len() == 55, "{requests:?}");
        assert!(key.len() == 32 && authorization == "Bearer 7", "{requests:?}");
        let has_key = |request: &ReceivedRequest| request.header("idempotency-key") == key;
        assert!(requests.iter().all(has_key), "{requests:?}");
    }
    assert_eq!(service.requests("/fail-twice").len(), 3);
    assert_eq!(service.requests("/forbidden").len(), 0, "redirects are not followed");
    assert_eq!(fetch(&node, "other", "http://localhost/").await, "host-not-allowed");
}

#[tokio::test(flavor = "multi_thread")]
async fn entity_cannot_reach_the_machine_of_its_node() {
    let (service, fixture) = (TestService::start().await, Fixture::new());
    let secrets = write_secret(&fixture);
    let node = fixture.start(&[FEW_PARTITIONS, ("STEAD_EGRESS_SECRETS", &secrets)]).await;
    recorder::deploy(&node, json!({"http-hosts": ["127.0.0.1", "localhost"]})).await;
    for host in ["127.0.0.1", "localhost"] {
        let url = format!("https://{host}:{}/ok", service.address.port());
        assert_eq!(fetch(&node, host, &url).await, "address-not-allowed", "{host}");
    }
    let url = "http://localhost/ok";
    assert_eq!(fetch(&node, "unencrypted", url).await, "secret-not-encrypted");
    assert_eq!(service.requests("/ok").len(), 0);
}
