//! Checks a subscription: the type `copy` gets each recorded serial at `copy/SERIAL`, and records it again.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use stead_guest_builder::guest;

use crate::{exactly_once::EntityEvents, node::Node, node_api::FEED_START};

/// How long the last messages may take.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Deploys the type `copy`, which subscribes to recorders.
pub async fn deploy(node: &Node) {
    let subscription =
        json!({"type": "recorder", "key": "serial", "events": {"recorded": "record"}});
    let manifest = json!({"type": "copy", "subscriptions": {"serials": subscription}});
    node.deploy(&guest("recorder"), &manifest).await;
}

/// Waits until every event of the recorders is copied, and compares the copies with them. Returns the differences.
pub async fn check(node: &Node, partitions: u16, recorders: &EntityEvents) -> Vec<String> {
    let mut expected = BTreeMap::<String, u64>::new();
    for (_, serial) in recorders.values().flatten() {
        *expected.entry(format!("copy/{serial}")).or_default() += 1;
    }
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut positions = vec![FEED_START.to_owned(); usize::from(partitions)];
    let mut copies = BTreeMap::<String, u64>::new();
    loop {
        for (partition, position) in (0..).zip(&mut positions) {
            let add = |event: &Value| {
                let copy = event["entity"].as_str().expect("an address");
                *copies.entry(copy.to_owned()).or_default() += 1;
            };
            node.read_feed(partition, "copy", position, add).await;
        }
        let differences = expected.iter().filter_map(|(copy, count)| {
            let found = copies.get(copy).copied().unwrap_or_default();
            (found != *count).then(|| format!("{copy} has {found} events, not {count}"))
        });
        let differences: Vec<_> = differences.collect();
        if differences.is_empty() || Instant::now() >= deadline {
            return differences;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
