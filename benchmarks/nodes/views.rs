//! Views: how fast they are built, how far they are behind, and what they cost commands.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use futures::future::join_all;
use serde_json::{Value, json};
use stead_tests::{environment, node::Node, recorder};

use crate::{
    Extent, costs,
    half_load::{self, HalfLoad},
    report::{Figure, MIB, median, quantiles},
    stead_bench::{record, start_node},
};

/// Counts the events of each entity.
const COUNTS: &str = "
    create table counts (entity text primary key, count integer not null);
    -- on: recorder/recorded
    insert into counts values (@id, 1) on conflict do update set count = count + 1;
    -- query: of(entity text)
    select count from counts where entity = :entity;
";
/// How often the lag is measured.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(30);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A new view over many events, another one that replaces it, the lag, and the rate of commands beside views.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let node = start_node(&directory.join("built"), &[]).await;
    let entities = recorder::entities("", 100);
    let events = environment::number("STEAD_BENCH_EVENTS", extent.many);
    for entity in &entities {
        recorder::fill(&node, entity, events / entities.len() as u64, false).await;
    }
    let before = node.resident_bytes();
    let start = Instant::now();
    node.deploy_view("counts", COUNTS).await;
    wait_until_read(&node, 1, events).await;
    let seconds = start.elapsed().as_secs_f64();
    let built = Figure::new(
        format!("a new view of {events} events"),
        format!("{seconds:.1} s: {:.0} events a second", events as f64 / seconds),
    )
    .reference(format!(
        "the node's memory: {:.0} MiB before, {:.0} MiB afterwards",
        before / MIB,
        node.resident_bytes() / MIB
    ));
    let replaced = replace(&node, events).await;
    let lag = lag(&node, extent).await;
    drop(node);
    let mut figures = vec![built, replaced, lag];
    let deploy_nth =
        async |node: &Node, nth: usize| node.deploy_view(&format!("counts-{nth}"), COUNTS).await;
    let is_idle = async |node: &Node, count: usize| {
        wait_until_read(node, count, node.status().await.events).await;
    };
    let what = "views of all events";
    figures.extend(costs::measure(directory, extent, what, deploy_nth, is_idle).await);
    figures
}

/// Queries of a view while a changed one is built that replaces it.
async fn replace(node: &Node, events: u64) -> Figure {
    let changed = COUNTS.replace("select count from", "select count, 2 as version from");
    node.deploy_view("counts", &changed).await;
    let start = Instant::now();
    let mut latencies: Vec<Duration> = Vec::new();
    loop {
        let sent = Instant::now();
        let rows = node.get_json("/views/counts/of?entity=7").await;
        latencies.push(sent.elapsed());
        assert_eq!(rows[0]["count"], events / 100, "the old view answers completely: {rows}");
        if rows[0]["version"] == 2 {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL * 10).await;
    }
    let seconds = start.elapsed().as_secs_f64();
    Figure::new(
        format!("queries while a changed view is built in {seconds:.1} s"),
        quantiles(&mut latencies),
    )
}

/// How many events per second are recorded and get into the view.
async fn highest_rate(node: &Node, extent: Extent) -> f64 {
    let seconds = format!("{}s", extent.slice_s);
    let arguments = [&costs::LOAD[..], &["--duration", &seconds]].concat();
    let mut rates = Vec::new();
    for _ in 0..extent.slices {
        let (start, before) = (Instant::now(), node.status().await.events);
        record(node, &arguments).await;
        let events = node.status().await.events;
        wait_until_read(node, 1, events).await;
        rates.push((events - before) as f64 / start.elapsed().as_secs_f64());
    }
    median(&rates)
}

/// The time from the response to a command until the view has its event, at half of the highest rate.
async fn lag(node: &Node, extent: Extent) -> Figure {
    let highest_rate = highest_rate(node, extent).await;
    // A sample doesn't wait for the previous one, so that a stall counts with its whole duration.
    let starts = (0..).map(|nth| (nth, SAMPLE_INTERVAL * nth));
    let starts = starts.take_while(|(_, start)| *start < half_load::duration(extent));
    let samples = starts.map(|(nth, start)| async move {
        tokio::time::sleep(start).await;
        sample_lag(node, &format!("probe-{nth}")).await
    });
    let (load, lags) = tokio::join!(HalfLoad::run(node, extent, highest_rate), join_all(samples));
    load.figure("from the response to a command until the view has its event", lags)
}

async fn sample_lag(node: &Node, id: &str) -> Duration {
    let reply = node.call(&format!("recorder/{id}"), "record", &json!({"serial": "x"})).await;
    assert!(reply.status.is_success(), "{}", reply.text());
    let acknowledged = Instant::now();
    let path = format!("/views/counts/of?entity={id}");
    while node.get_json(&path).await == json!([]) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    acknowledged.elapsed()
}

/// Waits until a number of views have read a number of events.
async fn wait_until_read(node: &Node, count: usize, events: u64) {
    loop {
        let views = node.admin_get_json("/views").await;
        let views = views["views"].as_array().expect("a list");
        let has_read =
            |view: &Value| view["state"] == "ready" && view["events"].as_u64() >= Some(events);
        if views.len() == count && views.iter().all(has_read) {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL * 10).await;
    }
}
