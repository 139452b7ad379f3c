//! What the copy of the collections learns of its cluster.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use stead_collections::{ClusterAccess, Message, Reply, Roster};
use stead_consensus::Consensus;
use stead_model::{NodeId, PartitionId, RoundTrip};
use stead_node::{Clock, Node, SandboxGuests, TypeCatalog};
use tokio::time::Instant;

use crate::{
    core::Core,
    membership::liveness::LivenessTable,
    metadata::{log::MetadataLog, node_decisions::NodeDecisionLog},
    requests::collections::Collections,
    rpc::client::RpcClient,
};

/// How long another node may take to store a push, or to return a chunk.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct NodeAccess {
    consensus: Consensus,
    metadata: PartitionId,
    clock: Clock,
    catalog: Arc<dyn TypeCatalog>,
    liveness: LivenessTable,
    decisions: Arc<NodeDecisionLog>,
    log: MetadataLog,
    rpc: RpcClient,
}

impl NodeAccess {
    pub fn new(node: &Node, core: &Core<SandboxGuests>) -> Self {
        Self {
            consensus: node.consensus().clone(),
            metadata: node.partition_count().metadata(),
            clock: node.clock().clone(),
            catalog: Arc::clone(&core.catalog),
            liveness: core.status.liveness.clone(),
            decisions: Arc::clone(&core.decisions),
            log: core.level.log.clone(),
            rpc: core.rpc().clone(),
        }
    }
}

impl ClusterAccess for NodeAccess {
    fn own_id(&self) -> NodeId {
        self.consensus.node_id()
    }

    fn now_ms(&self) -> u64 {
        self.clock.now().get()
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn round_trip(&self) -> RoundTrip {
        self.consensus.round_trip()
    }

    fn has_collections(&self) -> bool {
        self.catalog.types().iter().any(|deployed| deployed.is_collection())
    }

    fn alive_peers(&self) -> BTreeSet<NodeId> {
        self.liveness.alive_peers()
    }

    fn departed(&self) -> BTreeSet<NodeId> {
        let decisions = self.decisions.current();
        decisions.removed.into_iter().chain(decisions.departed).collect()
    }

    /// Placement makes each node a member of the metadata group.
    fn nodes(&self) -> BoxFuture<'_, BTreeSet<NodeId>> {
        Box::pin(async move {
            let mut group = self.consensus.group_status(self.metadata).await;
            if self.consensus.is_suspended() {
                // A sealed primary runs no groups, but reads from a majority for its standby's last pull.
                group = self.consensus.suspended_log(self.metadata).status().await;
            }
            &group.voters | &group.learners
        })
    }

    fn call(&self, to: NodeId, message: Message) -> BoxFuture<'_, Option<Reply>> {
        let deadline = Instant::now() + self.round_trip().extend(CALL_TIMEOUT, 8);
        Box::pin(async move { self.rpc.call(to, Collections(message), deadline).await.ok() })
    }

    fn recorded_roster(&self) -> BoxFuture<'_, Option<Roster>> {
        Box::pin(async move {
            (*self.consensus.leading_term(self.metadata).borrow())?;
            let roster = self.log.roster().await;
            roster.inspect_err(|error| tracing::error!(%error, "the roster can't be read")).ok()
        })
    }

    fn record_roster(&self, replaced_version: u64, roster: Roster) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let replaced = self.log.replace_roster(replaced_version, roster).await;
            replaced.unwrap_or_else(|error| {
                tracing::debug!(%error, "the roster of the collections was not recorded");
                false
            })
        })
    }
}
