//! Implements [`ClusterService`] for a node.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use stead_api::{
    BackupRequest, BackupResponse, CallError, ClusterChangeError, ClusterService, CreatedCluster,
    DrainResponse, QuorumRecoveryReport, QuorumRecoveryRequest,
};
use stead_model::{NodeId, Region, RoundTrip};

use super::backups;
use crate::cluster::{Cluster, Member};

impl ClusterService for Cluster {
    fn create_cluster(&self) -> BoxFuture<'_, Result<CreatedCluster, ClusterChangeError>> {
        Box::pin(async move {
            let member = self.0.member.as_ref().ok_or_else(|| {
                ClusterChangeError::Refused(
                    "this node runs alone; start it with cluster.enabled=true".into(),
                )
            })?;
            member.state.create_cluster().await
        })
    }

    fn drain(
        &self,
        node: NodeId,
        force: bool,
    ) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move {
            self.member()?;
            self.0.core.drain(node, force).await
        })
    }

    fn undrain(&self, node: NodeId) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move {
            self.member()?;
            self.0.core.cancel_drain(node).await
        })
    }

    fn prefer_regions(
        &self,
        regions: Vec<Region>,
    ) -> BoxFuture<'_, Result<(), ClusterChangeError>> {
        Box::pin(async move {
            self.member()?;
            self.0.core.prefer_regions(regions).await
        })
    }

    fn round_trip(&self) -> RoundTrip {
        self.0.core.rpc().round_trip()
    }

    fn recover_quorum(
        &self,
        request: QuorumRecoveryRequest,
    ) -> BoxFuture<'_, Result<QuorumRecoveryReport, ClusterChangeError>> {
        Box::pin(async move {
            self.member()?;
            self.0.core.recovery.recover(request).await
        })
    }

    fn set_blocked_nodes(&self, nodes: BTreeSet<NodeId>) -> Result<(), ClusterChangeError> {
        let member = self.0.member.as_ref().ok_or_else(ClusterChangeError::not_clustered)?;
        member.faults.set_blocked(nodes)
    }

    fn backup(&self, request: BackupRequest) -> BoxFuture<'_, Result<BackupResponse, CallError>> {
        Box::pin(async move {
            let cluster = match self.0.member.as_ref().map(|member| member.state.cluster()) {
                None => self.0.node.consensus().node_id().to_string(),
                Some(Some(cluster)) => cluster.to_string(),
                Some(None) => {
                    return Err(CallError::unavailable("this node has not joined a cluster"));
                }
            };
            backups::serve(&self.0, cluster, request).await
        })
    }
}

impl Cluster {
    /// This node's membership, once it has joined a cluster.
    pub(super) fn member(&self) -> Result<&Member, ClusterChangeError> {
        let member = self.0.member.as_ref().filter(|member| member.state.cluster().is_some());
        member.ok_or_else(ClusterChangeError::not_clustered)
    }
}
