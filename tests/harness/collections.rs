//! Collections on real nodes: their deployment, their status, and their content.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use stead_api::CollectionsStatus;
use stead_model::collection::COMPONENT;

use crate::node::Node;

/// The most pages that [`content`] reads.
const PAGES_MAX: usize = 1_000;

/// Deploys a collection with the default settings of a kind.
pub async fn deploy(node: &Node, name: &str, kind: &str) {
    node.deploy_bytes(COMPONENT, &json!({"type": name, "collection": {"kind": kind}})).await;
}

/// The status of a node's copy.
///
/// # Panics
/// If the node refuses the request.
pub async fn status(node: &Node) -> CollectionsStatus {
    serde_json::from_value(node.admin_get_json("/collections").await).expect("a status")
}

/// Updates a key, which is given as `COLLECTION/KEY`.
///
/// # Panics
/// If the update isn't acknowledged.
pub async fn update(node: &Node, key: &str, update: &Value) {
    let response = node.post(&format!("/collections/{key}"), update).await;
    assert!(response.status.is_success(), "{key}: {}", response.text());
}

/// All keys of a collection in a node's copy. They must need no escaping. `None` if the node can't serve them.
///
/// # Panics
/// If a page is malformed, or there are too many.
pub async fn content(node: &Node, name: &str) -> Option<BTreeMap<String, Value>> {
    let (mut content, mut path) = (BTreeMap::new(), format!("/collections/{name}?limit=1000"));
    for _ in 0..PAGES_MAX {
        let page = Some(node.get(&path).await).filter(|page| page.status == 200)?.json();
        for entry in page["keys"].as_array().expect("a list") {
            content.insert(entry["key"].as_str().expect("a key").into(), entry["value"].clone());
        }
        let Some(next) = page["next"].as_str() else { return Some(content) };
        path = format!("/collections/{name}?limit=1000&after={next}");
    }
    panic!("{name} has more than {PAGES_MAX} pages");
}

/// Waits until a key, given as `COLLECTION/KEY`, has a value in a node's copy.
pub async fn wait_for_value(node: &Node, key: &str, value: &Value) {
    let has_value = async || {
        let response = node.get(&format!("/collections/{key}")).await;
        response.status == 200 && response.json() == *value
    };
    node.wait_until(&format!("{key} is {value}"), has_value).await;
}
