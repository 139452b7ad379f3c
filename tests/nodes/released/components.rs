//! Components that were built with the SDKs of a release keep working.

use std::{path::Path, process::Command};

use serde_json::json;
use stead_tests::{
    cli,
    node::{Node, binary, compile_cache},
};

use super::release::Release;
use crate::single_node::fixture::{FEW_PARTITIONS, Fixture, assert_detail, ok_json};

/// Runs the release's cases of the conformance kit against a component.
async fn check_cases(components: &Path, entity: &str, language: &str) {
    let mut command = Command::new(binary());
    command.args(["test", "--json"]).arg(components.join(format!("{entity}-{language}.wasm")));
    command.arg("--cases").arg(components.join(format!("{entity}.json")));
    command.env("STEAD_NODE_COMPILE_CACHE", compile_cache());
    let report = cli::run(command).await.json();
    let cases = report["cases"].as_array().expect("a list");
    assert!(!cases.is_empty() && cases.iter().all(|case| case["failure"].is_null()), "{report}");
}

/// Deploys a language's probe as the next version of one type. It continues the journal of the `earlier` versions.
async fn check_deployed(node: &Node, components: &Path, language: &str, earlier: usize) {
    node.deploy(&components.join(format!("probe-{language}.wasm")), &json!({"type": "probe"}))
        .await;
    let added = node.call("probe/1", "add", &json!({"amount": 2, "times": 3})).await;
    assert_eq!(ok_json(&added), 6 * (earlier + 1), "{language}");
    let rejected = node.call("probe/1", "add", &json!({"amount": -1})).await;
    assert_eq!((rejected.status.as_u16(), &rejected.json()["code"]), (409, &json!("negative")));
    assert_eq!(node.get_json("/entities/probe/1/state").await["total"], 6 * (earlier + 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn released_components_pass_their_cases_and_serve_calls() {
    for release in Release::all() {
        let fixture = Fixture::new();
        let components = release.extract("components", &fixture);
        let node = fixture.start(&[FEW_PARTITIONS]).await;
        for (earlier, language) in ["rust", "c", "cpp", "go", "ts"].into_iter().enumerate() {
            check_deployed(&node, &components, language, earlier).await;
            check_cases(&components, "probe", language).await;
        }
        for language in ["rust", "c", "cpp"] {
            check_cases(&components, "saga", language).await;
        }
    }
}

/// The component has the imports and exports of a Python component, and each function traps. The host calls `describe`
/// only after it has linked all imports and checked the types of all exports.
#[tokio::test(flavor = "multi_thread")]
async fn world_of_released_python_components_is_linked() {
    for release in Release::all() {
        let fixture = Fixture::new();
        let components = release.extract("components", &fixture);
        let node = fixture.start(&[FEW_PARTITIONS]).await;
        let world = std::fs::read(components.join("world-python.wasm")).expect("a component");
        let problem = node.upload(world).await.json();
        assert_detail(&problem, "could not describe itself");
        assert_detail(&problem, "unreachable");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tests/upgrade.sh builds the components"]
async fn python_components_of_a_release_serve_calls() {
    let components = std::env::var("STEAD_OLD_COMPONENTS").expect("tests/upgrade.sh sets it");
    let (components, fixture) = (Path::new(&components), Fixture::new());
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    check_deployed(&node, components, "python", 0).await;
    for entity in ["probe", "saga"] {
        check_cases(components, entity, "python").await;
    }
}
