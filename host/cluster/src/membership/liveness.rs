//! What this node knows about the liveness and the regions of the other nodes.
//!
//! The [monitor](super::monitor) updates the liveness from gossip and the transport, and
//! [`RegionSync`](crate::placement::region_sync::RegionSync) the regions. All other parts only read this table,
//! and treat it as a hint.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};
use stead_api::NodeLiveness;
use stead_consensus::Consensus;
use stead_model::{FormatLevel, NodeId, Region, TimestampMs};
use stead_node::Clock;
use tokio::time::Instant;

use super::{node_blocklist::NodeBlocklist, region_table::RegionTable};

/// A node of the cluster, as gossip describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownNode {
    /// The node's liveness.
    pub liveness: NodeLiveness,
    /// The failure zone.
    pub zone: Option<String>,
    /// The address for other nodes.
    pub peer_address: SocketAddr,
    /// The address for callers.
    pub ingress_address: SocketAddr,
}

/// The liveness of all known nodes. Clones share the same table.
#[derive(Clone)]
pub struct LivenessTable(Arc<Inner>);

struct Inner {
    own_id: NodeId,
    clock: Clock,
    /// Nodes that were removed from the cluster never count as alive.
    removed: NodeBlocklist,
    nodes: Mutex<Nodes>,
}

#[derive(Default)]
struct Nodes {
    known: BTreeMap<NodeId, KnownNode>,
    /// Measured by the monotonic clock: a wall clock that jumps must neither delay nor start
    /// the replacement of replicas.
    unreachable_since: BTreeMap<NodeId, Instant>,
    regions: RegionTable,
}

impl Nodes {
    fn observe_regions(&mut self) {
        let Self { known, unreachable_since, regions } = self;
        regions.observe(|node| {
            known.get(&node).is_some_and(|known| known.liveness != NodeLiveness::Unreachable)
                && !unreachable_since.contains_key(&node)
        });
    }
}

impl LivenessTable {
    /// Creates an empty table for the node `own_id`.
    #[must_use]
    pub fn new(own_id: NodeId, clock: Clock, removed: NodeBlocklist) -> Self {
        Self(Arc::new(Inner { own_id, clock, removed, nodes: Mutex::default() }))
    }

    fn nodes(&self) -> MutexGuard<'_, Nodes> {
        self.0.nodes.lock()
    }

    /// Replaces what gossip knows of the nodes, this node included.
    pub fn set_known(&self, known: BTreeMap<NodeId, KnownNode>) {
        let mut nodes = self.nodes();
        nodes.known = known;
        nodes.observe_regions();
    }

    /// Marks a node as reachable or unreachable.
    pub fn set_reachable(&self, node: NodeId, is_reachable: bool) {
        let mut nodes = self.nodes();
        if is_reachable != nodes.unreachable_since.contains_key(&node) {
            return;
        }
        match is_reachable {
            true => nodes.unreachable_since.remove(&node),
            false => nodes.unreachable_since.insert(node, Instant::now()),
        };
        nodes.observe_regions();
    }

    /// Sets the regions of some nodes.
    pub fn set_regions(&self, regions: impl IntoIterator<Item = (NodeId, Option<Region>)>) {
        let mut nodes = self.nodes();
        for (node, region) in regions {
            match region {
                Some(region) => nodes.regions.nodes.insert(node, region),
                None => nodes.regions.nodes.remove(&node),
            };
        }
        nodes.observe_regions();
    }

    /// A node's region, also while the node is down. `None` if it has none, or has only just joined.
    #[must_use]
    pub fn region_of(&self, node: NodeId) -> Option<Region> {
        self.nodes().regions.nodes.get(&node).cloned()
    }

    /// Tells consensus the regions of the known nodes, if the cluster's level has regions. With regions, leaders send
    /// a Raft message that older nodes don't know.
    pub fn pass_regions_to(&self, consensus: &Consensus, level: FormatLevel) {
        if level >= FormatLevel::REGIONS {
            let nodes = self.nodes();
            let known = nodes.regions.nodes.iter().filter(|(id, _)| nodes.known.contains_key(id));
            consensus.set_regions(known.map(|(id, region)| (*id, region.clone())).collect());
        }
    }

    /// This node's region.
    #[must_use]
    pub fn own_region(&self) -> Option<Region> {
        self.region_of(self.0.own_id)
    }

    /// Sets the regions whose nodes should lead.
    pub fn set_preferred_regions(&self, regions: Vec<Region>) {
        self.nodes().regions.preferred = regions;
    }

    /// The regions whose nodes should lead, the most preferred first.
    #[must_use]
    pub fn preferred_regions(&self) -> Vec<Region> {
        self.nodes().regions.preferred.clone()
    }

    /// The position of a node's region among the preferred regions. All other nodes have the next position.
    #[must_use]
    pub fn leader_rank(&self, node: NodeId) -> usize {
        let nodes = self.nodes();
        let (region, preferred) = (nodes.regions.nodes.get(&node), &nodes.regions.preferred);
        preferred.iter().position(|other| Some(other) == region).unwrap_or(preferred.len())
    }

    /// All nodes that gossip knows, this node included.
    #[must_use]
    pub fn known(&self) -> BTreeMap<NodeId, KnownNode> {
        let nodes = self.nodes();
        let with_reachability = nodes.known.iter().map(|(id, node)| {
            let mut node = node.clone();
            if nodes.unreachable_since.contains_key(id) {
                node.liveness = NodeLiveness::Unreachable;
            }
            (*id, node)
        });
        with_reachability.collect()
    }

    /// The address at which clients of this node reach another node. `None` for this node and for
    /// unreachable nodes. A loopback address is valid only on its own machine, so it is returned only
    /// if both nodes have the same host.
    #[must_use]
    pub fn client_address(&self, node: NodeId) -> Option<SocketAddr> {
        if node == self.0.own_id {
            return None;
        }
        let nodes = self.nodes();
        if nodes.unreachable_since.contains_key(&node) {
            return None;
        }
        let (own, other) = (nodes.known.get(&self.0.own_id)?, nodes.known.get(&node)?);
        let is_same_host = own.peer_address.ip() == other.peer_address.ip();
        let is_usable = is_same_host || !other.ingress_address.ip().is_loopback();
        is_usable.then_some(other.ingress_address)
    }

    /// The other nodes that are alive.
    #[must_use]
    pub fn alive_peers(&self) -> BTreeSet<NodeId> {
        let is_alive = |(node, known): (NodeId, KnownNode)| {
            let is_alive = known.liveness != NodeLiveness::Unreachable
                && node != self.0.own_id
                && !self.0.removed.contains(node);
            is_alive.then_some(node)
        };
        self.known().into_iter().filter_map(is_alive).collect()
    }

    /// The alive nodes, this node included.
    #[must_use]
    pub fn alive(&self) -> BTreeSet<NodeId> {
        let mut alive = self.alive_peers();
        alive.insert(self.0.own_id);
        alive
    }

    /// Since when a node is unreachable, by the present wall clock. A node that was never seen
    /// counts as unreachable from the first call on.
    #[must_use]
    pub fn unreachable_since(&self, node: NodeId) -> TimestampMs {
        let mut nodes = self.nodes();
        let known = nodes.known.get(&node);
        let is_alive = known.is_some_and(|known| known.liveness != NodeLiveness::Unreachable);
        let since = match nodes.unreachable_since.get(&node) {
            Some(since) => *since,
            // The node is only slow, or has just returned.
            None if is_alive => Instant::now(),
            None => *nodes.unreachable_since.entry(node).or_insert_with(Instant::now),
        };
        drop(nodes);
        self.timestamp(since)
    }

    /// When the grace period of an unreachable node began. It begins anew when the node's region returns from an
    /// outage, because the nodes of a region don't all return at the same moment.
    #[must_use]
    pub fn grace_since(&self, node: NodeId) -> TimestampMs {
        let returned = self.nodes().regions.reachable_since(node);
        let since = self.unreachable_since(node);
        returned.map_or(since, |returned| since.max(self.timestamp(returned)))
    }

    fn timestamp(&self, since: Instant) -> TimestampMs {
        let elapsed_ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
        TimestampMs(self.0.clock.now().get().saturating_sub(elapsed_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(liveness: NodeLiveness) -> KnownNode {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        KnownNode { liveness, zone: None, peer_address: address, ingress_address: address }
    }

    #[test]
    fn alive_peers_excludes_unreachable_and_removed_nodes() {
        let removed = NodeBlocklist::default();
        let table = LivenessTable::new(NodeId(1), Clock::system(), removed.clone());
        let nodes = [1, 2, 3, 4].map(|id| (NodeId(id), known(NodeLiveness::Alive)));
        table.set_known(nodes.into());
        assert_eq!(table.alive_peers(), [2, 3, 4].map(NodeId).into());
        table.set_reachable(NodeId(2), false);
        removed.extend([NodeId(3)]);
        assert_eq!(table.alive_peers(), [NodeId(4)].into());
        table.set_reachable(NodeId(2), true);
        assert_eq!(table.alive(), [1, 2, 4].map(NodeId).into());
    }

    #[test]
    fn loopback_address_is_only_for_clients_on_the_same_host() {
        let table = LivenessTable::new(NodeId(1), Clock::system(), NodeBlocklist::default());
        let node = |peer: [u8; 4], ingress: [u8; 4]| KnownNode {
            peer_address: (peer, 1).into(),
            ingress_address: (ingress, 2).into(),
            ..known(NodeLiveness::Alive)
        };
        let (own_host, other_host, loopback) = ([10, 0, 0, 1], [10, 0, 0, 2], [127, 0, 0, 1]);
        table.set_known(BTreeMap::from([
            (NodeId(1), node(own_host, loopback)),
            (NodeId(2), node(own_host, loopback)),
            (NodeId(3), node(other_host, loopback)),
            (NodeId(4), node(other_host, other_host)),
        ]));
        let address = |id| table.client_address(NodeId(id));
        assert_eq!(address(1), None, "clients are connected to this node already");
        assert_eq!(address(2), Some((loopback, 2).into()));
        assert_eq!(address(3), None);
        assert_eq!(address(4), Some((other_host, 2).into()));
        table.set_reachable(NodeId(4), false);
        assert_eq!(address(4), None);
    }

    #[tokio::test(start_paused = true)]
    async fn grace_begins_anew_when_a_region_returns() {
        const MINUTE: std::time::Duration = std::time::Duration::from_secs(60);
        let table = LivenessTable::new(NodeId(1), Clock::system(), NodeBlocklist::default());
        table.set_known([1, 2, 3, 4].map(|id| (NodeId(id), known(NodeLiveness::Alive))).into());
        let regions = (1..).map(NodeId).zip(["eu", "eu", "us", "us"]);
        table.set_regions(regions.map(|(node, region)| (node, region.parse().ok())));
        let minutes = |id| {
            let since = table.grace_since(NodeId(id));
            (Clock::system().now().get().saturating_sub(since.get()) + 30_000) / 60_000
        };
        [2, 3, 4].into_iter().for_each(|id| table.set_reachable(NodeId(id), false));
        tokio::time::advance(MINUTE * 5).await;
        assert_eq!([2, 3, 4].map(minutes), [5, 5, 5]);
        table.set_reachable(NodeId(3), true);
        tokio::time::advance(MINUTE).await;
        assert_eq!([2, 4].map(minutes), [6, 1]);
    }

    #[test]
    fn asking_since_when_does_not_make_a_node_unreachable() {
        let table = LivenessTable::new(NodeId(1), Clock::system(), NodeBlocklist::default());
        table.set_known([(NodeId(2), known(NodeLiveness::Alive))].into());
        let _ = table.unreachable_since(NodeId(2));
        assert_eq!(table.alive_peers(), [NodeId(2)].into());
    }
}
