//! Subscriptions of entities: how many events they send, how late, and what they cost commands.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use stead_guest_builder::guest;
use stead_tests::node::Node;

use crate::{
    Extent,
    costs::{self, LOAD},
    report::{Figure, median, quantile, quantiles, range},
    stead_bench::{deploy_recorder, number, record},
};

/// How often the delay is measured.
const SAMPLES: usize = 300;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The rate of events to one subscriber, the delay at half load, and what subscriptions cost commands.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let node = Node::start(&directory.join("sent"), &[]).await;
    deploy_recorder(&node).await;
    let mut figures = vec![rate(&node, directory, extent).await, delay(&node, extent).await];
    drop(node);
    let deploy =
        async |node: &Node, nth: usize| subscribe(node, &format!("copy-{nth}"), "other").await;
    let is_idle = async |node: &Node, _: usize| wait_until_sent(node).await;
    let what = "subscriptions that read all events and send none";
    figures.extend(costs::measure(directory, extent, what, deploy, is_idle).await);
    figures
}

/// Deploys the recorder under another name. It gets the events of each recorder with the same id.
async fn subscribe(node: &Node, subscriber: &str, event: &str) {
    let subscription = json!({"type": "recorder", "events": {event: "record"}});
    let manifest = json!({"type": subscriber, "subscriptions": {"recorders": subscription}});
    node.deploy(&guest("recorder"), &manifest).await;
}

/// The events that a subscriber has handled per second, beside the rate of commands on another node.
async fn rate(node: &Node, directory: &Path, extent: Extent) -> Figure {
    let reference = Node::start(&directory.join("reference"), &[]).await;
    deploy_recorder(&reference).await;
    subscribe(node, "copy", "recorded").await;
    let seconds = format!("{}s", extent.slice_s);
    let arguments = [&LOAD[..], &["--duration", &seconds]].concat();
    let (mut handled, mut commands, mut ratios) = (vec![], vec![], vec![]);
    for _ in 0..extent.slices {
        let rate = number(&record(&reference, &arguments).await, "/bench/per-second");
        let (start, before) = (Instant::now(), node.status().await.events);
        record(node, &arguments).await;
        wait_until_sent(node).await;
        // The recorder and the copy record one event each.
        let events = (node.status().await.events - before) as f64 / 2.0;
        let per_second = events / start.elapsed().as_secs_f64();
        handled.push(per_second);
        commands.push(rate);
        ratios.push(per_second / rate);
    }
    Figure::new(
        "events recorded, and handled by a subscriber",
        format!("{:.0} a second: {:.2} × ({})", median(&handled), median(&ratios), range(&ratios)),
    )
    .reference(format!("commands without a subscriber, {:.0} a second", median(&commands)))
}

async fn wait_until_sent(node: &Node) {
    loop {
        let listed = node.admin_get_json("/subscriptions").await;
        let listed = listed["subscriptions"].as_array().expect("a list").clone();
        let is_sent = |status: &Value| status["unsent-since"].is_null();
        if listed.iter().all(is_sent) && node.status().await.pending_messages == 0 {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The time from an event until the subscriber has recorded its own, at about half of the highest rate.
async fn delay(node: &Node, extent: Extent) -> Figure {
    let seconds = format!("{}s", extent.slice_s * extent.slices as u64);
    let arguments = ["--clients", "16", "--entities", "1000", "--duration", &seconds];
    let probes = async {
        for nth in 0..SAMPLES {
            let entity = format!("recorder/probe-{nth}");
            let reply = node.call(&entity, "record", &json!({"serial": "x"})).await;
            assert!(reply.status.is_success(), "{}", reply.text());
            tokio::time::sleep(POLL_INTERVAL * 4).await;
        }
    };
    let (result, ()) = tokio::join!(record(node, &arguments), probes);
    wait_until_sent(node).await;
    let mut delays = Vec::new();
    for nth in 0..SAMPLES {
        let [event, copy] = [
            node.events(&format!("recorder/probe-{nth}")).await,
            node.events(&format!("copy/probe-{nth}")).await,
        ]
        .map(|events| events[0]["recorded-at"].as_u64().expect("a time"));
        delays.push(Duration::from_millis(copy.saturating_sub(event)));
    }
    let text = quantiles(&mut delays);
    let is_met = quantile(&delays, 99) <= Duration::from_millis(50);
    Figure::new("delay from an event until the subscriber has recorded its own", text)
        .reference(format!("beside {:.0} commands a second", number(&result, "/bench/per-second")))
        .budget("p99 ≤ 50 ms", is_met)
}
