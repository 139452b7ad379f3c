//! The header `tracestate` follows a trace from node to node.

use http::Method;
use serde_json::json;
use stead_model::FormatLevel;
use stead_tests::cluster::Cluster;

use crate::single_node::{fixture::FEW_PARTITIONS, test_service::TestService};

#[tokio::test(flavor = "multi_thread")]
async fn webhook_gets_the_state_whichever_node_was_called() {
    let (service, directory) =
        (TestService::start().await, tempfile::tempdir().expect("a directory"));
    let settings = [FEW_PARTITIONS, ("STEAD_EGRESS_ALLOW_LOOPBACK", "true")];
    let cluster = Cluster::start(directory.path(), 3, &settings).await;
    let webhook = json!({"url": format!("http://{}/ok", service.address), "events": ["published"]});
    let manifest = json!({"type": "news", "webhooks": {"hook": webhook}});
    cluster.node(0).deploy_bytes(stead_model::topic::COMPONENT, &manifest).await;
    for nth in 0..3 {
        cluster
            .wait_until(nth, "the level rises", |status| {
                status.format_level >= FormatLevel::READERS.0
            })
            .await;
        let (parent, state) =
            (format!("00-{:032x}-00f067aa0ba902b7-00", nth + 1), format!("vendor={nth}"));
        let (node, headers) =
            (cluster.node(nth), [("traceparent", &*parent), ("tracestate", &*state)]);
        let published = node.request(Method::POST, "/topics/news/a", &headers, "{}").await;
        assert!(published.status.is_success(), "{}", published.text());
        node.wait_until("the service has the event", async || service.requests("/ok").len() > nth)
            .await;
        assert_eq!(service.requests("/ok")[nth].header("tracestate"), state);
    }
}
