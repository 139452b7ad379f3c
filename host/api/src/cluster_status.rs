//! The status of a cluster, as seen by the node that reports it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stead_model::TimestampMs;
use utoipa::ToSchema;

/// The status of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ClusterStatus {
    /// The cluster's id, 32 hexadecimal digits. Absent if the node is in no cluster.
    pub cluster: Option<String>,
    /// The cluster's format level.
    #[serde(default)]
    pub format_level: u16,
    /// The nodes.
    pub nodes: Vec<ClusterNode>,
    /// The partitions. The last is the metadata partition.
    pub partitions: Vec<ClusterPartition>,
    /// The number of replicas of each partition, as configured when the cluster was
    /// bootstrapped.
    #[serde(default)]
    pub replicas_configured: u64,
    /// The number of replicas that each partition can have now: the configured number,
    /// or the number of nodes if that is less. Draining nodes don't count; unreachable
    /// nodes with replicas do.
    pub replicas_target: u64,
    /// Partitions with fewer healthy voters than the target.
    pub under_replicated: u64,
    /// Partitions without a leader.
    pub leaderless: u64,
    /// Partitions whose membership is changing.
    pub reconfiguring: u64,
    /// Partitions without a quorum. They accept no requests.
    pub quorum_losses: Vec<QuorumLoss>,
    /// Replicas that are being added.
    pub moves: Vec<ReplicaMove>,
    /// The machines that have a majority of some partition's voters.
    #[serde(default)]
    pub machine_majorities: Vec<MachineMajority>,
    /// The regions and zones whose loss would stop partitions.
    #[serde(default)]
    pub fatal_losses: Vec<FatalLoss>,
    /// The regions whose nodes should lead, the most preferred first.
    #[serde(default)]
    pub preferred_regions: Vec<String>,
    /// The measured round trips between regions, and within each region.
    #[serde(default)]
    pub round_trips: Vec<MeasuredRoundTrip>,
    /// Whether the nodes measure round trips that are too long for some node's `cluster.round-trip`.
    #[serde(default)]
    pub round_trip_too_low: bool,
    /// What the reporting node has exchanged with each region since its start.
    #[serde(default)]
    pub traffic: Vec<RegionTraffic>,
}

/// A region or zone whose loss would stop partitions, because too many of their voters are in it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct FatalLoss {
    /// Whether a region or a zone is meant.
    pub kind: DomainKind,
    /// The name of the region or zone.
    pub name: String,
    /// The partitions.
    pub partitions: Vec<u16>,
}

/// A kind of failure domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DomainKind {
    /// The nodes with the same `cluster.region`.
    Region,
    /// The nodes with the same `cluster.zone`, in a cluster without several regions.
    Zone,
}

impl DomainKind {
    /// The name, as in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Region => "region",
            Self::Zone => "zone",
        }
    }
}

/// The round trip between the nodes of two regions. An absent region stands for the nodes without one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct MeasuredRoundTrip {
    /// The region whose name sorts first.
    pub from: Option<String>,
    /// The other region, or the same one.
    pub to: Option<String>,
    /// The median of the last seconds, for the slowest pair of nodes.
    pub round_trip_us: u64,
}

/// The bytes that a node has exchanged with the nodes of a region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct RegionTraffic {
    /// The region of the other nodes. Absent for the nodes without one.
    pub region: Option<String>,
    /// The bytes sent, after compression.
    pub sent_bytes: u64,
    /// The bytes sent, before compression.
    pub sent_uncompressed_bytes: u64,
    /// The bytes received, before decompression.
    pub received_bytes: u64,
    /// The bytes received, after decompression.
    pub received_uncompressed_bytes: u64,
}

/// A machine whose loss would stop partitions, because several of their voters run on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct MachineMajority {
    /// The machine.
    pub machine: String,
    /// The partitions.
    pub partitions: Vec<u16>,
}

/// A partition that has no quorum, because too many of its voters are unreachable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct QuorumLoss {
    /// The partition.
    pub partition: u16,
    /// The nodes of the unreachable voters.
    pub missing_voters: Vec<String>,
    /// How many of these voters must return to restore the quorum.
    pub voters_needed: u64,
    /// When the reporting node noticed the loss.
    #[schema(value_type = u64)]
    pub since: TimestampMs,
}

/// A replica that is being added. It is a learner until it has caught up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ReplicaMove {
    /// The partition.
    pub partition: u16,
    /// The node that receives the replica.
    pub target: String,
    /// The number of log entries that the replica still lacks, if the leader knows it.
    pub lag: Option<u64>,
    /// The last index of the partition's log.
    pub last_index: u64,
    /// Why placement adds the replica, if known.
    pub reason: Option<String>,
}

/// The liveness of a node, as in SWIM.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum NodeLiveness {
    /// The node responds.
    Alive,
    /// The node has stopped responding, and can still refute the suspicion.
    Suspect,
    /// The node is dead or cut off from the reporting node.
    Unreachable,
}

/// A node of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ClusterNode {
    /// The node's id, 32 hexadecimal digits.
    pub node: String,
    /// Whether the node responds.
    pub liveness: NodeLiveness,
    /// Whether this is the node that reports the status.
    pub is_self: bool,
    /// Whether the node is being drained.
    pub draining: bool,
    /// Whether the node was removed for good by a quorum recovery. It is refused if it
    /// returns with its old data.
    pub removed: bool,
    /// When the reporting node noticed that this node is unreachable.
    #[schema(value_type = Option<u64>)]
    pub unreachable_since: Option<TimestampMs>,
    /// The address for other nodes. Absent if gossip doesn't know the node.
    pub peer_address: Option<String>,
    /// The address for callers.
    pub ingress_address: Option<String>,
    /// The availability zone.
    pub zone: Option<String>,
    /// The number of partitions that the node leads.
    pub leader_count: u64,
    /// The number of partitions in which the node is a voter.
    pub voter_count: u64,
    /// The number of partitions in which the node is a learner.
    pub learner_count: u64,
    /// The number of replicas that a drain has to move off this node. A learner of the
    /// metadata partition doesn't count, because every node has one.
    pub replicas_to_drain: u64,
    /// Problems that the node reports about itself.
    #[serde(default)]
    pub problems: Vec<String>,
    /// Partitions whose replica on this node has stopped after a failure.
    #[serde(default)]
    pub stopped_replicas: Vec<u16>,
    /// The machine that runs the node, if the node responds and knows it.
    #[serde(default)]
    pub machine: Option<String>,
    /// Whether the node was asked to stop, and waits until the cluster doesn't need it.
    #[serde(default)]
    pub leaving: bool,
    /// How long the node may take to hand its replicas over. Absent unless it always does so before it stops.
    #[serde(default)]
    pub handover_estimate_ms: Option<u64>,
    /// How long the node has for that.
    #[serde(default)]
    pub handover_timeout_ms: Option<u64>,
    /// The node's region.
    #[serde(default)]
    pub region: Option<String>,
    /// The node's `cluster.round-trip`, if the node responds.
    #[serde(default)]
    pub round_trip_ms: Option<u64>,
}

/// A partition of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ClusterPartition {
    /// The partition.
    pub partition: u16,
    /// The leader's node, if there is a leader.
    pub leader: Option<String>,
    /// The current term.
    pub term: u64,
    /// The last index of the log.
    pub last_index: u64,
    /// The nodes of the voters.
    pub voters: Vec<String>,
    /// The nodes of the learners.
    pub learners: Vec<String>,
    /// Whether the membership is changing.
    pub is_reconfiguring: bool,
    /// The number of log entries that each lagging replica lacks, by node.
    pub replica_lag: BTreeMap<String, u64>,
    /// Where placement wants the replicas. Absent while no node runs placement.
    pub placement: Option<TargetPlacement>,
}

/// Where placement wants a partition's leader and replicas, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct TargetPlacement {
    /// The node that should lead the partition, once decided.
    pub leader: Option<String>,
    /// The nodes that should have the replicas.
    pub nodes: Vec<String>,
    /// Why the replicas move, if they do.
    pub reason: Option<String>,
    /// The step that placement is taking or waiting for. Absent if the target is reached.
    pub progress: Option<String>,
}
