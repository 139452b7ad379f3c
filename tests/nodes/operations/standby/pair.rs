//! Two clusters that know each other, and what the tests wait for.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use stead_api::{ClusterRole, StandbyStatus};
use stead_auth::{OperatorToken, Role};
use stead_tests::{cluster::Cluster, node::Node};

use super::proxy::Proxies;
use crate::single_node::fixture::FEW_PARTITIONS;

/// The clusters of a pair. `eu` begins as the primary.
pub struct Pair {
    pub eu: Cluster,
    pub us: Cluster,
    pub(super) proxies: Proxies,
}

impl Pair {
    /// Configures clusters with these numbers of nodes, and starts none.
    pub async fn stopped(directory: &Path, eu_nodes: usize, us_nodes: usize) -> Self {
        let proxies = Proxies::new(directory);
        let (mut eu, mut us) =
            (cluster(directory, "eu", eu_nodes), cluster(directory, "us", us_nodes));
        introduce(&mut eu, &us, "us", &proxies).await;
        introduce(&mut us, &eu, "eu", &proxies).await;
        set_all(&mut us, "STEAD_STANDBY_FOLLOW", "true");
        Self { eu, us, proxies }
    }

    /// Starts both clusters, and waits until `us` follows.
    pub async fn start(directory: &Path, eu_nodes: usize, us_nodes: usize) -> Self {
        let mut pair = Self::stopped(directory, eu_nodes, us_nodes).await;
        start_all(&mut pair.eu).await;
        pair.eu.wait_stable().await;
        start_all(&mut pair.us).await;
        wait_caught_up(&pair.us).await;
        pair
    }
}

/// A cluster with a secret of its own. Its recorders send the cluster's name as their `Authorization`.
pub fn cluster(directory: &Path, name: &str, nodes: usize) -> Cluster {
    let secrets = directory.join(format!("secrets-{name}"));
    std::fs::create_dir_all(secrets.join("127.0.0.1")).expect("a directory");
    std::fs::write(secrets.join("127.0.0.1/token"), name).expect("written");
    let settings = [
        FEW_PARTITIONS,
        ("STEAD_CLUSTER_SECRET", &secret(name)),
        ("STEAD_EGRESS_ALLOW_LOCAL", "true"),
        ("STEAD_EGRESS_SECRETS", &secrets.display().to_string()),
        ("SSL_CERT_FILE", &directory.join("proxy.pem").display().to_string()),
    ];
    let mut cluster = Cluster::stopped(None, &directory.join(name), nodes, &settings);
    let url = ingress_url(&cluster);
    set_all(&mut cluster, "STEAD_STANDBY_INGRESS_URL", &url);
    cluster
}

/// Makes another cluster the peer of a cluster, from the next start of its nodes on.
pub(super) async fn introduce(
    cluster: &mut Cluster,
    peer: &Cluster,
    peer_name: &str,
    proxies: &Proxies,
) {
    let mut urls = Vec::new();
    for index in 0..peer.len() {
        urls.push(proxies.add(peer.endpoints(index).admin).await);
    }
    set_all(cluster, "STEAD_STANDBY_PEER", &urls.join(","));
    set_all(cluster, "STEAD_STANDBY_TOKEN", &token(peer_name, Role::Standby));
}

fn secret(cluster: &str) -> String {
    format!("the secret of the nodes in the cluster {cluster}")
}

/// A token that the cluster with this name accepts.
pub fn token(cluster: &str, role: Role) -> String {
    OperatorToken::new("peer", role, Duration::from_secs(86_400))
        .sign(&secret(cluster).parse().expect("a secret"))
}

/// Where the other cluster sends this cluster's callers.
pub fn ingress_url(cluster: &Cluster) -> String {
    format!("http://{}", cluster.endpoints(0).ingress)
}

pub fn set_all(cluster: &mut Cluster, name: &str, value: &str) {
    (0..cluster.len()).for_each(|index| cluster.set(index, name, value));
}

pub async fn start_all(cluster: &mut Cluster) {
    cluster.start_together(&Vec::from_iter(0..cluster.len())).await;
}

pub fn kill_all(cluster: &mut Cluster) {
    (0..cluster.len()).for_each(|index| cluster.kill(index));
}

/// `None` while the node starts.
pub async fn status(node: &Node) -> Option<StandbyStatus> {
    let response = node.client.get(node.admin, "/standby").await.ok()?;
    serde_json::from_slice(&response.body).ok()
}

/// Waits until the status of each running node meets a condition.
pub async fn wait_status(
    cluster: &Cluster,
    what: &str,
    condition: impl Fn(&StandbyStatus) -> bool,
) {
    for node in cluster.running() {
        node.wait_until(what, async || status(node).await.is_some_and(|status| condition(&status)))
            .await;
    }
}

pub async fn wait_role(cluster: &Cluster, role: ClusterRole) {
    wait_status(cluster, &format!("the role is {role:?}"), |status| status.role == role).await;
}

/// Waits until each running node claims to have all that the primary has acknowledged by now.
pub async fn wait_caught_up(standby: &Cluster) {
    let start = Instant::now();
    for node in standby.running() {
        node.wait_until("the standby has caught up", async || {
            let elapsed = start.elapsed();
            status(node)
                .await
                .and_then(|status| status.lag_ms)
                .is_some_and(|ms| Duration::from_millis(ms) < elapsed)
        })
        .await;
    }
}
