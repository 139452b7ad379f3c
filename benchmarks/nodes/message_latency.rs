//! How long messages take from one recorder to another.

use std::time::Duration;

use serde_json::Value;
use stead_tests::node::Node;

/// The recorder to which the command `forward` sends a message.
pub fn receiver(sender: &str) -> String {
    sender.replace("recorder/", "recorder/copy-of-")
}

/// When each message was sent, in milliseconds since 1970, and how much later it was handled.
///
/// # Panics
/// If the receiver has other messages, or has them in another order.
pub async fn latencies(node: &Node, sender: &str) -> Vec<(u64, Duration)> {
    let (sent, received) = (node.events(sender).await, node.events(&receiver(sender)).await);
    assert_eq!(sent.len(), received.len(), "{sender}");
    let pairs = sent.iter().zip(&received).map(|(sent, received)| {
        assert_eq!(sent["body"], received["body"], "{sender}: another order");
        let time = |event: &Value| event["recorded-at"].as_u64().expect("a time");
        (time(sent), Duration::from_millis(time(received).saturating_sub(time(sent))))
    });
    pairs.collect()
}
