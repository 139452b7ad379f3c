//! Deploys the samples.

use serde_json::Value;
use stead_guest_builder::{Build, root, sample};

use crate::node::Node;

/// Builds a sample such as `cart`, and deploys it with its manifest.
///
/// # Panics
/// If that fails.
pub async fn deploy(node: &Node, name: &str, build: Build) {
    let manifest = std::fs::read_to_string(root().join("samples").join(name).join("entity.toml"));
    let manifest: Value = toml::from_str(&manifest.expect("a manifest")).expect("valid TOML");
    let deployed = node.deploy(&sample(name, build), &manifest).await;
    assert_eq!(deployed["manifest"]["type"], name);
}

/// Deploys a view that belongs to a sample.
///
/// # Panics
/// If that fails.
pub async fn deploy_view(node: &Node, sample: &str, view: &str) {
    let path = root().join("samples").join(sample).join(format!("{view}.sql"));
    let sql = std::fs::read_to_string(path).expect("the view's file");
    node.deploy_view(view, &sql).await;
}
