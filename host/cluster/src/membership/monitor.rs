//! Watches gossip and the transport, and forwards changes to the liveness table, to consensus,
//! and between the two.
//!
//! When a process dies, its connections break at once. Gossip detects nodes that stop responding
//! for other reasons. Both are hints: they tell when to start an election, and where to connect.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use stead_api::NodeLiveness;
use stead_consensus::Consensus;
use stead_gossip::{
    Gossip, Identity, Liveness, MemberList, MembershipEvent, SequencedEvent, Update,
};
use stead_model::NodeId;
use stead_transport::{DisconnectKind, PeerEvent, PeerEvents, Transport};
use tokio::time::Instant;

use super::{
    duplicate_node::DuplicateNode,
    liveness::{KnownNode, LivenessTable},
};
use crate::metadata::format_level::ClusterLevel;

/// How often the member list is read even without an event.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the transport keeps connecting to an unreachable node. If the node returns later,
/// gossip reports it.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// Watches the other nodes.
pub(crate) struct Monitor {
    pub own_id: NodeId,
    pub gossip: Gossip,
    pub transport: Arc<Transport>,
    pub consensus: Consensus,
    pub liveness: LivenessTable,
    pub duplicate: Arc<DuplicateNode>,
    pub level: Arc<ClusterLevel>,
}

/// What the monitor has forwarded.
#[derive(Default)]
struct Peers {
    /// The transport's peers.
    addresses: BTreeMap<NodeId, SocketAddr>,
    /// Nodes whose connection broke, until they are connected again.
    disconnected: BTreeSet<NodeId>,
    /// When peers went down. The transport still tries to connect to them.
    down_since: BTreeMap<NodeId, Instant>,
}

impl Monitor {
    /// Watches for as long as the node runs.
    pub async fn run(self, mut events: PeerEvents) {
        let (members, mut updates) = self.gossip.subscribe();
        let mut peers = Peers::default();
        self.update(&mut peers, &members);
        let mut poll = tokio::time::interval(POLL_INTERVAL);
        loop {
            tokio::select! {
                update = updates.next() => {
                    let Some(update) = update else { return };
                    self.handle_update(update);
                    self.update(&mut peers, &self.gossip.members());
                }
                event = events.next() => {
                    let Some(event) = event else { return };
                    self.handle_peer_event(&mut peers, &event);
                }
                _ = poll.tick() => self.update(&mut peers, &self.gossip.members()),
            }
        }
    }

    fn handle_update(&self, update: Update) {
        let Update::Event(SequencedEvent { event, .. }) = update else { return };
        match event {
            MembershipEvent::DuplicateNode(other) => {
                self.duplicate.report(other.gossip, Instant::now());
            }
            MembershipEvent::Rejoined(_) => self.duplicate.clear(),
            _ => {}
        }
    }

    /// Forwards the changes of the member list.
    fn update(&self, peers: &mut Peers, members: &MemberList) {
        self.liveness.set_known(known_nodes(members));
        self.liveness.pass_regions_to(&self.consensus, self.level.report().cluster);
        for member in &members.members {
            let (node, address) = (member.identity.node, member.identity.peer);
            if node == self.own_id {
                continue;
            }
            let is_up = member.liveness != Liveness::Down;
            if is_up && peers.addresses.get(&node) != Some(&address) {
                match self.transport.set_peer(node, address) {
                    Ok(()) => _ = peers.addresses.insert(node, address),
                    Err(error) => tracing::warn!(node = %node.short(), %error, "a node is ignored"),
                }
            }
            self.set_reachable(node, is_up && !peers.disconnected.contains(&node));
        }
        self.remove_lost_peers(peers, members);
    }

    /// Stops connecting to nodes that have been down for a while: they were probably replaced,
    /// and another node may have their address.
    fn remove_lost_peers(&self, peers: &mut Peers, members: &MemberList) {
        let up: BTreeSet<NodeId> = members.alive().map(|member| member.identity.node).collect();
        peers.down_since.retain(|node, _| !up.contains(node));
        let down: Vec<NodeId> =
            peers.addresses.keys().filter(|node| !up.contains(node)).copied().collect();
        for node in down {
            let since = peers.down_since.entry(node).or_insert_with(Instant::now);
            if since.elapsed() >= RECONNECT_TIMEOUT {
                peers.down_since.remove(&node);
                peers.addresses.remove(&node);
                peers.disconnected.remove(&node);
                self.transport.remove_peer(node);
            }
        }
    }

    fn handle_peer_event(&self, peers: &mut Peers, event: &PeerEvent) {
        match event {
            PeerEvent::Connected { node, .. } => {
                peers.disconnected.remove(node);
                self.set_reachable(*node, true);
            }
            PeerEvent::Unreachable { node, kind, reason } => {
                tracing::info!(node = %node.short(), %reason, "a node is unreachable");
                // If the node is only silent, gossip decides.
                let _ = self.gossip.probe_now(*node);
                if matches!(
                    kind,
                    DisconnectKind::Reset | DisconnectKind::Refused | DisconnectKind::Closed
                ) {
                    peers.disconnected.insert(*node);
                    self.set_reachable(*node, false);
                }
            }
        }
    }

    fn set_reachable(&self, node: NodeId, is_reachable: bool) {
        self.liveness.set_reachable(node, is_reachable);
        self.consensus.set_liveness(node, is_reachable);
    }
}

/// The nodes of a member list, this node included.
pub(crate) fn known_nodes(members: &MemberList) -> BTreeMap<NodeId, KnownNode> {
    let others = members.members.iter().map(|member| (&member.identity, member.liveness));
    let own = std::iter::once((&members.own, Liveness::Alive));
    let known = |(identity, liveness): (&Identity, Liveness)| {
        let zone = identity.zone.as_str();
        let known = KnownNode {
            liveness: match liveness {
                Liveness::Alive => NodeLiveness::Alive,
                Liveness::Suspect => NodeLiveness::Suspect,
                Liveness::Down => NodeLiveness::Unreachable,
            },
            zone: (!zone.is_empty()).then(|| zone.to_owned()),
            peer_address: identity.peer,
            ingress_address: identity.ingress,
        };
        (identity.node, known)
    };
    others.chain(own).map(known).collect()
}
