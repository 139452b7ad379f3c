//! Whether this node is in a cluster.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use stead_api::{ClusterChangeError, CreatedCluster};
use stead_model::ClusterId;
use tokio::{sync::watch, time::Instant};

use super::{duplicate_node::DuplicateNode, error::JoinError};

/// How long an operator's request to create a cluster is valid.
const CREATION_TIMEOUT: Duration = Duration::from_secs(20);

/// The state of this node's own membership.
#[derive(Default)]
pub struct MembershipState {
    /// The cluster, once the node has joined it.
    cluster: OnceLock<ClusterId>,
    /// Why the node can't be in a cluster. It doesn't try again.
    error: OnceLock<String>,
    /// Notifies the operators that wait for a new cluster.
    joined: watch::Sender<()>,
    /// Another process with this node's identity.
    pub duplicate: Arc<DuplicateNode>,
}

impl MembershipState {
    /// The node has joined a cluster.
    pub fn set_joined(&self, cluster: ClusterId) {
        assert!(self.cluster.set(cluster).is_ok(), "a node joins one cluster");
        self.joined.send_replace(());
    }

    /// Lets this node propose a cluster, but only while the caller waits.
    pub async fn create_cluster(&self) -> Result<CreatedCluster, ClusterChangeError> {
        let mut joined = self.joined.subscribe();
        let existed = self.cluster().is_some();
        if !existed {
            let _ = tokio::time::timeout(CREATION_TIMEOUT, joined.changed()).await;
        }
        let reason = "the nodes have not agreed on a cluster; check that all cluster.expected-nodes run with the same cluster.secret, and see their logs";
        let cluster =
            self.cluster().ok_or_else(|| ClusterChangeError::Unavailable(reason.into()))?;
        Ok(CreatedCluster { cluster: cluster.to_string(), existed })
    }

    /// Whether an operator waits in [`Self::create_cluster`].
    pub fn is_creation_requested(&self) -> bool {
        self.joined.receiver_count() > 0
    }

    /// The node can't be in a cluster.
    pub fn set_failed(&self, error: &JoinError) {
        tracing::error!(%error, "this node can't be in a cluster");
        // The first error is the cause of later ones.
        let _ = self.error.set(error.to_string());
    }

    /// Whether the node can't be in a cluster.
    pub fn has_failed(&self) -> bool {
        self.error.get().is_some()
    }

    /// The node's cluster.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster.get().copied()
    }

    /// What keeps the node from serving in a cluster.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if let Some(error) = self.error.get() {
            problems.push(format!("this node can't be in a cluster: {error}"));
        } else if self.cluster.get().is_none() {
            problems.push("this node has not joined a cluster yet".into());
        }
        if let Some(address) = self.duplicate.address(Instant::now()) {
            problems.push(format!(
                "another process, at {address}, runs with a copy of this node's data and \
                 identity: stop one of the two, and start it with an empty data directory"
            ));
        }
        problems
    }
}
