//! Keeps a removed node out of the cluster when it returns with its old data.
//!
//! The cluster continued without the node's data. Together with other removed nodes it could
//! form an outdated quorum. So a node that was in a cluster before asks others whether it was
//! removed: the seeds before it sends Raft messages, and later each node that it discovers. It also asks for
//! the cluster's format level.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use stead_bootstrap::{Seed, SeedResolver};
use stead_gossip::Gossip;
use stead_model::NodeId;
use stead_transport::Transport;

use super::{error::JoinError, liveness::LivenessTable};
use crate::metadata::format_level::ClusterLevel;
use crate::{
    requests::{check_admission::CheckAdmission, format_level::FormatLevel},
    rpc::client::RpcClient,
};

const RESPONSE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How often the node checks for newly discovered nodes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Asks other nodes whether this node was removed.
pub struct Admission {
    pub(crate) own_id: NodeId,
    pub(crate) gossip: Gossip,
    pub(crate) liveness: LivenessTable,
    pub(crate) rpc: RpcClient,
    pub(crate) level: Arc<ClusterLevel>,
}

impl Admission {
    /// Asks the nodes at the seeds' addresses, before this node sends Raft messages.
    ///
    /// # Errors
    /// [`JoinError::Removed`] or [`JoinError::Level`].
    pub async fn check_seeds(
        &self,
        transport: &Transport,
        seeds: &[Seed],
    ) -> Result<(), JoinError> {
        let addresses = SeedResolver::system().resolve(seeds).await.addresses;
        let queries = addresses.into_iter().map(|address| self.gossip.identify(address));
        let mut nodes = BTreeSet::new();
        for found in futures::future::join_all(queries).await.into_iter().flatten() {
            let (node, address) = (found.identity.node, found.identity.peer);
            if node != self.own_id && transport.set_peer(node, address).is_ok() {
                nodes.insert(node);
            }
        }
        self.ask(nodes).await.map(drop)
    }

    /// Asks each newly discovered node once. Returns only if this node must leave.
    pub async fn watch(&self) -> JoinError {
        let mut asked = BTreeSet::new();
        loop {
            let new = self.liveness.alive_peers().difference(&asked).copied().collect();
            match self.ask(new).await {
                Ok(responded) => asked.extend(responded),
                Err(error) => return error,
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the nodes that responded.
    async fn ask(&self, nodes: BTreeSet<NodeId>) -> Result<BTreeSet<NodeId>, JoinError> {
        // The first request waits for a new connection.
        let timeout = self.rpc.round_trip().extend(RESPONSE_TIMEOUT, 6);
        let responses = self.rpc.call_all(nodes, &CheckAdmission, timeout).await;
        if responses.values().any(|is_admitted| !is_admitted) {
            return Err(JoinError::Removed);
        }
        let reports = self.rpc.call_all(responses.into_keys(), &FormatLevel, timeout).await;
        reports.values().try_for_each(|report| self.level.check(report.cluster))?;
        Ok(reports.into_keys().collect())
    }
}
