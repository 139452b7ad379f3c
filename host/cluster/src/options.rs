//! The settings of a node's services, and of its place in a cluster.

use std::{
    net::{SocketAddr, TcpListener, UdpSocket},
    time::Duration,
};

use stead_auth::Secret;
use stead_bootstrap::Seed;
use stead_collections::CollectionOptions;
use stead_consensus::SnapshotTransferLimits;
use stead_egress::EgressOptions;
use stead_model::{FormatLevel, LinkDelays, Region, RoundTrip};
use stead_placement::Settings;
use stead_views::ViewOptions;

use crate::{handover::options::HandoverOptions, standby::StandbyOptions};

/// The settings of what a node serves, alone or in a cluster.
pub struct ServiceOptions {
    /// What entities can reach outside the cluster.
    pub egress: EgressOptions,
    /// The views.
    pub views: ViewOptions,
    /// The collections.
    pub collections: CollectionOptions,
    /// The other cluster of a pair.
    pub standby: StandbyOptions,
    /// The highest format level that the node supports.
    pub level_max: FormatLevel,
}

/// How a node joins a cluster, or creates one.
pub struct ClusterOptions {
    /// The socket for gossip.
    pub gossip_socket: UdpSocket,
    /// The listener for other nodes' connections.
    pub listener: TcpListener,
    /// The addresses at which others reach this node.
    pub addresses: AdvertisedAddresses,
    /// Encrypts and authenticates all traffic between nodes.
    pub secret: Option<Secret>,
    /// The gossip addresses of other nodes.
    pub seeds: Vec<Seed>,
    /// The number of nodes that create the cluster together.
    pub expected_nodes: u32,
    /// Whether the node may create a cluster. Otherwise it waits for one to join.
    pub may_create: bool,
    /// How long a majority waits for the remaining expected nodes before it creates the cluster.
    pub bootstrap_grace: Duration,
    /// The data centre.
    pub region: Option<Region>,
    /// The longest round trip between two nodes.
    pub round_trip: RoundTrip,
    /// The failure zone; empty for none.
    pub zone: String,
    /// The machine that runs the node, if known.
    pub machine: Option<String>,
    /// What the node hands over before it stops.
    pub handover: HandoverOptions,
    /// The settings of placement.
    pub placement: Settings,
    /// Whether operators may cut the node off from others, to test the cluster.
    pub has_fault_injection: bool,
    /// Fault injection: delays between this node and other regions.
    pub link_delays: Option<LinkDelays>,
    /// The limits on copying replicas to other nodes.
    pub snapshot_transfers: SnapshotTransferLimits,
}

/// The addresses at which others reach a node.
#[derive(Debug, Clone, Copy)]
pub struct AdvertisedAddresses {
    /// For gossip, by UDP.
    pub gossip: SocketAddr,
    /// For other nodes' connections, by TCP.
    pub peer: SocketAddr,
    /// For callers, by HTTP.
    pub ingress: SocketAddr,
}
