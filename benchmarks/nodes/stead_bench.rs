//! Runs `stead bench` against a node with the recorder.

use std::{
    path::Path,
    time::{SystemTime, UNIX_EPOCH},
};

use serde_json::{Value, json};
use stead_tests::{cli::stead, node::Node, recorder};

/// Deploys the recorder without snapshots.
pub async fn deploy_recorder(node: &Node) {
    recorder::deploy(node, json!({"snapshot": {"every-events": 0, "every-bytes": 0}})).await;
}

/// Starts a node with the recorder.
pub async fn start_node(data: &Path, settings: &[(&str, &str)]) -> Node {
    let node = Node::start(data, settings).await;
    deploy_recorder(&node).await;
    node
}

/// Sends the command `record` with these options of `stead bench`, and returns the result.
///
/// # Panics
/// If a request failed.
pub async fn record(node: &Node, arguments: &[&str]) -> Value {
    send(node, "record", arguments).await
}

/// Sends a command that takes a serial, with these options of `stead bench`, and returns the result.
///
/// # Panics
/// If a request failed.
pub async fn send(node: &Node, command: &str, arguments: &[&str]) -> Value {
    let command = ["bench", "recorder", "--command", command, "--json"];
    let body = ["--body", r#"{"serial": "{{number}}"}"#];
    let output = stead(node, &[&command[..], &body, arguments].concat()).await;
    assert_eq!(output.exit, 0, "{}\n{}", output.stderr, node.log_tail());
    let result = output.json();
    let bench = &result["bench"];
    let has_entries = |member: &str| bench[member].as_object().is_some_and(|map| !map.is_empty());
    assert!(
        !has_entries("by-status") && !has_entries("connection-errors"),
        "requests failed: {bench}"
    );
    result
}

/// The number at a JSON pointer.
///
/// # Panics
/// If there is none.
pub fn number(value: &Value, pointer: &str) -> f64 {
    let found = value.pointer(pointer).and_then(Value::as_f64);
    found.unwrap_or_else(|| panic!("no number at {pointer} in {value}"))
}

/// The time in milliseconds since 1970, as in events.
pub fn now_ms() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    since_epoch.as_millis() as u64
}
