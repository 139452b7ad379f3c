//! The data of entities reaches neither other callers nor other users of the machine.

use serde_json::json;
use stead_guest_builder::guest;
use stead_tests::{cli::stead, cluster::Cluster, sample};

use crate::single_node::{
    fixture::{FEW_PARTITIONS, Fixture, problem},
    languages::projects::{shell, succeed},
};

#[tokio::test(flavor = "multi_thread")]
async fn failure_details_and_files_are_private() {
    let fixture = Fixture::new();
    let node = fixture
        .start(&[
            FEW_PARTITIONS,
            ("STEAD_INGRESS_FAILURE_DETAILS", "false"),
            ("STEAD_LOG_FILTER", "info"),
        ])
        .await;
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

/// The node kept serving the previous version, and forwarded anonymous requests to the leaders.
#[tokio::test(flavor = "multi_thread")]
async fn node_that_cannot_load_a_version_requires_its_tokens() {
    let fixture = Fixture::new();
    let mut components =
        ["recorder", "probe"].map(|name| std::fs::read(guest(name)).expect("a component"));
    components.sort_by_key(Vec::len);
    let [small, large] = components;
    let mut cluster =
        Cluster::start(fixture.path(), 1, &[FEW_PARTITIONS, ("STEAD_CLUSTER_REPLICAS", "1")]).await;
    let limited = cluster.add_stopped();
    cluster.set(limited, "STEAD_ADMIN_COMPONENT_SIZE_MAX", &format!("{}B", small.len()));
    cluster.restart(limited).await;
    cluster.node(0).deploy_bytes(small, &json!({"type": "a"})).await;
    let node = cluster.node(limited);
    let responds = async |status: u16| {
        node.get("/entities/a/1/state").await.status == status
            || node.get("/entities/a/1/totals").await.status == status
    };
    node.wait_until("the type is served", || responds(200)).await;
    let authentication = json!({"issuer": "a", "audience": "b", "jwks": "/keys"});
    cluster
        .node(0)
        .deploy_bytes(large, &json!({"type": "a", "authentication": authentication}))
        .await;
    node.wait_until("a token is required", || responds(401)).await;
    assert_eq!(node.admin_get_json("/types/a").await["version"], 1);
    let unprotected =
        stead(cluster.node(0), &["deploy", "--type", "a", &guest("probe").to_string_lossy()]).await;
    assert!(
        unprotected.exit == 10 && unprotected.stderr.contains("authentication was removed"),
        "{unprotected:?}"
    );
}
