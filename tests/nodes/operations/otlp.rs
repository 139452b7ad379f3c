//! Traces over OTLP.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use axum::{Router, routing::post};
use serde_json::{Value, json};
use stead_tests::{cluster::Cluster, node::free_port, recorder};

use super::server::Server;
use crate::single_node::{
    fixture::{FEW_PARTITIONS, Fixture},
    languages::projects::{shell, succeed},
};

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CLIENT_SPAN: &str = "00f067aa0ba902b7";

#[tokio::test(flavor = "multi_thread")]
async fn request_and_its_messages_are_one_trace() {
    let (address, received) = (free_port(), Arc::new(Mutex::new(String::new())));
    let lines = Arc::clone(&received);
    let router = Router::new().route(
        "/v1/traces",
        post(async move |body: String| *lines.lock().expect("no panic") += &(body + "\n")),
    );
    tokio::spawn(
        axum::serve(tokio::net::TcpListener::bind(address).await.expect("a port"), router)
            .into_future(),
    );
    check(address, || received.lock().expect("no panic").clone()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "building the receiver takes minutes"]
async fn receiver_of_opentelemetry_gets_the_trace() {
    let (fixture, address) = (Fixture::new(), free_port());
    succeed(&mut shell(
        fixture.path(),
        "cp $REPOSITORY/tests/otlp_receiver/* .; go build -mod=mod -o receiver",
    ));
    let _receiver = Server::start(fixture.path(), &format!("./receiver {address}"), "received");
    check(address, || std::fs::read_to_string(fixture.path().join("received")).unwrap_or_default())
        .await;
}

/// `received` returns the batches so far, as lines of JSON.
async fn check(receiver: SocketAddr, received: impl Fn() -> String) {
    let fixture = Fixture::new();
    let cluster = Cluster::start(
        fixture.path(),
        3,
        &[FEW_PARTITIONS, ("STEAD_MONITORING_OTLP_ENDPOINT", &receiver.to_string())],
    )
    .await;
    let node = cluster.node(0);
    recorder::deploy(node, json!({})).await;
    for (entity, flags) in [("unsampled", "00"), ("sampled", "01")] {
        let (path, parent) = (
            format!("/entities/recorder/{entity}/trigger-record-sender"),
            format!("00-{TRACE}-{CLIENT_SPAN}-{flags}"),
        );
        let response = node
            .client
            .post(node.ingress, &path, &[("traceparent", &parent)], &json!({"to": "recorder/b"}))
            .await;
        assert!(response.expect("a response").status.is_success());
    }
    // The client's command, a timer, a message and its response.
    let first =
        "POST /entities/recorder/{id}/trigger-record-sender > recorder trigger-record-sender";
    let expected = [0, 1, 1, 2]
        .map(|depth| format!("{first}{} > commit", " > recorder record-sender".repeat(depth)));
    node.wait_until("all spans arrive", async || {
        paths(&received()).iter().flatten().filter(|path| path.ends_with("commit")).eq(&expected)
    })
    .await;
    let paths = paths(&received()).expect("each span has its parent");
    println!("{}", paths.join("\n"));
    assert_eq!(paths.len(), 1 + 4 * expected.len());
}

/// The names from the client's span to each span, in order. `None` if a parent is missing.
fn paths(received: &str) -> Option<Vec<String>> {
    let batches: Vec<Value> = received.lines().flat_map(serde_json::from_str).collect();
    let spans = batches
        .iter()
        .filter_map(|batch| batch.pointer("/resourceSpans/0/scopeSpans/0/spans")?.as_array())
        .flatten();
    let spans: BTreeMap<_, _> = spans.map(|span| (span["spanId"].as_str(), span)).collect();
    let path = |span: &&Value| {
        assert_eq!(span["traceId"], TRACE);
        let ancestors: Vec<_> = std::iter::successors(Some(*span), |span| {
            spans.get(&span["parentSpanId"].as_str()).copied()
        })
        .take(10)
        .collect();
        let names: Vec<_> =
            ancestors.iter().rev().filter_map(|span| span["name"].as_str()).collect();
        (ancestors.last()?["parentSpanId"] == CLIENT_SPAN).then(|| names.join(" > "))
    };
    let mut paths: Vec<_> = spans.values().map(path).collect::<Option<_>>()?;
    paths.sort();
    Some(paths)
}
