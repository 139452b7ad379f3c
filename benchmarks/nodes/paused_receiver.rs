//! Receivers that don't respond for a while: their messages wait, and no others do.
//!
//! Each partition has one replica. So the receivers on a frozen node are unavailable, and no other node
//! takes them over.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use serde_json::json;
use stead_api::ClusterPartition;
use stead_tests::{cluster::Cluster, cluster_status::split_partitions, node::Node};
use tokio::sync::watch;

use crate::{
    Extent,
    message_latency::{latencies, receiver},
    report::{Figure, quantiles},
    stead_bench::{deploy_recorder, now_ms},
};

/// How many senders have a receiver on the frozen node, and how many don't.
const PAIRS: usize = 12;
/// How long a sender's caller waits after each response.
const INTERVAL: Duration = Duration::from_millis(10);
/// How long the messages may take after the pause.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(300);

/// What a sender's caller did.
struct Sent {
    serials: u64,
    refused: u64,
}

/// Freezes a node for a minute, or for 20 seconds in the quick mode.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let pause = Duration::from_secs(20 * extent.slice_s);
    let cluster = Cluster::start(directory, 3, &[("STEAD_CLUSTER_REPLICAS", "1")]).await;
    deploy_recorder(cluster.node(0)).await;
    let status = cluster.status(0).await;
    let (metadata, partitions) = split_partitions(&status);
    let ids = [cluster.id(1).await, cluster.id(2).await];
    let frozen = if metadata.leader.as_ref() == ids.first() { 2 } else { 1 };
    let is_led = |partition: &&ClusterPartition| partition.leader.as_ref() == ids.get(frozen - 1);
    let led: Vec<u16> = partitions.iter().filter(is_led).map(|led| led.partition).collect();
    let is_frozen =
        async |entity: &str| led.contains(&cluster.node(0).entity_status(entity).await.partition);
    let (mut paused, mut others) = (Vec::new(), Vec::new());
    for nth in 0.. {
        if paused.len() == PAIRS && others.len() == PAIRS {
            break;
        }
        let sender = format!("recorder/{nth}");
        if is_frozen(&sender).await {
            continue;
        }
        let pairs = match is_frozen(&receiver(&sender)).await {
            true => &mut paused,
            false => &mut others,
        };
        if pairs.len() < PAIRS {
            pairs.push(sender);
        }
    }

    let running = Arc::new(cluster);
    let (stop, stopped) = watch::channel(false);
    let start = |senders: &[String]| {
        let callers = senders.iter().map(|sender| {
            tokio::spawn(send_until(Arc::clone(&running), sender.clone(), stopped.clone()))
        });
        callers.collect::<Vec<_>>()
    };
    let callers = (start(&paused), start(&others));
    tokio::time::sleep(pause / 4).await;
    let memory = running.node(0).resident_bytes();
    let frozen_at = now_ms();
    running.node(frozen).signal("STOP");
    let (mut memory_max, mut pending_max) = (memory, 0);
    let deadline = Instant::now() + pause;
    while Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(500)).await;
        memory_max = memory_max.max(running.node(0).resident_bytes());
        pending_max = pending_max.max(running.node(0).status().await.pending_messages);
    }
    running.node(frozen).signal("CONT");
    let continued_at = now_ms();
    let continued = Instant::now();
    stop.send_replace(true);

    let (mut sent, mut refused) = (0, 0);
    for caller in callers.0 {
        let result = caller.await.expect("no panic");
        sent += result.serials;
        refused += result.refused;
    }
    let mut refused_others = 0;
    for caller in callers.1 {
        refused_others += caller.await.expect("no panic").refused;
    }
    for sender in paused.iter().chain(&others) {
        wait_delivered(running.node(0), sender, continued + DELIVERY_TIMEOUT).await;
    }
    let delivered_s = continued.elapsed().as_secs_f64();
    let (mut before, mut during) = (Vec::new(), Vec::new());
    for sender in &others {
        for (at, latency) in latencies(running.node(0), sender).await {
            match at {
                _ if at < frozen_at => before.push(latency),
                _ if at < continued_at => during.push(latency),
                _ => {}
            }
        }
    }
    for sender in &paused {
        latencies(running.node(0), sender).await;
    }
    let mib = |bytes: f64| bytes / f64::from(1 << 20);
    vec![
        Figure::new(
            format!("receivers of {PAIRS} senders paused for {} s", pause.as_secs()),
            format!(
                "{sent} messages delivered in order within {delivered_s:.1} s; {refused} commands \
                 refused, and {refused_others} of other senders"
            ),
        ),
        Figure::new(
            "memory of a sending node",
            format!("{:.0} MiB with up to {pending_max} pending messages", mib(memory_max)),
        )
        .reference(format!("before: {:.0} MiB", mib(memory))),
        Figure::new("delivery of other messages meanwhile", quantiles(&mut during))
            .reference(format!("before: {}", quantiles(&mut before))),
    ]
}

/// Lets an entity send numbered messages until the benchmark stops it.
async fn send_until(cluster: Arc<Cluster>, sender: String, stopped: watch::Receiver<bool>) -> Sent {
    let mut sent = Sent { serials: 0, refused: 0 };
    while !*stopped.borrow() {
        let body = json!({"serial": sent.serials.to_string()});
        let response = cluster.node(0).call(&sender, "forward", &body).await;
        match response.status.as_u16() {
            200 | 204 => sent.serials += 1,
            429 => sent.refused += 1,
            _ => panic!("{sender}: {} {}", response.status, response.text()),
        }
        tokio::time::sleep(INTERVAL).await;
    }
    sent
}

async fn wait_delivered(node: &Node, sender: &str, deadline: Instant) {
    loop {
        let sent = node.entity_status(sender).await.last_sequence;
        if node.entity_status(&receiver(sender)).await.last_sequence == sent {
            return;
        }
        assert!(Instant::now() < deadline, "{sender}: messages are missing\n{}", node.log_tail());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
