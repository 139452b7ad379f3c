//! A pair of clusters, in which a standby follows a primary.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::TimestampMs;
use utoipa::ToSchema;

/// The largest message between two clusters, in bytes.
pub const PEER_MESSAGE_BYTES_MAX: usize = 64 << 20;

/// The role of a node's cluster, and its changes.
pub trait StandbyService {
    /// The role and the lag, as this node knows them.
    fn standby_status(&self) -> StandbyStatus;

    /// Answers a message that the other cluster has sent over its [`PeerLink`]. Failures are part of the answer.
    fn exchange_with_peer(&self, message: Bytes) -> BoxFuture<'_, Bytes>;

    /// Makes this standby the primary, and the primary its standby. Nothing is lost. An interrupted switchover
    /// continues when it is repeated.
    fn switch_over(&self) -> BoxFuture<'_, Result<Promotion, StandbyError>>;

    /// Makes this cluster the primary without the other one. A dry run changes nothing, and says what may be lost.
    fn promote(&self, is_dry_run: bool) -> BoxFuture<'_, Result<Promotion, StandbyError>>;
}

/// Carries messages to any node of the other cluster.
pub trait PeerLink: Send + Sync + 'static {
    /// Returns the answer of [`StandbyService::exchange_with_peer`] within `timeout`. A message may arrive twice.
    fn call(&self, message: Bytes, timeout: Duration) -> BoxFuture<'_, Result<Bytes, PeerError>>;
}

/// Why a message to the other cluster has no answer, and what to do. The message may have arrived.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PeerError(pub String);

/// What a cluster does in its pair.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterRole {
    /// The cluster accepts commands. A cluster without a standby has this role, too.
    #[default]
    Primary,
    /// The cluster was the primary, and has ended its logs for a switchover that isn't complete.
    Sealed,
    /// The cluster follows the primary, and serves local reads and views.
    Standby,
    /// The other cluster was promoted by force. This one accepts no commands, and sends no effects.
    Fenced,
}

/// A node's view of its cluster's role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct StandbyStatus {
    /// The role.
    pub role: ClusterRole,
    /// When the present primary was promoted. Absent if it has been the primary from its start.
    #[schema(value_type = Option<u64>)]
    pub promoted_at: Option<TimestampMs>,
    /// The URL for the callers of the primary, if that is the other cluster and has `standby.ingress-url`.
    pub primary: Option<String>,
    /// On a standby: this node has each command that the primary acknowledged longer ago. Absent while the node
    /// copies the stores, and has no consistent cut.
    pub lag_ms: Option<u64>,
    /// How long ago this node heard from the other cluster. Absent if it hasn't since its start.
    pub peer_contact_ms: Option<u64>,
    /// On a fenced cluster: the position in each partition's feed after which the events are only here.
    pub diverged_after: BTreeMap<u16, String>,
    /// Why this node can't follow, or can't reach the other cluster.
    pub problem: Option<String>,
}

/// The result of a switchover or a promotion, or of a dry run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Promotion {
    /// The node whose logs the cluster continues.
    pub node: String,
    /// Commands that the other cluster acknowledged after this time are lost. Absent if none is.
    #[schema(value_type = Option<u64>)]
    pub lost_after: Option<TimestampMs>,
    /// How long ago that was.
    pub lag_ms: u64,
    /// Nodes of this cluster that didn't respond. Those that have newer data need empty data directories.
    pub missing_nodes: Vec<String>,
    /// Whether the other cluster responds, and still is the primary. A switchover would lose nothing then.
    pub is_primary_reachable: bool,
    /// How long it took until all partitions had a leader. In a switchover, no cluster accepted commands meanwhile.
    pub duration_ms: u64,
}

/// Why a switchover or a promotion has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum StandbyError {
    /// The clusters aren't in a state for it. Nothing was changed.
    #[error("{0}; nothing was changed")]
    Refused(String),
    /// It has begun, and may be incomplete.
    #[error("{0}; see `stead standby status` on both clusters, and repeat the command")]
    Incomplete(String),
}
