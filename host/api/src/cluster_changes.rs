//! Changes that operators make to a cluster: drain, preferred regions, quorum recovery, fault injection.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::{NodeId, Region, RoundTrip};
use utoipa::ToSchema;

use crate::{BackupRequest, BackupResponse, CallError};

/// Changes the cluster's membership, and reads its data for backups.
pub trait ClusterService {
    /// Creates a cluster of this node and the other new nodes, unless this node is in a cluster or finds one.
    fn create_cluster(&self) -> BoxFuture<'_, Result<CreatedCluster, ClusterChangeError>>;

    /// Starts to drain a node: its leaderships and then its replicas move to other
    /// nodes. Without `force`, this is refused if too few nodes would remain for the
    /// target number of replicas.
    fn drain(
        &self,
        node: NodeId,
        force: bool,
    ) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>>;

    /// Cancels the drain of a node.
    fn undrain(&self, node: NodeId) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>>;

    /// Sets the regions whose nodes should lead, the most preferred first. With none, all nodes lead.
    fn prefer_regions(&self, regions: Vec<Region>)
    -> BoxFuture<'_, Result<(), ClusterChangeError>>;

    /// The longest round trip between two nodes, as configured.
    fn round_trip(&self) -> RoundTrip;

    /// Removes nodes that are lost for good, and restores the quorum of partitions that
    /// lost it with them. Without `accept_data_loss`, only reports what would happen.
    fn recover_quorum(
        &self,
        request: QuorumRecoveryRequest,
    ) -> BoxFuture<'_, Result<QuorumRecoveryReport, ClusterChangeError>>;

    /// Blocks all traffic between this node and `nodes`, and no others, to simulate a
    /// network fault. Refused unless the node was started with fault injection.
    fn set_blocked_nodes(&self, nodes: BTreeSet<NodeId>) -> Result<(), ClusterChangeError>;

    /// Reads data for a backup.
    fn backup(&self, request: BackupRequest) -> BoxFuture<'_, Result<BackupResponse, CallError>>;
}

/// Why a change to the cluster was not made. Each variant has the reason, a sentence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ClusterChangeError {
    /// The cluster has no such node.
    #[error("{0}")]
    UnknownNode(String),
    /// The change would do harm or is impossible.
    #[error("{0}")]
    Refused(String),
    /// The change can't be made now. A retry is safe, and may succeed.
    #[error("{0}")]
    Unavailable(String),
}

/// The result of starting or cancelling a drain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct DrainResponse {
    /// The node's id, 32 hexadecimal digits.
    pub node: String,
    /// Whether the node is being drained now.
    pub draining: bool,
    /// The number of reachable nodes that are not being drained.
    pub nodes_remaining: u64,
    /// Consequences that the operator should know, a sentence each.
    pub warnings: Vec<String>,
}

/// The regions whose nodes should lead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct PreferredRegions {
    /// The regions, the most preferred first. If there are none, all nodes lead.
    #[schema(value_type = Vec<String>)]
    pub regions: Vec<Region>,
}

/// Names the nodes that are lost for good.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct QuorumRecoveryRequest {
    /// The nodes.
    #[schema(value_type = Vec<String>)]
    pub lost_nodes: BTreeSet<NodeId>,
    /// Whether to go on without their data. If false, the report says what would happen.
    #[serde(default)]
    pub accept_data_loss: bool,
}

/// What a quorum recovery did, or would do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct QuorumRecoveryReport {
    /// Whether the recovery was carried out. If false, nothing was changed.
    pub done: bool,
    /// The number of partitions that have a quorum. They are not changed.
    pub healthy: u64,
    /// Partitions that continue from their newest remaining replica, or start empty because none
    /// remains.
    pub recovered: Vec<RecoveredPartition>,
    /// Partitions without a quorum that are not changed, because other nodes may restore it or
    /// have newer data.
    pub skipped: Vec<SkippedPartition>,
}

/// A partition that continues from its newest remaining replica, or starts empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct RecoveredPartition {
    /// The partition.
    pub partition: u16,
    /// Whether this is the metadata partition.
    pub is_metadata: bool,
    /// The node with the newest remaining replica. If absent, none remains: all data of the
    /// partition is lost, and it starts empty.
    pub survivor: Option<String>,
    /// The last index of that replica's log.
    pub last_index: u64,
    /// The highest commit index that a reachable replica knows.
    pub commit_index: u64,
    /// The partition's replicas before the recovery.
    pub replicas: Vec<ReplicaLog>,
}

/// How much of a partition's log a replica has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ReplicaLog {
    /// The replica's node.
    pub node: String,
    /// Whether the node is reachable.
    pub is_reachable: bool,
    /// The last index of the replica's log, as last known.
    pub last_index: Option<u64>,
}

/// A partition without a quorum that a recovery doesn't change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct SkippedPartition {
    /// The partition.
    pub partition: u16,
    /// The nodes that may restore the quorum or have newer data: unreachable nodes that the
    /// request doesn't name, and nodes whose replica of the partition has stopped.
    pub awaited_nodes: Vec<String>,
}

impl ClusterChangeError {
    /// The node is in no cluster.
    #[must_use]
    pub fn not_clustered() -> Self {
        Self::Refused("this node is not in a cluster, or has not joined it yet".into())
    }
}

/// The response to the request to create a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct CreatedCluster {
    /// The cluster's id.
    pub cluster: String,
    /// Whether the node was in the cluster before the request.
    pub existed: bool,
}
