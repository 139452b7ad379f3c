//! Several `stead node` processes that form a cluster.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use stead_api::ClusterStatus;

use crate::{
    cluster_status::is_stable,
    network::Network,
    node::{Endpoints, Node, free_port},
};

/// The time within which a cluster must form, recover from a fault, or complete a change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The port for other nodes, if each node has a host of its own.
const PEER_PORT: u16 = 8082;

/// The nodes of a cluster. Each has an index, an address and a data directory, and keeps
/// them while it is stopped.
pub struct Cluster {
    directory: PathBuf,
    peers: Vec<SocketAddr>,
    endpoints: Vec<Endpoints>,
    /// How often each node's data was deleted.
    deletions: Vec<u32>,
    nodes: Vec<Option<Node>>,
    settings: Vec<(String, String)>,
    /// Settings of single nodes, by index.
    node_settings: Vec<(usize, String, String)>,
    /// The network with a host for each node; `None` if all run on loopback.
    network: Option<Network>,
}

impl Cluster {
    /// Starts nodes on loopback and waits until their cluster is stable.
    ///
    /// # Panics
    /// If the cluster doesn't form.
    pub async fn start(directory: &Path, nodes: usize, settings: &[(&str, &str)]) -> Self {
        Self::start_in(None, directory, nodes, settings).await
    }

    /// As [`Self::start`], with each node on a host of its own if there is a network.
    ///
    /// # Panics
    /// As [`Self::start`].
    pub async fn start_in(
        network: Option<Network>,
        directory: &Path,
        nodes: usize,
        settings: &[(&str, &str)],
    ) -> Self {
        let mut cluster = Self::stopped(network, directory, nodes, settings);
        let all: Vec<usize> = (0..nodes).collect();
        cluster.start_together(&all).await;
        cluster.wait_stable().await;
        cluster
    }

    /// A cluster whose nodes have not been started yet.
    #[must_use]
    pub fn stopped(
        network: Option<Network>,
        directory: &Path,
        nodes: usize,
        settings: &[(&str, &str)],
    ) -> Self {
        std::fs::create_dir_all(directory).expect("the directory can be created");
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let mut cluster = Self {
            directory: directory.to_owned(),
            peers: Vec::new(),
            endpoints: Vec::new(),
            deletions: Vec::new(),
            nodes: Vec::new(),
            settings: settings.iter().map(owned).collect(),
            node_settings: Vec::new(),
            network,
        };
        cluster.settings.push(("STEAD_CLUSTER_EXPECTED_NODES".into(), nodes.to_string()));
        for _ in 0..nodes {
            cluster.add_stopped();
        }
        cluster
    }

    /// Changes a setting of one node, from its next start on.
    pub fn set(&mut self, index: usize, name: &str, value: &str) {
        self.node_settings.push((index, name.to_owned(), value.to_owned()));
    }

    /// Adds a node without starting it, and returns its index.
    ///
    /// # Panics
    /// If its host can't be created.
    pub fn add_stopped(&mut self) -> usize {
        let peer = match &mut self.network {
            None => free_port(),
            Some(network) => {
                let host = network.add_host();
                assert_eq!(host, self.nodes.len(), "each node has the host with its index");
                network.socket(host, PEER_PORT)
            }
        };
        self.peers.push(peer);
        self.endpoints.push(match &self.network {
            Some(network) => Endpoints::on_host(network, self.nodes.len()),
            None => Endpoints::on_loopback(),
        });
        self.deletions.push(0);
        self.nodes.push(None);
        self.nodes.len() - 1
    }

    /// Adds a node and waits until it is ready. Returns its index.
    pub async fn add(&mut self) -> usize {
        let index = self.add_stopped();
        self.restart(index).await;
        index
    }

    /// The number of nodes, running or not.
    #[must_use]
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Whether there are no nodes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// The network of the nodes.
    ///
    /// # Panics
    /// If they run on loopback.
    #[must_use]
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("the cluster was started in a network")
    }

    /// The network, to add hosts without a node. After that no node can be added.
    ///
    /// # Panics
    /// As [`Self::network`].
    pub fn network_mut(&mut self) -> &mut Network {
        self.network.as_mut().expect("the cluster was started in a network")
    }

    /// The data directory of a node.
    #[must_use]
    pub fn data(&self, index: usize) -> PathBuf {
        self.directory.join(format!("node-{index}-{}", self.deletions[index]))
    }

    /// The address of a node for other nodes.
    #[must_use]
    pub fn peer(&self, index: usize) -> SocketAddr {
        self.peers[index]
    }

    /// The addresses of a node for callers and operators, also while the node is stopped.
    #[must_use]
    pub fn endpoints(&self, index: usize) -> &Endpoints {
        &self.endpoints[index]
    }

    /// A running node.
    ///
    /// # Panics
    /// If the node doesn't run.
    #[must_use]
    pub fn node(&self, index: usize) -> &Node {
        self.nodes[index].as_ref().expect("the node runs")
    }

    /// The running nodes.
    pub fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().flatten()
    }

    /// The ingress addresses of the running nodes.
    #[must_use]
    pub fn ingresses(&self) -> Vec<SocketAddr> {
        self.running().map(|node| node.ingress).collect()
    }

    /// The ingress addresses of the running nodes without one of them.
    #[must_use]
    pub fn ingresses_without(&self, index: usize) -> Vec<SocketAddr> {
        let others = self.nodes.iter().enumerate().filter(|(other, _)| *other != index);
        others.filter_map(|(_, node)| Some(node.as_ref()?.ingress)).collect()
    }

    fn spawn_on(&self, index: usize, data: &Path) -> Node {
        let seeds: Vec<String> = self.peers.iter().map(SocketAddr::to_string).collect();
        let (listen, seeds) = (self.peers[index].to_string(), seeds.join(","));
        let mut settings = vec![
            ("STEAD_CLUSTER_ENABLED", "true"),
            ("STEAD_CLUSTER_LISTEN", listen.as_str()),
            ("STEAD_CLUSTER_SEEDS", seeds.as_str()),
        ];
        // Later entries win, so a test can set other seeds.
        settings.extend(self.settings.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let own = self.node_settings.iter().filter(|(node, ..)| *node == index);
        settings.extend(own.map(|(_, name, value)| (name.as_str(), value.as_str())));
        Node::spawn_at(&self.endpoints[index], data, &settings)
    }

    /// Starts a node without waiting for it.
    ///
    /// # Panics
    /// If the node runs.
    pub fn spawn(&mut self, index: usize) {
        assert!(self.nodes[index].is_none(), "node {index} runs already");
        self.nodes[index] = Some(self.spawn_on(index, &self.data(index)));
    }

    /// Starts a process with a data directory that isn't one of the cluster's. The process
    /// doesn't become one of the cluster's nodes here.
    #[must_use]
    pub fn spawn_foreign(&mut self, data: &Path) -> Node {
        self.peers.push(free_port());
        self.endpoints.push(Endpoints::on_loopback());
        let node = self.spawn_on(self.peers.len() - 1, data);
        self.endpoints.pop();
        self.peers.pop();
        node
    }

    /// Waits until a node is ready.
    ///
    /// # Panics
    /// As [`Node::wait_ready`], and if the node doesn't run.
    pub async fn wait_ready(&mut self, index: usize) {
        let node = self.nodes[index].take().expect("the node runs");
        self.nodes[index] = Some(node.wait_ready().await);
    }

    /// Starts a stopped node and waits until it is ready.
    ///
    /// # Panics
    /// If the node runs, or doesn't become ready.
    pub async fn restart(&mut self, index: usize) {
        self.start_together(&[index]).await;
    }

    /// Starts stopped nodes at the same time and waits until all are ready.
    ///
    /// # Panics
    /// As [`Self::restart`].
    pub async fn start_together(&mut self, indexes: &[usize]) {
        for index in indexes {
            self.spawn(*index);
        }
        for index in indexes {
            self.wait_ready(*index).await;
        }
    }

    /// Kills a node with SIGKILL.
    ///
    /// # Panics
    /// If the node doesn't run.
    pub fn kill(&mut self, index: usize) {
        self.nodes[index].take().expect("the node runs").kill();
    }

    /// Stops a node with SIGTERM and waits until it exits.
    ///
    /// # Panics
    /// If the exit status isn't 0.
    pub fn stop(&mut self, index: usize) {
        let mut node = self.nodes[index].take().expect("the node runs");
        assert!(node.stop().success(), "{}", node.log_tail());
    }

    /// Takes a running node out of the cluster's list, so that the test can wait for its exit.
    ///
    /// # Panics
    /// If the node doesn't run.
    pub fn take(&mut self, index: usize) -> Node {
        self.nodes[index].take().expect("the node runs")
    }

    /// Deletes the data of a stopped node. After a restart it is a new node.
    ///
    /// # Panics
    /// If the node runs.
    pub fn delete_data(&mut self, index: usize) {
        assert!(self.nodes[index].is_none(), "node {index} runs");
        let _ = std::fs::remove_dir_all(self.data(index));
        self.deletions[index] += 1;
    }

    /// The nodes whose process exited by itself.
    pub fn exited(&mut self) -> Vec<usize> {
        let exited = |(index, node): (usize, &mut Option<Node>)| {
            node.as_mut()?.exit_status().is_some().then_some(index)
        };
        self.nodes.iter_mut().enumerate().filter_map(exited).collect()
    }

    /// A node's report on the cluster.
    ///
    /// # Errors
    /// If the node doesn't respond.
    pub async fn try_status(&self, index: usize) -> Result<ClusterStatus, String> {
        self.node(index).cluster_status().await
    }

    /// A node's report on the cluster.
    ///
    /// # Panics
    /// If the node doesn't respond.
    pub async fn status(&self, index: usize) -> ClusterStatus {
        self.try_status(index).await.expect("a cluster status")
    }

    /// The id of a running node.
    ///
    /// # Panics
    /// As [`Self::status`].
    pub async fn id(&self, index: usize) -> String {
        crate::cluster_status::own_node(&self.status(index).await).node.clone()
    }

    /// The index of the node with an id, according to a report.
    #[must_use]
    pub fn index_of(&self, status: &ClusterStatus, id: &str) -> Option<usize> {
        let node = status.nodes.iter().find(|node| node.node == id)?;
        let address: SocketAddr = node.peer_address.as_ref()?.parse().ok()?;
        self.peers.iter().position(|peer| *peer == address)
    }

    /// Polls a node's report until a condition holds. Returns the last report.
    ///
    /// # Panics
    /// If the condition doesn't hold within two minutes. `what` names it in the message.
    pub async fn wait_until(
        &self,
        index: usize,
        what: &str,
        condition: impl Fn(&ClusterStatus) -> bool,
    ) -> ClusterStatus {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let status = self.try_status(index).await;
            match status {
                Ok(status) if condition(&status) => return status,
                status => self.check_deadline(deadline, what, &status),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until every running node reports a stable cluster; see [`is_stable`]. Returns
    /// how long that took.
    ///
    /// # Panics
    /// If no replica moves for two minutes. Late in a soak, moving all replicas takes longer than that.
    pub async fn wait_stable(&self) -> Duration {
        let start = Instant::now();
        let (mut deadline, mut seen) = (start + CHANGE_TIMEOUT, std::collections::BTreeSet::new());
        while let Some(status) = self.find_unstable().await {
            let nodes = status.iter().flat_map(|status| &status.nodes);
            if seen.insert(nodes.map(|node| node.voter_count).collect::<Vec<_>>()) {
                deadline = Instant::now() + CHANGE_TIMEOUT;
            }
            self.check_deadline(deadline, "the cluster is stable", &status);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        start.elapsed()
    }

    /// The first report that doesn't show a stable cluster.
    async fn find_unstable(&self) -> Option<Result<ClusterStatus, String>> {
        let running = self.running().count();
        for index in (0..self.len()).filter(|index| self.nodes[*index].is_some()) {
            let status = self.try_status(index).await;
            if !status.as_ref().is_ok_and(|status| is_stable(status, running)) {
                return Some(status);
            }
        }
        None
    }

    fn check_deadline(&self, deadline: Instant, what: &str, last: &Result<ClusterStatus, String>) {
        if Instant::now() >= deadline {
            let logs: Vec<String> = self.running().map(Node::log_tail).collect();
            panic!("not within {CHANGE_TIMEOUT:?}: {what}: {last:?}\n{}", logs.join("\n\n"));
        }
    }
}
