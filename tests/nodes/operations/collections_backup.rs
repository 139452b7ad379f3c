//! Backups have the collections.

use serde_json::json;
use stead_tests::{cluster::Cluster, collections, node::Node};

use crate::single_node::{
    fixture::{FEW_PARTITIONS, Fixture},
    languages::projects::{shell, succeed},
};

const HISTORY: &str = r#"
count() { curl -fsS -H content-type:application/json -d '{"increment": 1}' "http://$STEAD_INGRESS/collections/counts/a"; }
generations() { [ "$(ls backup/collections | wc -l)" = "$1" ]; }
export STEAD_NODE_PARTITIONS=4
count
first=$(stead backup backup --json | jq -r .time)
count
stead backup backup; generations 1
stead restore backup --data 1 --at "$first"
stead restore backup --data 2

rm backup/collections/*/*-start
if stead restore backup --data 3 2>error; then false; fi
grep "collections/.* is missing" error
count
stead backup backup --keep 0s; generations 1
stead restore backup --data cluster --set cluster.enabled=true
"#;

#[tokio::test(flavor = "multi_thread")]
async fn each_point_has_the_collections_of_its_time() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    collections::deploy(&node, "counts", "counter").await;
    // More than one part.
    collections::deploy(&node, "texts", "register").await;
    let text = json!("x".repeat(60_000));
    for key in 0..10 {
        collections::update(&node, &format!("texts/{key}"), &json!({"set": text})).await;
    }
    succeed(
        shell(fixture.path(), &format!("set -x{HISTORY}"))
            .env("STEAD_ADMIN", node.admin.to_string())
            .env("STEAD_INGRESS", node.ingress.to_string()),
    );
    let texts = collections::content(&node, "texts").await;
    for count in 1..=2 {
        let restored =
            Node::start(&fixture.path().join(count.to_string()), &[FEW_PARTITIONS]).await;
        assert_eq!(restored.get_json("/collections/counts/a").await, count);
        assert!(collections::content(&restored, "texts").await == texts);
    }

    let settings = [FEW_PARTITIONS, ("STEAD_CLUSTER_BOOTSTRAP", "join")];
    let mut cluster = Cluster::stopped(None, &fixture.path().join("new"), 2, &settings);
    std::fs::rename(fixture.path().join("cluster"), cluster.data(0)).expect("moved");
    cluster.start_together(&[0, 1]).await;
    collections::wait_for_value(cluster.node(1), "counts/a", &json!(3)).await;
    collections::update(cluster.node(1), "counts/a", &json!({"increment": 1})).await;
    collections::wait_for_value(cluster.node(0), "counts/a", &json!(4)).await;
}
