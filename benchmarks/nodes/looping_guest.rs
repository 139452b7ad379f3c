//! What other entities notice of a guest whose commands loop until their time limit.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use http::Method;
use serde_json::json;
use stead_tests::{client::Client, node::Node, recorder};
use tokio::task::JoinSet;

use crate::{Extent, report::Figure, stead_bench::start_node};

/// The number of entities that loop. Each has one caller.
const LOOPING: usize = 256;
/// The pause of a refused caller, which ignores `Retry-After`.
const REFUSED_PAUSE: Duration = Duration::from_millis(100);
/// The number of entities that are measured.
const MEASURED: usize = 1_000;
/// The time between two measured commands. They are sent on time, whether or not earlier ones
/// have been answered.
const INTERVAL: Duration = Duration::from_millis(5);
/// Callers stop waiting after this time.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Measurements last this many slices. The first seconds are the worst.
const SLICES: u64 = 10;

/// Measures the latency of other entities, over HTTP/1 and HTTP/2, on a node with one worker.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let duration = Duration::from_secs(extent.slice_s * SLICES);
    let mut figures = Vec::new();
    for protocol in ["HTTP/1", "HTTP/2"] {
        let client = if protocol == "HTTP/2" { Client::http2 } else { Client::new };
        let data = directory.join(protocol.replace('/', "-"));
        let node = start_node(&data, &[("STEAD_NODE_WORKER_THREADS", "1")]).await;
        node.deploy(&stead_guest_builder::guest("faulty"), &json!({"type": "faulty"})).await;
        let quiet = latencies(&node, &client(TIMEOUT), duration / 2).await;
        let looping = start_looping(&node, &client(TIMEOUT));
        let disturbed = latencies(&node, &client(TIMEOUT), duration).await;
        drop(looping);
        figures.push(
            Figure::new(
                format!("other entities while {LOOPING} loop, one worker, {protocol}"),
                summary(&disturbed),
            )
            .reference(format!("without them, {}", summary(&quiet))),
        );
    }
    figures
}

/// Sends nothing but looping commands, each to an entity of its own, until dropped.
fn start_looping(node: &Node, client: &Client) -> JoinSet<()> {
    let mut callers = JoinSet::new();
    for nth in 0..LOOPING {
        let (client, server) = (client.clone(), node.ingress);
        callers.spawn(async move {
            let path = format!("/entities/faulty/looping-{nth}/act");
            let headers = [("content-type", "text/plain")];
            loop {
                let response = client.send(Method::POST, server, &path, &headers, "loop").await;
                if response.is_ok_and(|response| response.status == 503) {
                    tokio::time::sleep(REFUSED_PAUSE).await;
                }
            }
        });
    }
    callers
}

/// The latencies of commands in ascending order, failed ones included.
struct Latencies {
    sorted: Vec<Duration>,
    failed: usize,
}

/// Sends commands at a constant rate.
async fn latencies(node: &Node, client: &Client, duration: Duration) -> Latencies {
    let entities = recorder::entities("measured-", MEASURED);
    let mut commands = JoinSet::new();
    let mut ticks = tokio::time::interval(INTERVAL);
    let start = Instant::now();
    for entity in entities.into_iter().cycle() {
        ticks.tick().await;
        if start.elapsed() >= duration {
            break;
        }
        let (client, server) = (client.clone(), node.ingress);
        commands.spawn(async move {
            let (path, body) = (format!("/entities/{entity}/record"), json!({"serial": "1"}));
            let sent = Instant::now();
            let response = client.post(server, &path, &[], &body).await;
            (response.is_ok_and(|response| response.status == 200), sent.elapsed())
        });
    }
    let results = commands.join_all().await;
    let failed = results.iter().filter(|(succeeded, _)| !succeeded).count();
    let mut sorted: Vec<_> = results.into_iter().map(|(_, latency)| latency).collect();
    sorted.sort_unstable();
    Latencies { sorted, failed }
}

fn summary(Latencies { sorted, failed }: &Latencies) -> String {
    let percentile = |percent: usize| {
        let at = (sorted.len() * percent / 100).min(sorted.len() - 1);
        sorted[at].as_secs_f64() * 1e3
    };
    let (p50, p99, maximum) = (percentile(50), percentile(99), percentile(100));
    let count = sorted.len();
    format!("p50 {p50:.1} ms, p99 {p99:.0} ms, maximum {maximum:.0} ms; {failed} of {count} failed")
}
