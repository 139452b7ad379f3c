//! What a node has measured of its links to other nodes.

use std::time::Duration;

use stead_model::{NodeId, Region};

use crate::RegionTraffic;

/// The result of [`Transport::links`](crate::Transport::links).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LinkReport {
    /// The peers, in the order of their ids.
    pub peers: Vec<PeerLink>,
    /// The traffic, in the order of the regions.
    pub traffic: Vec<RegionTraffic>,
}

/// The link to one peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerLink {
    /// The peer.
    pub node: NodeId,
    /// The region that the peer named when it was last connected.
    pub region: Option<Region>,
    /// The median of the last three seconds. `None` without a connection, and for nodes of a release
    /// that doesn't know regions.
    pub round_trip: Option<Duration>,
}
