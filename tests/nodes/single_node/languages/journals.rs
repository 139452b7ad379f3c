//! The component of each language continues the journals and snapshots of all others.

use serde_json::{Value, json};
use stead_model::{EventNames, TypeVersion};
use stead_tests::{cli, node::Node};

use super::projects::{LANGUAGES, component, is_included};
use crate::single_node::fixture::{FEW_PARTITIONS, Fixture, ok_json};

/// Needs escapes in JSON.
const TEXT: &str = "é\u{0}\"😀";

/// The commands that each language sends to an entity, and the state after two languages have.
struct Scenario {
    entity_type: &'static str,
    commands: Vec<(&'static str, Value)>,
    query: &'static str,
    state: Value,
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_continue_each_other_after_crashes() {
    let commands = vec![
        ("add", json!({"amount": 1_u64 << 40})),
        ("stamp", json!({})),
        ("note", json!({"text": TEXT})),
    ];
    let state = json!({"total": 1_u64 << 41, "notes": ["0", TEXT, "0", TEXT]});
    let log = check(Scenario { entity_type: "probe", commands, query: "state", state }).await;
    for language in LANGUAGES {
        assert!(
            log.lines()
                .any(|line| line.contains("noting")
                    && line.contains(&format!("{language}-{language}-"))),
            "{language} logs"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn samples_continue_each_other_after_crashes() {
    let commands = vec![
        ("add-item", json!({"sku": TEXT, "quantity": 3, "unit_price": 5})),
        ("remove-item", json!({"sku": TEXT, "quantity": 1})),
    ];
    let state = json!({"lines": {TEXT: {"quantity": 4, "unit_price": 5}}, "total": 20, "checked_out": false});
    check(Scenario { entity_type: "cart", commands, query: "contents", state }).await;

    let commands = vec![
        ("deposit", json!({"amount": 100})),
        ("place-hold", json!({"amount": 10})),
        ("place-hold", json!({"amount": 30, "hold": TEXT})),
        ("capture-hold", json!({"amount": 20, "hold": TEXT})),
    ];
    let state = json!({"balance": 160, "held": 20, "available": 140});
    check(Scenario { entity_type: "account", commands, query: "balance", state }).await;
}

/// Each ordered pair of languages has two entities: one with a snapshot, and one without. Returns the nodes' logs.
async fn check(scenario: Scenario) -> String {
    let name = scenario.entity_type;
    let languages: Vec<_> =
        LANGUAGES.into_iter().filter(|language| is_included(name, language)).collect();
    let fixture = Fixture::new();
    let (mut node, mut log) = (fixture.start(&[FEW_PARTITIONS]).await, String::new());
    for first in &languages {
        deploy(&node, name, first).await;
        if name == "probe" {
            let deployed = node.admin_get_json("/types/probe").await;
            let description = serde_json::from_value(deployed["description"].clone());
            let names = EventNames::new(&description.expect("a description"), TypeVersion(1));
            assert_eq!(names.others("added").collect::<Vec<_>>(), ["increased"], "{first}");
        }
        for second in &languages {
            let [plain, with_snapshot] =
                ["events", "snapshot"].map(|kind| format!("{name}/{first}-{second}-{kind}"));
            send(&node, &plain, &scenario).await;
            send(&node, &with_snapshot, &scenario).await;
            assert_eq!(cli::stead(&node, &["snapshot", &with_snapshot, "--take"]).await.exit, 0);
        }
    }
    for second in &languages {
        deploy(&node, name, second).await;
        log += &node.log_text();
        node.kill();
        node = fixture.start(&[FEW_PARTITIONS]).await;
        for first in &languages {
            for (kind, replayed) in [("events", scenario.commands.len() as u64), ("snapshot", 0)] {
                let address = format!("{name}/{first}-{second}-{kind}");
                send(&node, &address, &scenario).await;
                assert_eq!(
                    node.get_json(&format!("/entities/{address}/{}", scenario.query)).await,
                    scenario.state,
                    "{address}"
                );
                let status = node.entity_status(&address).await;
                assert_eq!(
                    (status.last_replay_events, status.replay_mismatch),
                    (Some(replayed), None),
                    "{address}"
                );
            }
        }
        println!(
            "{name} in {second} continues {languages:?}; the node has {:.0} MiB",
            node.resident_bytes() / 1_048_576.0
        );
    }
    log
}

/// Without `--force`: the schemas of all languages must be compatible. Only the probes describe responses differently.
async fn deploy(node: &Node, name: &str, language: &str) {
    let path = component(name, language).display().to_string();
    // With its events, an entity would not need the snapshot of another version.
    let manifest = tempfile::NamedTempFile::new().expect("a file");
    let text = format!("type = \"{name}\"\n[retention]\nevents-behind-snapshot = 0");
    std::fs::write(&manifest, text).expect("the manifest is written");
    let manifest = manifest.path().to_str().expect("a text");
    let arguments = [
        "deploy",
        &path,
        "--manifest",
        manifest,
        if name == "probe" { "--force" } else { "--json" },
    ];
    let output = cli::stead(node, &arguments).await;
    assert_eq!(output.exit, 0, "{language}: {output:?}");
}

async fn send(node: &Node, address: &str, scenario: &Scenario) {
    for (command, body) in &scenario.commands {
        ok_json(&node.call(address, command, body).await);
    }
}
