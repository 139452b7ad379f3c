//! Timers: what pending ones cost, and how late commands come.

use std::{
    os::unix::fs::MetadataExt,
    path::Path,
    time::{Duration, Instant},
};

use futures::{StreamExt, stream};
use serde_json::{Value, json};
use stead_tests::{cluster::Cluster, node::Node};

use crate::{
    Extent,
    report::Figure,
    stead_bench::{deploy_recorder, now_ms, start_node},
};

/// How many timers each command sets.
const PER_COMMAND: u64 = 500;
/// How many commands are sent at the same time.
const CONCURRENCY: usize = 16;
/// How many timers are due within one second, over how many entities.
const DUE: u64 = 10_000;
const ENTITIES: u64 = 1_000;
/// How long after the first command timers are due.
const DELAY_MS: u64 = 8_000;
const HOUR_MS: u64 = 60 * 60 * 1_000;

/// Pending timers, and due ones on one node and in a cluster that loses a node.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let data = directory.join("one");
    let node = start_node(&data, &[]).await;
    let mut figures = pending(&node, &data, extent.many).await;
    drop(node);

    let node = start_node(&directory.join("due"), &[]).await;
    let at_ms = set_due(&node).await;
    figures.push(lateness("10,000 timers in one second", &node, at_ms).await);
    drop(node);

    let mut cluster = Cluster::start(&directory.join("three"), 3, &[]).await;
    deploy_recorder(cluster.node(0)).await;
    let at_ms = set_due(cluster.node(0)).await;
    tokio::time::sleep(Duration::from_millis(at_ms.saturating_sub(now_ms()))).await;
    cluster.kill(1);
    figures.push(lateness("the same while a node dies", cluster.node(0), at_ms).await);
    figures
}

/// Sets many timers, and records as many events for comparison.
async fn pending(node: &Node, data: &Path, count: u64) -> Vec<Figure> {
    let commands = count / PER_COMMAND;
    let set = async |command: &str, body: Value| {
        let start = Instant::now();
        let calls = stream::iter(0..commands).map(|nth| {
            let (address, body) = (format!("recorder/{command}-{nth}"), &body);
            async move { node.call(&address, command, body).await }
        });
        let mut calls = calls.buffer_unordered(CONCURRENCY);
        while let Some(response) = calls.next().await {
            assert!(response.status.is_success(), "{command}: {}", response.text());
        }
        start.elapsed().as_secs_f64() * 1e6 / count as f64
    };
    let event_us = set("record-many", json!({"serial": "1", "times": PER_COMMAND})).await;
    let (memory, disk) = (settled_bytes(node).await, directory_bytes(data));
    let timer_us =
        set("record-at", json!({"times": PER_COMMAND, "at_ms": now_ms() + HOUR_MS})).await;
    let memory = (settled_bytes(node).await - memory) / count as f64;
    let disk = (directory_bytes(data) - disk) / count as f64;
    vec![
        Figure::new(
            format!("{count} pending timers"),
            format!("{memory:.0} bytes of memory and {disk:.0} of disk each"),
        ),
        Figure::new("to set a timer", format!("{timer_us:.1} µs"))
            .reference(format!("to record an event: {event_us:.1} µs")),
    ]
}

/// The resident memory after requests and checkpoints are done.
async fn settled_bytes(node: &Node) -> f64 {
    tokio::time::sleep(Duration::from_secs(15)).await;
    node.resident_bytes()
}

/// The space that all files in a directory take on the disk. Their lengths grow in large steps.
fn directory_bytes(directory: &Path) -> f64 {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => directory_bytes(&entry.path()),
        Ok(metadata) => (metadata.blocks() * 512) as f64,
        Err(_) => 0.0,
    });
    sizes.sum()
}

/// Sets timers that are due within one second. Returns the start of that second.
async fn set_due(node: &Node) -> u64 {
    let at_ms = now_ms() + DELAY_MS;
    let body = &json!({"times": DUE / ENTITIES, "at_ms": at_ms});
    let calls = stream::iter(0..ENTITIES).map(|nth| async move {
        node.call(&format!("recorder/{nth}"), "record-at", body).await.status.is_success()
    });
    assert!(calls.buffer_unordered(CONCURRENCY).all(async |is_ok| is_ok).await);
    assert!(now_ms() < at_ms, "the timers were set too late");
    at_ms
}

/// How late the timers' events were recorded. Each event has the time at which it was due.
async fn lateness(what: &str, node: &Node, at_ms: u64) -> Figure {
    tokio::time::sleep(Duration::from_millis(at_ms.saturating_sub(now_ms()))).await;
    let mut late = Vec::new();
    for nth in 0..ENTITIES {
        let recorder = format!("recorder/{nth}");
        let count = (DUE / ENTITIES) as usize;
        let are_recorded = async || node.events(&recorder).await.len() == count;
        node.wait_until(&format!("all timers of {recorder} are handled"), are_recorded).await;
        late.extend(node.events(&recorder).await.iter().map(|event| {
            let due = event["body"]["serial"].as_str().and_then(|text| text.parse().ok());
            let recorded = event["recorded-at"].as_u64().expect("a time");
            recorded.saturating_sub(due.expect("the due time"))
        }));
    }
    late.sort_unstable();
    let [p50, p99, max] = [50, 99, 100].map(|percent| late[(late.len() - 1) * percent / 100]);
    Figure::new(what, format!("late by p50 {p50} ms, p99 {p99} ms, at most {max} ms"))
}
