//! Recovery after a crash.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use http::Method;
use stead_tests::node::Node;

use crate::{
    Extent,
    report::Figure,
    stead_bench::{record, start_node},
};

/// Measures recovery with default checkpoints, and without any checkpoint.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let no_checkpoints =
        [("STEAD_JOURNAL_CHECKPOINT_AGE", "1h"), ("STEAD_JOURNAL_CHECKPOINT_SIZE", "4GiB")];
    vec![
        one(&directory.join("usual"), "with default checkpoints", &[], extent).await,
        one(
            &directory.join("worst"),
            "with checkpoints only when the log is full",
            &no_checkpoints,
            extent,
        )
        .await,
    ]
}

async fn one(data: &Path, how: &str, settings: &[(&str, &str)], extent: Extent) -> Figure {
    let mut node = start_node(data, settings).await;
    let mut events = 0;
    while events < extent.many {
        let arguments = ["--clients", "256", "--entities", "10000", "--warmup", "0s"];
        record(&node, &[&arguments[..], &["--duration", "2s"][..]].concat()).await;
        events = node.status().await.events;
    }
    node.kill();
    let start = Instant::now();
    let node = Node::spawn(data, settings);
    let headers = [("content-type", "application/json")];
    loop {
        let path = "/entities/recorder/bench-1/record";
        let body = r#"{"serial": "after"}"#;
        let sent = node.client.send(Method::POST, node.ingress, path, &headers, body).await;
        if sent.is_ok_and(|response| response.status == 200) {
            break;
        }
        assert!(start.elapsed() < Duration::from_secs(300), "{}", node.log_tail());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let passed = start.elapsed();
    let status = node.status().await;
    Figure::new(
        format!("SIGKILL with {events} events in the journal, {how}"),
        format!("{:.2} s from start to the first acknowledged command", passed.as_secs_f64()),
    )
    .reference(format!(
        "{:.2} s of this is recovery, with {} log entries applied again",
        status.recovery_ms as f64 / 1e3,
        status.recovery_entries,
    ))
}
