//! Deploys, rolls back and undeploys entity types, on the metadata leader.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use stead_api::DeployError;
use stead_consensus::Consensus;
use stead_model::{ComponentHash, Event, NodeId, PartitionCount, SequenceNumber};
use stead_node::{Clock, TypeCatalog, TypeChange, run_blocking};
use tokio::time::Instant;

use super::{
    log::{MetadataChange, MetadataError, MetadataLog, Stream},
    type_sync::TypeSync,
};
use crate::{
    membership::liveness::LivenessTable,
    requests::{store_component::StoreComponent, sync_types::SyncTypes},
    rpc::client::RpcClient,
};

/// How long a majority may take to store a component.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a node is asked to store a component, and the pause in between.
const COPY_ATTEMPTS_MAX: u32 = 6;
const COPY_RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long other nodes may take to apply a change before it is reported as done.
const PEERS_TIMEOUT: Duration = Duration::from_secs(10);
/// The round trips that the copy of a component may take, with TCP's slow start.
const COPY_ROUND_TRIPS: u32 = 16;

/// Deploys, rolls back and undeploys entity types. Cheap to clone.
#[derive(Clone)]
pub struct TypeChanges {
    pub(crate) consensus: Consensus,
    pub(crate) count: PartitionCount,
    pub(crate) log: MetadataLog,
    pub(crate) sync: Arc<TypeSync>,
    pub(crate) catalog: Arc<dyn TypeCatalog>,
    pub(crate) clock: Clock,
    pub(crate) liveness: LivenessTable,
    pub(crate) rpc: RpcClient,
}

impl From<MetadataError> for DeployError {
    fn from(error: MetadataError) -> Self {
        Self::storage(error)
    }
}

impl TypeChanges {
    /// Makes a change that the node `from` requested. Returns once it is committed, and this
    /// node and most others have applied it.
    ///
    /// # Errors
    /// Why the change is refused, or that its outcome is unknown.
    pub async fn make(
        &self,
        from: NodeId,
        change: TypeChange,
    ) -> Result<SequenceNumber, DeployError> {
        if let TypeChange::Deploy { component, .. } = &change {
            // It was uploaded to the requesting node.
            self.sync.ensure_component(*component, Some(from)).await?;
            self.replicate_component(*component).await?;
        }
        let changes = self.clone();
        let append = |metadata| async move { changes.append(&metadata, change).await };
        let through = self.log.change(append).await??;
        self.wait_for_peers(through).await;
        Ok(through)
    }

    /// Copies a component to a majority of the metadata voters. Otherwise the loss of one disk
    /// could lose the component of a deployed type.
    async fn replicate_component(&self, component: ComponentHash) -> Result<(), DeployError> {
        let voters = self.consensus.group_status(self.count.metadata()).await.voters;
        let own_id = self.consensus.node_id();
        let deadline =
            Instant::now() + self.rpc.round_trip().extend(REPLICATION_TIMEOUT, COPY_ROUND_TRIPS);
        let mut copies: FuturesUnordered<_> = voters
            .iter()
            .filter(|voter| **voter != own_id)
            .map(|voter| self.copy_component(component, *voter, deadline))
            .collect();
        let mut stored = usize::from(voters.contains(&own_id));
        let mut last_error = String::new();
        while stored * 2 <= voters.len() {
            match copies.next().await {
                Some(Ok(())) => stored += 1,
                Some(Err(error)) => last_error = error,
                None => {
                    return Err(DeployError::Storage(format!(
                        "the component could be copied to {stored} of {} nodes only, and a \
                         majority must have it; nothing was deployed. {last_error}",
                        voters.len()
                    )));
                }
            }
        }
        Ok(())
    }

    /// Has a node store a component. A busy node may have lost its connection for a moment.
    async fn copy_component(
        &self,
        component: ComponentHash,
        to: NodeId,
        deadline: Instant,
    ) -> Result<(), String> {
        let mut attempts = 1;
        loop {
            let request = StoreComponent(component);
            let error = match self.rpc.call(to, request, deadline).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            if attempts == COPY_ATTEMPTS_MAX || Instant::now() + COPY_RETRY_DELAY >= deadline {
                return Err(format!("Node {}: {error}", to.short()));
            }
            attempts += 1;
            tokio::time::sleep(COPY_RETRY_DELAY).await;
        }
    }

    async fn append(
        &self,
        metadata: &MetadataChange,
        change: TypeChange,
    ) -> Result<SequenceNumber, DeployError> {
        // The plan depends on all earlier changes.
        self.sync.wait_for(self.log.last_sequence(Stream::Types)?).await?;
        let (catalog, now) = (Arc::clone(&self.catalog), self.clock.now());
        let name = change.entity_type().as_str().to_owned();
        let plan = run_blocking(move || catalog.plan(change, now)).await;
        let planned = plan.map_err(DeployError::storage)??;
        let event = Event { body: planned.encode(&name), name };
        let through = metadata.append(Stream::Types, vec![event]).await?;
        self.sync.wait_for(through).await?;
        Ok(through)
    }

    /// Callers may send the next request to any node, so all nodes should know the type.
    async fn wait_for_peers(&self, through: SequenceNumber) {
        let (peers, request) = (self.liveness.alive_peers(), SyncTypes { through });
        let timeout = self.rpc.round_trip().extend(PEERS_TIMEOUT, COPY_ROUND_TRIPS);
        let synced = self.rpc.call_all(peers.clone(), &request, timeout).await;
        for node in peers.iter().filter(|node| synced.get(node) != Some(&true)) {
            tracing::warn!(node = %node.short(), "a node has not loaded a deployed type in time");
        }
    }
}
