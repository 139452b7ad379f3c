//! Every HTTP route of a release answers with the same status, and with at least the same fields and metrics.

use serde_json::Value;
use stead_tests::node::{Node, free_port};

use super::{
    answers::replay,
    release::{DataSet, Release},
};
use crate::single_node::fixture::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn released_routes_answer_alike() {
    for release in Release::all() {
        let steps = std::fs::read_to_string(release.0.join("routes.jsonl")).expect("the routes");
        let steps: Vec<Value> =
            steps.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
        let fixture = Fixture::new();
        let data = DataSet::extract(&release, "node-stopped", &fixture).await;
        let monitoring = free_port();
        let (mut settings, listen) = (data.settings(), monitoring.to_string());
        settings.push(("STEAD_MONITORING_LISTEN", &listen));
        let mut node = Node::start(&data.directory.join("node-0"), &settings).await;
        replay(&node, Some(monitoring), &steps).await;
        assert!(node.stop().success());
    }
}
