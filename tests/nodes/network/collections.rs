//! Nodes that reach no other node all update collections. `STEAD_ISOLATION_SECONDS` sets for how long.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::{Duration, Instant},
};

use http::Method;
use serde_json::{Value, json};
use stead_tests::{
    client::Client,
    cluster::Cluster,
    collections, environment,
    network::{LinkFault, Network},
};

use crate::single_node::fixture::FEW_PARTITIONS;

/// The keys of the counters. All nodes add to each of them.
const COUNTERS: usize = 5;
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(90);

/// What a caller has sent, as the path, the idempotency key and the update.
#[derive(Default)]
struct Updates {
    acknowledged: Vec<(String, String, Value)>,
    unanswered: Vec<(String, String, Value)>,
}

/// Adds to counters and sets by turns, until the end or until the node is gone.
async fn update_until(ingress: SocketAddr, caller: String, end: Instant) -> Updates {
    let (client, mut updates) = (Client::default(), Updates::default());
    for nth in (0..).take_while(|_| Instant::now() < end) {
        let id = format!("{caller}-{nth}");
        let (path, update) = match nth % 2 {
            0 => (format!("/collections/counts/{}", nth / 2 % COUNTERS), json!({"increment": 1})),
            _ => (format!("/collections/members/{}", nth / 200), json!({"add": id})),
        };
        let Ok(response) = client.post(ingress, &path, &[("idempotency-key", &id)], &update).await
        else {
            updates.unanswered.push((path, id, update));
            break;
        };
        assert!(response.status.is_success(), "{id}: {}", response.text());
        updates.acknowledged.push((path, id, update));
    }
    updates
}

/// The content of both collections after these updates.
fn expected(updates: &[(String, String, Value)]) -> [BTreeMap<String, Value>; 2] {
    let (mut counts, mut members) = (BTreeMap::new(), BTreeMap::new());
    for (path, id, _) in updates {
        match path.strip_prefix("/collections/").and_then(|rest| rest.split_once('/')) {
            Some(("counts", key)) => *counts.entry(key.to_owned()).or_insert(0) += 1,
            Some((_, key)) => {
                _ = members.entry(key.to_owned()).or_insert(BTreeSet::new()).insert(id)
            }
            None => unreachable!("{path}"),
        }
    }
    [
        counts.into_iter().map(|(key, count)| (key, json!(count))).collect(),
        members.into_iter().map(|(key, ids)| (key, json!(ids))).collect(),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_nodes_accept_updates_and_agree_after_healing() {
    let Some(network) = Network::new() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster =
        Cluster::start_in(Some(network), directory.path(), 3, &[FEW_PARTITIONS]).await;
    collections::deploy(cluster.node(0), "counts", "counter").await;
    collections::deploy(cluster.node(0), "members", "set").await;
    // A node stores that a deployment is committed only with its next write, checkpoint or stop.
    cluster.stop(2);
    cluster.restart(2).await;
    collections::update(cluster.node(1), "members/old", &json!({"add": 1})).await;
    for node in cluster.running() {
        collections::wait_for_value(node, "members/old", &json!([1])).await;
    }

    (0..3).for_each(|index| cluster.network().inject(index, &LinkFault::Isolated));
    let duration = Duration::from_secs(environment::number("STEAD_ISOLATION_SECONDS", 6));
    let end = Instant::now() + duration;
    let call = |cluster: &Cluster, index: usize, name: &str, end| {
        tokio::spawn(update_until(cluster.node(index).ingress, name.to_owned(), end))
    };
    let mut callers = vec![call(&cluster, 0, "a", end), call(&cluster, 1, "b", end)];
    let interrupted = call(&cluster, 2, "c", end + AGREEMENT_TIMEOUT);
    collections::update(cluster.node(0), "members/old", &json!({"delete": true})).await;
    let headers = [("stead-deadline-ms", "200")];
    let path = "/collections/members/old?consistency=majority";
    assert_eq!(cluster.node(1).request(Method::GET, path, &headers, "").await.status, 503);
    tokio::time::sleep(duration / 2).await;
    cluster.kill(2);
    let Updates { acknowledged: mut sent, unanswered } = interrupted.await.expect("no failure");
    // The killed node may have this update, and the caller repeats it on another node.
    for (path, id, update) in &unanswered {
        let node = cluster.node(0);
        let response =
            node.client.post(node.ingress, path, &[("idempotency-key", id)], update).await;
        assert!(response.expect("a response").status.is_success());
    }
    assert!(!sent.is_empty());
    sent.extend(unanswered);
    cluster.spawn(2);
    let restarted = cluster.node(2);
    let serves = async || {
        let response = restarted.client.get(restarted.ingress, "/collections/counts/0").await;
        response.is_ok_and(|response| response.status == 200)
    };
    restarted.wait_until("the node serves its copy, although it is alone", serves).await;
    callers.push(call(&cluster, 2, "d", end.max(Instant::now() + Duration::from_secs(1))));
    for caller in callers {
        let updates = caller.await.expect("no failure");
        assert!(!updates.acknowledged.is_empty() && updates.unanswered.is_empty());
        sent.extend(updates.acknowledged);
    }

    let expected = expected(&sent).map(Some);
    let content = async |index| {
        let node = cluster.node(index);
        [collections::content(node, "counts").await, collections::content(node, "members").await]
    };
    assert_ne!(content(0).await, expected, "the nodes are cut off");
    (0..3).for_each(|index| cluster.network().heal(index));
    let healed = Instant::now();
    for index in 0..3 {
        while content(index).await != expected {
            let node = cluster.node(index);
            assert!(healed.elapsed() < AGREEMENT_TIMEOUT, "node {index}: {}", node.log_tail());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    println!(
        "{} updates in {duration:?} without a network; all nodes agree {:.2?} after healing",
        sent.len(),
        healed.elapsed()
    );
}
