//! Meters record many events under a few keys. A subscription and a view count them by key, each on its own. A processor
//! publishes each to a topic. All three must have the numbers that are in the journal.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use stead_guest_builder::guest;
use stead_model::{Random, topic};
use stead_tests::{
    client::Client, cluster::Cluster, environment, node::Node, node_api::FEED_START,
};
use tokio::task::JoinHandle;

const KEYS: u64 = 50;
const METERS: u64 = 20;
const CALLERS: u64 = 4;
/// The events of one command, unless `STEAD_CHAOS_EVENTS` is set.
const EVENTS: u64 = 25;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long each count may take to include all events, after the callers have stopped.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

const VIEW: &str = "create table tallies (tally text primary key, count integer not null);
-- on: meter/recorded
insert into tallies values (:serial, 1) on conflict do update set count = count + 1;
-- query: all()
select tally, count from tallies;";

/// The number of events by key.
type Counts = BTreeMap<String, u64>;

/// Callers that record events until they are stopped.
pub struct Tallies {
    callers: Vec<JoinHandle<Counts>>,
    is_stopping: Arc<AtomicBool>,
}

impl Tallies {
    /// Deploys the types and the view, and starts the callers, which pause between their commands.
    pub async fn start(
        node: &Node,
        ingresses: &[SocketAddr],
        pause: Duration,
        random: &mut Random,
    ) -> Self {
        let guest = guest("recorder");
        node.deploy(&guest, &json!({"type": "meter"})).await;
        let events = json!({"type": "meter", "key": "serial", "events": {"recorded": "record"}});
        let manifest = json!({"type": "tally", "subscriptions": {"meters": events}});
        node.deploy(&guest, &manifest).await;
        node.deploy_bytes(topic::COMPONENT, &json!({"type": "serials"})).await;
        let events = json!({"type": "meter", "key": "serial", "events": {"recorded": "publish"}});
        node.deploy(&guest, &json!({"type": "relay", "subscriptions": {"meters": events}})).await;
        node.deploy_view("tallies", VIEW).await;
        let is_stopping = Arc::<AtomicBool>::default();
        let start = |number| {
            let (ingresses, random) = (ingresses.to_vec(), random.fork());
            tokio::spawn(record(number, ingresses, pause, random, Arc::clone(&is_stopping)))
        };
        Self { callers: (0..CALLERS).map(start).collect(), is_stopping }
    }

    /// Lets each caller end after its present command.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Waits until all events are counted. Returns the differences.
    pub async fn finish(self, cluster: &Cluster, partitions: u16) -> Vec<String> {
        self.stop();
        let mut acknowledged = Counts::new();
        for caller in self.callers {
            for (key, count) in caller.await.expect("no panic") {
                *acknowledged.entry(key).or_default() += count;
            }
        }
        let total: u64 = acknowledged.values().sum();
        println!("{total} events of meters were acknowledged");
        let mut differences = Vec::new();
        let counted = async || Some(journal_counts(cluster.node(0), partitions).await);
        differences.extend(compare("the journal", &acknowledged, counted).await);
        // Equal to the counts in the journal, unless there is a difference already.
        let expected = acknowledged;
        let counted = async || subscription_counts(cluster.node(0), expected.keys()).await;
        differences.extend(compare("the subscription", &expected, counted).await);
        let counted = async || Some(topic_counts(cluster.node(0), expected.keys()).await);
        differences.extend(compare("the processor's topic", &expected, counted).await);
        for (number, node) in cluster.running().enumerate() {
            let counted = async || view_counts(node).await;
            differences
                .extend(compare(&format!("the view on node {number}"), &expected, counted).await);
        }
        differences
    }
}

/// Records events until it is stopped. Each command is repeated until it is acknowledged.
async fn record(
    number: u64,
    ingresses: Vec<SocketAddr>,
    pause: Duration,
    mut random: Random,
    is_stopping: Arc<AtomicBool>,
) -> Counts {
    let (client, mut counts) = (Client::new(REQUEST_TIMEOUT), Counts::new());
    let events = environment::number("STEAD_CHAOS_EVENTS", EVENTS);
    for nth in 0_u64.. {
        if is_stopping.load(Ordering::Relaxed) {
            break;
        }
        let key = format!("k{}", random.below(KEYS));
        let path = format!("/entities/meter/{}/record-many", random.below(METERS));
        let request_id = format!("tallies-{number}-{nth}");
        let headers = [("idempotency-key", request_id.as_str())];
        let body = json!({"serial": key, "times": events});
        loop {
            let ingress = *random.choose(&ingresses).expect("a node");
            let response = client.post(ingress, &path, &headers, &body).await;
            if response.is_ok_and(|response| response.status == 200) {
                break;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        *counts.entry(key).or_default() += events;
        tokio::time::sleep(pause).await;
    }
    counts
}

/// Compares counts with the expected ones, until they are equal or the time is up.
async fn compare(
    what: &str,
    expected: &Counts,
    counted: impl AsyncFn() -> Option<Counts>,
) -> Option<String> {
    let (start, mut next_report) = (Instant::now(), PROGRESS_INTERVAL);
    loop {
        let (found, elapsed) = (counted().await, start.elapsed());
        let is_equal = found.as_ref() == Some(expected);
        if is_equal || elapsed >= next_report {
            let total: u64 = found.iter().flat_map(Counts::values).sum();
            println!("{what} has {total} events after {elapsed:.0?}");
            next_report = elapsed + PROGRESS_INTERVAL;
        }
        if is_equal {
            return None;
        }
        if elapsed >= CATCH_UP_TIMEOUT {
            return Some(format!("{what} has {found:?}, not {expected:?}"));
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Counts the events in the feeds of a node's replicas.
async fn journal_counts(node: &Node, partitions: u16) -> Counts {
    let mut counts = Counts::new();
    for partition in 0..partitions {
        let add = |event: &Value| {
            let key = event["body"]["serial"].as_str().expect("a serial");
            *counts.entry(key.to_owned()).or_default() += 1;
        };
        node.read_feed(partition, "meter", &mut FEED_START.to_owned(), add).await;
    }
    counts
}

async fn subscription_counts(node: &Node, keys: impl Iterator<Item = &String>) -> Option<Counts> {
    let mut counts = Counts::new();
    for key in keys {
        let totals = node.get(&format!("/entities/tally/{key}/totals")).await;
        let count = (totals.status == 200).then(|| totals.json()["count"].as_u64())??;
        counts.insert(key.clone(), count);
    }
    Some(counts)
}

async fn topic_counts(node: &Node, keys: impl Iterator<Item = &String>) -> Counts {
    let mut counts = Counts::new();
    for key in keys {
        let status = node.admin_get(&format!("/entities/serials/{key}")).await.json();
        counts.insert(key.clone(), status["last-sequence"].as_u64().unwrap_or_default());
    }
    counts
}

async fn view_counts(node: &Node) -> Option<Counts> {
    let response = node.get("/views/tallies/all").await;
    let rows = (response.status == 200).then(|| response.json())?;
    let row = |row: &Value| Some((row["tally"].as_str()?.to_owned(), row["count"].as_u64()?));
    rows.as_array()?.iter().map(row).collect()
}
