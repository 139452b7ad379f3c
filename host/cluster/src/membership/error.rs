//! Why a node can't be in a cluster.

use stead_consensus::MembershipError;
use stead_gossip::GossipError;
use stead_transport::StartError;

use super::cluster_file::ClusterFileError;
use crate::{metadata::format_level::UnsupportedLevel, standby::StandbyFailure};

/// Why a node can't be in a cluster. The node keeps running and reports the error as a problem.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The node's cluster file can't be read or written.
    #[error(transparent)]
    ClusterFile(#[from] ClusterFileError),
    /// Gossip failed.
    #[error("gossip failed: {0}")]
    Gossip(#[from] GossipError),
    /// The transport can't start.
    #[error(transparent)]
    Transport(#[from] StartError),
    /// The thread for TLS can't start.
    #[error("TLS can't start: {0}")]
    Tls(std::io::Error),
    /// The Raft groups of a new cluster can't be created.
    #[error("the cluster can't be created: {0}")]
    Create(#[from] MembershipError),
    /// The data belongs to a node without a cluster, and would conflict with the cluster's.
    #[error(
        "the data directory was used by a node without a cluster: start this node with an empty \
         one, or let the others join a cluster that this node creates"
    )]
    HasOwnData,
    /// A standby would lose the data.
    #[error(
        "the data directory was used by a node without a cluster: a standby needs an empty one; to \
         keep the data, set standby.follow=false"
    )]
    StandbyWithData,
    /// The node can't take up its role in a pair of clusters.
    #[error(transparent)]
    Standby(#[from] StandbyFailure),
    /// The cluster continued without this node.
    #[error(
        "this node was removed from the cluster by `stead cluster recover`, and its data is \
         outdated: start it with an empty data directory"
    )]
    Removed,
    /// The node's program is too old.
    #[error(transparent)]
    Level(#[from] UnsupportedLevel),
    /// A background task failed.
    #[error("an internal task failed: {0}")]
    Task(#[from] tokio::task::JoinError),
}
