//! Readers of all partitions' feeds. Each page comes from another node, and faults happen meanwhile. Every
//! event must arrive once and in order.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use serde_json::Value;
use stead_model::Random;
use stead_tests::{client::Client, exactly_once::EntityEvents, node_api::FEED_START};
use tokio::task::JoinHandle;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long replicas may take to have all events, after the faults.
const CATCH_UP_TIME: Duration = Duration::from_secs(30);

/// Reads the feeds of all partitions.
pub struct FeedReaders {
    readers: Vec<JoinHandle<Read>>,
    is_stopping: Arc<AtomicBool>,
}

/// What one reader has read.
#[derive(Default)]
struct Read {
    events: EntityEvents,
    violations: Vec<String>,
}

impl FeedReaders {
    pub fn start(nodes: &[SocketAddr], partitions: u16, random: &mut Random) -> Self {
        let is_stopping = Arc::<AtomicBool>::default();
        let start = |partition| {
            let reader = Reader {
                partition,
                nodes: nodes.to_vec(),
                random: random.fork(),
                client: Client::new(REQUEST_TIMEOUT),
                position: FEED_START.into(),
                read: Read::default(),
            };
            tokio::spawn(reader.run(Arc::clone(&is_stopping)))
        };
        Self { readers: (0..partitions).map(start).collect(), is_stopping }
    }

    /// Reads until every replica has been read to its end. Compares the events with those that callers
    /// were shown, and returns the violations.
    pub async fn finish(self, shown: &EntityEvents) -> Vec<String> {
        self.is_stopping.store(true, Ordering::Relaxed);
        let (mut events, mut violations) = (EntityEvents::new(), Vec::new());
        for reader in self.readers {
            let read = reader.await.expect("no panic");
            events.extend(read.events);
            violations.extend(read.violations);
        }
        for (entity, shown) in shown {
            let read = events.get(entity).map_or(&[][..], Vec::as_slice);
            if read != shown.as_slice() {
                violations.push(format!(
                    "the feed had {} events of {entity}, and callers were shown {}",
                    read.len(),
                    shown.len()
                ));
            }
        }
        violations
    }
}

struct Reader {
    partition: u16,
    nodes: Vec<SocketAddr>,
    random: Random,
    client: Client,
    position: String,
    read: Read,
}

impl Reader {
    async fn run(mut self, is_stopping: Arc<AtomicBool>) -> Read {
        while !is_stopping.load(Ordering::Relaxed) {
            let node = self.random.choose(&self.nodes).copied().expect("there are nodes");
            if self.read_page(node).await != Some(false) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        let deadline = Instant::now() + CATCH_UP_TIME;
        for node in self.nodes.clone() {
            while self.read_page(node).await != Some(true) {
                assert!(Instant::now() < deadline, "partition {} can't be read", self.partition);
            }
        }
        self.read
    }

    /// Reads a page. Returns whether the node has no further events; `None` if it didn't respond.
    async fn read_page(&mut self, node: SocketAddr) -> Option<bool> {
        let (partition, after) = (self.partition, &self.position);
        let path = format!("/partitions/{partition}/events?limit=1000&after={after}");
        let response = self.client.get(node, &path).await.ok()?;
        if response.status == 410 {
            let text = response.text();
            self.read.violations.push(format!("partition {partition}, node {node}: {text}"));
            return Some(true);
        }
        if !response.status.is_success() {
            return None;
        }
        let page = response.json();
        for event in page["events"].as_array().expect("a list") {
            self.add(event);
        }
        self.position = page["position"].as_str().expect("a text").to_owned();
        page["is-last"].as_bool()
    }

    fn add(&mut self, event: &Value) {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (entity, sequence) = (text(&event["entity"]), event["sequence"].as_u64().unwrap_or(0));
        let events: &mut BTreeMap<_, _> = &mut self.read.events;
        let events = events.entry(entity.clone()).or_default();
        let expected = events.last().map_or(0, |(last, _)| *last) + 1;
        if sequence != expected {
            let violation = format!("the feed has event {sequence} of {entity}, not {expected}");
            self.read.violations.push(violation);
        }
        events.push((sequence, text(&event["body"]["serial"])));
    }
}
