//! A node of a cluster: it joins the cluster, routes requests to the leaders of partitions,
//! follows the replicated metadata, and places replicas.
//!
//! [`Cluster`] is a node as its callers see it, alone or in a cluster. [`Core`] connects the
//! parts that need no sockets; the simulation runs it, too. Each part is a module:
//!
//! - `router`: finds the leader of an entity's partition, and retries through failovers.
//! - `requests`: what nodes ask of each other, one file for each request. `rpc` carries them, in the forms of `wire`.
//! - `metadata`: the replicated log of deployed types, views, and decisions about nodes.
//! - `collections`: connects the replicated CRDTs to the cluster and to entities.
//! - `membership`: bootstrap, admission, liveness.
//! - `placement`: the placement controller, its steps, draining nodes.
//! - `handover`: a stopping node stays until its groups are safe without it.
//! - `recovery`: partitions without a quorum.
//! - `standby`: the cluster's role in a pair of clusters: following, switchover, promotion, fencing.
//! - `operations`: status, health, fault injection.
#![forbid(unsafe_code)]

mod cluster;
mod cluster_cut;
mod collections;
mod core;
mod durable_file;
mod entity_server;
mod handover;
mod local_reads;
mod membership;
mod message_router;
mod metadata;
mod operations;
mod options;
mod own_groups;
mod placement;
mod planted_bug;
mod recovery;
mod requests;
mod router;
mod rpc;
mod service;
mod standby;
#[cfg(test)]
mod test_consensus;
mod view_copies;
mod view_feeds;
mod wire;

pub use cluster::{Cluster, ClusterThreads};
pub use core::{Core, CoreOptions};
pub use handover::{
    departure::{HandoverTimeout, hand_over},
    options::{HandoverMode, HandoverOptions},
};
pub use membership::{
    cluster_file::{ClusterFile, ClusterFileError},
    initial_replication::InitialReplication,
    liveness::{KnownNode, LivenessTable},
    node_blocklist::NodeBlocklist,
};
pub use metadata::format_level::UnsupportedLevel;
pub use operations::node_details::OwnDetails;
pub use options::{AdvertisedAddresses, ClusterOptions, ServiceOptions};
pub use planted_bug::PlantedBug;
pub use rpc::client::{RpcError, RpcTransport};
pub use standby::{
    FollowedPosition, Gate, RoleStorage, RoleStorageError, Standby, StandbyFailure, StandbyOptions,
    cluster_mode,
};
pub use stead_bootstrap::Seed;
pub use stead_collections::CollectionOptions;
pub use stead_consensus::SnapshotTransferLimits;
pub use stead_egress::EgressOptions;
pub use stead_placement::{Replicas, Settings as PlacementSettings};
pub use stead_views::{ViewOptions, query_worker_main};
