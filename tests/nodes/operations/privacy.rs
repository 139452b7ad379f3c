//! The data of entities reaches neither other callers nor other users of the machine.

use serde_json::json;
use stead_guest_builder::guest;
use stead_tests::sample;

use crate::single_node::{
    fixture::{FEW_PARTITIONS, Fixture, problem},
    languages::projects::{shell, succeed},
};

#[tokio::test(flavor = "multi_thread")]
async fn failure_details_and_files_are_private() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS, ("STEAD_INGRESS_FAILURE_DETAILS", "false")]).await;
    node.deploy(&guest("probe"), &json!({"type": "probe"})).await;
    sample::deploy_view(&node, "account", "balances").await;
    let response = node.call("probe/1", "misbehave", &json!("crash")).await;
    let failure = problem(&response, 500, "entity-failed");
    assert!(!response.text().contains("on purpose"), "{failure}");
    let log = node.log_text();
    let lines: Vec<_> = log.lines().filter(|line| line.contains("on purpose")).collect();
    assert!(
        lines.len() == 1 && log.contains(failure["incident"].as_str().expect("an id")),
        "{log}"
    );
    drop(node);
    assert_eq!(succeed(&mut shell(fixture.path(), "find data -perm /077")), "");
}
