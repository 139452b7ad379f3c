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
    half_load::{self, HalfLoad},
    report::{Figure, median, range},
    stead_bench::{deploy_recorder, number, record},
};

/// The pause before the lag is measured. A virtual machine can stall in the seconds after the reference node is killed.
const PAUSE_BEFORE_LOAD: Duration = Duration::from_secs(10);
const ONE_ENTITY: [&str; 6] = ["--clients", "32", "--entities", "1", "--warmup", "500ms"];
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The rate of events to one subscriber, the lag at half load, and what subscriptions cost commands.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let node = Node::start(&directory.join("sent"), &[]).await;
    deploy_recorder(&node).await;
    subscribe(&node, "copy", "recorded").await;
    let reference = Node::start(&directory.join("reference"), &[]).await;
    deploy_recorder(&reference).await;
    let (highest_rate, many_entities) = rate(&node, &reference, extent, "events", &LOAD).await;
    let (_, one_entity) =
        rate(&node, &reference, extent, "events of one entity", &ONE_ENTITY).await;
    drop(reference);
    let mut figures = vec![many_entities, one_entity, lag(&node, extent, highest_rate).await];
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
async fn rate(
    node: &Node,
    reference: &Node,
    extent: Extent,
    label: &str,
    load: &[&str],
) -> (f64, Figure) {
    let seconds = format!("{}s", extent.slice_s);
    let arguments = [load, &["--duration", &seconds]].concat();
    let (mut handled, mut commands, mut ratios) = (vec![], vec![], vec![]);
    for _ in 0..extent.slices {
        let rate = number(&record(reference, &arguments).await, "/bench/per-second");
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
    let figure = Figure::new(
        format!("{label} recorded, and handled by a subscriber"),
        format!("{:.0} a second: {:.2} × ({})", median(&handled), median(&ratios), range(&ratios)),
    )
    .reference(format!("commands without a subscriber, {:.0} a second", median(&commands)));
    (median(&handled), figure)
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

/// The time from each event until the subscriber has recorded its own, at half of the highest rate.
async fn lag(node: &Node, extent: Extent, highest_rate: f64) -> Figure {
    tokio::time::sleep(PAUSE_BEFORE_LOAD).await;
    let load = HalfLoad::run(node, extent, highest_rate).await;
    wait_until_sent(node).await;
    let time = |event: &Value| event["recorded-at"].as_u64().expect("a time");
    let mut lags = Vec::new();
    for nth in 0..half_load::ENTITIES {
        let id = format!("{}{nth}", half_load::ID_PREFIX);
        let events = node.events(&format!("recorder/{id}")).await;
        let copies = node.events(&format!("copy/{id}")).await;
        assert_eq!(events.len(), copies.len(), "the events of {id}");
        let pairs = events.iter().zip(&copies);
        lags.extend(
            pairs
                .map(|(event, copy)| Duration::from_millis(time(copy).saturating_sub(time(event)))),
        );
    }
    load.figure("from an event until the subscriber has recorded its own", lags)
}
