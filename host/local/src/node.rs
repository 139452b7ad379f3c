//! A node of the local cluster.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use stead_client::Client;
use stead_model::Region;
use stead_terminal::short_id;

use crate::process::{Process, ProcessState};

/// Timeout of requests to a local node.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How much of the log is shown if a node doesn't start.
const LOG_TAIL_LINES: usize = 15;

/// A node of the local cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LocalNode {
    /// The number by which users name the node: `1`, `2`, `3`.
    pub name: String,
    /// The node id. Unknown until the node has started once.
    pub id: Option<String>,
    /// The region, if the cluster has regions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<Region>,
    /// The address of the ingress.
    pub ingress: SocketAddr,
    /// The address of the admin API.
    pub admin: SocketAddr,
    /// The address for other nodes.
    pub peers: SocketAddr,
    /// The process that ran the node last.
    pub process: Option<Process>,
}

impl LocalNode {
    /// The addresses of the ingress, of the admin API, and for other nodes.
    pub fn addresses(&self) -> [SocketAddr; 3] {
        [self.ingress, self.admin, self.peers]
    }

    /// The node's data directory. `cluster_directory` is that of the local cluster.
    pub fn data_directory(&self, cluster_directory: &Path) -> PathBuf {
        cluster_directory.join(format!("node-{}", self.name))
    }

    /// The node's log file.
    pub fn log_file(&self, cluster_directory: &Path) -> PathBuf {
        cluster_directory.join(format!("node-{}.log", self.name))
    }

    /// The last lines of the node's log.
    pub fn log_tail(&self, cluster_directory: &Path) -> String {
        let log = fs::read(self.log_file(cluster_directory)).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        let start = lines.len().saturating_sub(LOG_TAIL_LINES);
        lines.get(start..).unwrap_or_default().join("\n")
    }

    /// The state of the node's process.
    pub fn state(&self) -> ProcessState {
        self.process.map_or(ProcessState::Exited, Process::state)
    }

    /// The node's number and id, for messages: `node 2 (ab12cd34)`.
    pub fn label(&self) -> String {
        match &self.id {
            Some(id) => format!("node {} ({})", self.name, short_id(id)),
            None => format!("node {}", self.name),
        }
    }

    /// Creates a client of the node's admin API.
    pub fn admin_client(&self) -> Client {
        Client::new(self.admin.into(), RESPONSE_TIMEOUT, "--admin")
    }
}
