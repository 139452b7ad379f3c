//! `stead deploy` and `stead new`.

use std::path::{Path, PathBuf};

use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::{
    admin::deployed,
    fake_node::{CliOutput, FakeNode, FakeResponse, stead},
};

const COMPONENT: &[u8] = b"\0asm\x0d\0\x01\0 and more";

fn hash() -> String {
    Sha256::digest(COMPONENT).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A directory with a component and, optionally, a manifest.
fn project(manifest: Option<&str>) -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("cart.wasm");
    std::fs::write(&path, COMPONENT).expect("written");
    if let Some(manifest) = manifest {
        std::fs::write(directory.path().join("entity.toml"), manifest).expect("written");
    }
    (directory, path)
}

fn text(path: &Path) -> &str {
    path.to_str().expect("text")
}

fn info() -> FakeResponse {
    let description = deployed(&hash()).get("description").cloned();
    FakeResponse::json(
        201,
        &json!({"component": hash(), "bytes": COMPONENT.len(), "description": description}),
    )
}

#[test]
fn deploy_uploads_component_and_manifest() {
    let (_directory, path) = project(Some("type = \"cart\"\nisolation = \"entity\"\n"));
    let node = FakeNode::new([
        FakeResponse::problem(404, "unknown-type", &[]),
        info(),
        FakeResponse::problem(404, "unknown-type", &[]),
        FakeResponse::json(200, &deployed(&hash())),
    ]);
    let output = node.run(&["deploy", text(&path)]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    assert_eq!(
        node.request_lines(),
        ["GET /types/cart", "POST /components", "GET /types/cart/versions", "PUT /types/cart"]
    );
    let requests = node.requests();
    assert_eq!(requests[1].body, COMPONENT);
    assert_eq!(requests[3].json()["component"], json!(hash()));
    assert_eq!(requests[3].json()["manifest"]["isolation"], json!("entity"));
    assert!(output.stdout.contains("deployed cart version 3"), "{}", output.stdout);
    assert!(output.stdout.contains("commands: add-item"), "{}", output.stdout);
    let curl = "/entities/cart/1/add-item";
    assert!(
        output
            .stdout
            .contains("try: curl -H 'content-type: application/json' -d '{\"sku\":\"text\"}'"),
        "{}",
        output.stdout
    );
    assert!(output.stdout.contains(curl), "{}", output.stdout);
}

#[test]
fn deploy_skips_an_unchanged_component() {
    let (_directory, path) = project(Some("type = \"cart\"\n"));
    let node = FakeNode::new([
        FakeResponse::json(200, &deployed(&hash())),
        FakeResponse::json(200, &deployed(&hash())),
    ]);
    let output = node.run(&["deploy", text(&path)]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    assert!(output.stdout.contains("is unchanged"), "{}", output.stdout);
    assert_eq!(node.run(&["deploy", text(&path), "--json"]).json()["unchanged"], json!(true));
    assert_eq!(node.request_lines(), ["GET /types/cart", "GET /types/cart"]);
}

#[test]
fn type_flag_replaces_the_manifest() {
    let (_directory, path) = project(None);
    let node = FakeNode::new([]);
    let output = node.run(&["deploy", text(&path)]);
    assert_eq!((output.exit_code, node.requests().len()), (2, 0));
    assert!(output.stderr.contains("--type"), "{}", output.stderr);
    let node = FakeNode::new([
        FakeResponse::json(200, &deployed(&"00".repeat(32))),
        info(),
        FakeResponse::json(200, &deployed(&hash())),
    ]);
    let output = node.run(&["deploy", text(&path), "--type", "cart"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    assert_eq!(node.requests()[2].json()["manifest"]["type"], json!("cart"));
}

#[test]
fn deploy_prints_why_the_node_refused() {
    let (_directory, path) = project(Some("type = \"cart\"\n"));
    let refused = FakeResponse::problem(
        422,
        "component-refused",
        &[("detail", json!("It exports no entity."))],
    );
    let node = FakeNode::new([FakeResponse::problem(404, "unknown-type", &[]), refused]);
    let output = node.run(&["deploy", text(&path)]);
    assert_eq!(output.exit_code, 1);
    assert!(output.stderr.contains("It exports no entity."), "{}", output.stderr);
}

#[test]
fn deploy_refuses_files_that_are_not_components() {
    let node = FakeNode::new([]);
    for (contents, part) in
        [(&b"\0asm\x01\0\0\0"[..], "core WebAssembly module"), (b"hello", "not WebAssembly")]
    {
        let (_directory, path) = project(Some("type = \"cart\"\n"));
        std::fs::write(&path, contents).expect("written");
        let output = node.run(&["deploy", text(&path)]);
        assert_eq!((output.exit_code, node.requests().len()), (1, 0));
        assert!(output.stderr.contains(part), "{}", output.stderr);
    }
    assert_eq!(node.run(&["deploy", "/nonexistent/x.wasm"]).exit_code, 5);
}

#[test]
fn manifest_error_names_the_line() {
    let (directory, path) = project(Some("type = \"cart\"\nisolated = true\n"));
    let node = FakeNode::new([]);
    let output = node.run(&["deploy", text(&path)]);
    assert_eq!((output.exit_code, node.requests().len()), (2, 0));
    let place = format!("{}:2: ", directory.path().join("entity.toml").display());
    assert!(output.stderr.contains(&place), "{}", output.stderr);
}

#[test]
fn new_refuses_an_existing_project() {
    let directory = tempfile::tempdir().expect("a directory");
    let run = || {
        let output =
            stead(&["new", "shopping-cart", "--json"]).current_dir(directory.path()).output();
        CliOutput::of(output.expect("started"))
    };
    let made = run().json();
    assert_eq!((&made["name"], &made["path"]), (&json!("shopping-cart"), &json!("shopping-cart")));
    assert!(directory.path().join("shopping-cart/vendor/stead-sdk/Cargo.toml").is_file());
    let again = run();
    assert_eq!(again.exit_code, 1);
    assert!(
        again.error_json()["error"]["message"].as_str().is_some_and(|m| m.contains("not empty"))
    );
}
