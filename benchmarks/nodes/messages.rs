//! Messages between entities. Each command of a client sends one message.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use serde_json::json;
use stead_tests::{cluster::Cluster, node::Node};

use crate::{
    Extent,
    message_latency::latencies,
    report::{Figure, median, quantiles, range},
    stead_bench::{deploy_recorder, number, record, send, start_node},
};

/// How many messages are sent one after the other, and by how many entities.
const MESSAGES: usize = 1_000;
const SENDERS: usize = 10;
const LOAD: [&str; 6] = ["--clients", "256", "--entities", "10000", "--warmup", "500ms"];

/// On one node, and on three. The reference is the rate of commands without messages.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let node = start_node(&directory.join("one"), &[]).await;
    let one = rates("one node", &[&node], extent).await;
    let latency = latency(&node, directory).await;
    drop(node);
    let cluster = Cluster::start(&directory.join("three"), 3, &[]).await;
    deploy_recorder(cluster.node(0)).await;
    let nodes: Vec<&Node> = cluster.running().collect();
    vec![one, latency, rates("three nodes", &nodes, extent).await]
}

/// One message after the other. The reference is `fdatasync` on the same disk.
async fn latency(node: &Node, directory: &Path) -> Figure {
    for nth in 0..MESSAGES {
        let sender = format!("recorder/one-{}", nth % SENDERS);
        let response = node.call(&sender, "forward", &json!({"serial": nth.to_string()})).await;
        assert!(response.status.is_success(), "{}", response.text());
        while pending(&[node]).await > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    let mut found = Vec::new();
    for nth in 0..SENDERS {
        let of_sender = latencies(node, &format!("recorder/one-{nth}")).await;
        found.extend(of_sender.into_iter().map(|(_, latency)| latency));
    }
    let mean = found.iter().sum::<Duration>().as_secs_f64() * 1e3 / found.len() as f64;
    let bare = directory.to_string_lossy();
    let arguments = ["--clients", "1", "--duration", "1s", "--baseline-fsync", &bare];
    let result = record(node, &arguments).await;
    let sync = |quantile| {
        number(&result, &format!("/baseline-fsync/overwrite/latency/{quantile}-us")) / 1e3
    };
    Figure::new(
        "from one entity to another",
        format!("mean {mean:.2} ms, {}", quantiles(&mut found)),
    )
    .reference(format!("`fdatasync`: p50 {:.2} ms, p99 {:.2} ms", sync("p50"), sync("p99")))
}

async fn rates(what: &str, nodes: &[&Node], extent: Extent) -> Figure {
    let (mut delivered, mut commands, mut ratios) = (vec![], vec![], vec![]);
    let seconds = format!("{}s", extent.slice_s);
    let arguments = [&LOAD[..], &["--duration", &seconds]].concat();
    for _ in 0..extent.slices {
        let rate = number(&record(nodes[0], &arguments).await, "/bench/per-second");
        let (start, before) = (Instant::now(), events(nodes).await);
        send(nodes[0], "forward", &arguments).await;
        while pending(nodes).await > 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        // The sender and the receiver record one event each.
        let messages = (events(nodes).await - before) as f64 / 2.0;
        let per_second = messages / start.elapsed().as_secs_f64();
        delivered.push(per_second);
        commands.push(rate);
        ratios.push(per_second / rate);
    }
    let ratio = median(&ratios);
    Figure::new(
        format!("messages, {what}"),
        format!("{:.0} a second: {ratio:.2} × ({})", median(&delivered), range(&ratios)),
    )
    .reference(format!("commands without messages, {:.0} a second", median(&commands)))
    .budget("≥ 0.33 ×", ratio >= 0.33)
}

async fn events(nodes: &[&Node]) -> u64 {
    let mut sum = 0;
    for node in nodes {
        sum += node.status().await.events;
    }
    sum
}

async fn pending(nodes: &[&Node]) -> u64 {
    let mut sum = 0;
    for node in nodes {
        sum += node.status().await.pending_messages;
    }
    sum
}
