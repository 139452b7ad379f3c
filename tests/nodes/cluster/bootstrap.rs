//! Which nodes bootstrap a cluster, and which nodes join one.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::Value;
use stead_tests::{
    cluster_status::alive,
    node::{Node, free_port},
};

/// The time in which nodes would have formed a cluster if they had been allowed to.
const IDLE_PERIOD: Duration = Duration::from_secs(2);

/// The data directory and the peer address of a node.
struct Member {
    data: PathBuf,
    peer: SocketAddr,
}

impl Member {
    fn new(directory: &Path, name: &str) -> Self {
        Self { data: directory.join(name), peer: free_port() }
    }

    fn spawn(&self, seeds: &str, settings: &[(&str, &str)]) -> Node {
        let listen = self.peer.to_string();
        let common = [
            ("STEAD_NODE_PARTITIONS", "4"),
            ("STEAD_CLUSTER_ENABLED", "true"),
            ("STEAD_CLUSTER_LISTEN", listen.as_str()),
            ("STEAD_CLUSTER_SEEDS", seeds),
        ];
        Node::spawn(&self.data, &[&common[..], settings].concat())
    }
}

fn seeds(members: &[Member]) -> String {
    let peers: Vec<String> = members.iter().map(|member| member.peer.to_string()).collect();
    peers.join(",")
}

async fn cluster_id(node: &Node) -> String {
    let status = node.cluster_status().await.expect("a cluster status");
    status.cluster.expect("the node is in a cluster")
}

async fn count_alive(node: &Node) -> usize {
    alive(&node.cluster_status().await.expect("a cluster status")).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn joining_nodes_wait_for_a_bootstrapped_cluster() {
    let directory = tempfile::tempdir().expect("a directory");
    let founder = Member::new(directory.path(), "founder");
    let joiners = [Member::new(directory.path(), "a"), Member::new(directory.path(), "b")];
    // The names are resolved by the hosts file. One of them is unknown.
    let ports = [&founder, &joiners[0], &joiners[1]].map(|member| member.peer.port());
    let seeds: Vec<String> = ports.iter().map(|port| format!("localhost:{port}")).collect();
    let seeds = format!("{},unknown.invalid:1", seeds.join(","));
    let join = [("STEAD_CLUSTER_BOOTSTRAP", "join"), ("STEAD_CLUSTER_EXPECTED_NODES", "2")];
    let waiting: Vec<Node> = joiners.iter().map(|member| member.spawn(&seeds, &join)).collect();
    for node in &waiting {
        let logs_reason = async || {
            let log = node.log_text();
            log.contains("stead cluster create") && log.contains("unknown.invalid:1")
        };
        node.wait_until("the log has the reason for waiting", logs_reason).await;
        assert!(!node.is_ready().await, "{}", node.log_tail());
    }
    // The founder expects one node but finds three, and the others expect two.
    let node = founder.spawn(&seeds, &[("STEAD_CLUSTER_EXPECTED_NODES", "1")]);
    tokio::time::sleep(IDLE_PERIOD).await;
    assert!(!node.is_ready().await);
    drop(node);
    // Without seeds the founder bootstraps a cluster alone.
    let node = founder.spawn("", &[]).wait_ready().await;
    let cluster = cluster_id(&node).await;
    // A joining node that is ready must stay: the next one may need its vote.
    let mut joined = Vec::new();
    for node in waiting {
        let node = node.wait_ready().await;
        assert_eq!(cluster_id(&node).await, cluster);
        joined.push(node);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_of_another_cluster_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let members = ["one", "two"].map(|name| Member::new(directory.path(), name));
    let one = members[0].spawn("", &[]).wait_ready().await;
    let mut two = members[1].spawn("", &[]).wait_ready().await;
    let clusters = [cluster_id(&one).await, cluster_id(&two).await];
    assert_ne!(clusters[0], clusters[1]);
    assert!(two.stop().success());
    let two = members[1].spawn(&members[0].peer.to_string(), &[]).wait_ready().await;
    let logs_reason = async || two.log_text().contains("belongs to cluster");
    two.wait_until("the log has the reason", logs_reason).await;
    assert_eq!(cluster_id(&two).await, clusters[1], "the node stays in its own cluster");
    for node in [&one, &two] {
        assert_eq!(count_alive(node).await, 1);
    }
    // An empty node that finds both clusters joins one of them.
    let third = Member::new(directory.path(), "three");
    let third = third.spawn(&seeds(&members), &[("STEAD_CLUSTER_EXPECTED_NODES", "3")]);
    let third = third.wait_ready().await;
    assert!(clusters.contains(&cluster_id(&third).await));
    third.wait_until("two nodes are alive", async || count_alive(&third).await == 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn majority_bootstraps_only_after_the_grace_period() {
    let directory = tempfile::tempdir().expect("a directory");
    let members = ["a", "b", "c"].map(|name| Member::new(directory.path(), name));
    let seeds = seeds(&members);
    let three = ("STEAD_CLUSTER_EXPECTED_NODES", "3");
    let waiting: Vec<Node> =
        members[..2].iter().map(|member| member.spawn(&seeds, &[three])).collect();
    tokio::time::sleep(IDLE_PERIOD).await;
    for node in &waiting {
        assert!(!node.is_ready().await, "the third node may have the cluster's data");
    }
    drop(waiting);
    let short = [three, ("STEAD_CLUSTER_BOOTSTRAP_GRACE", "1s")];
    let nodes = members[..2].iter().map(|member| member.spawn(&seeds, &short).wait_ready());
    let nodes = futures::future::join_all(nodes).await;
    let cluster = cluster_id(&nodes[0]).await;
    assert_eq!(cluster_id(&nodes[1]).await, cluster);
    // The acceptor's state outlives the process, so no second cluster can be chosen.
    let state = std::fs::read(members[0].data.join("bootstrap.json")).expect("an acceptor state");
    let state: Value = serde_json::from_slice(&state).expect("JSON");
    assert_eq!(state["accepted"][1]["id"], cluster.as_str(), "{state}");
    let third = members[2].spawn(&seeds, &[three]).wait_ready().await;
    assert_eq!(cluster_id(&third).await, cluster);
}
