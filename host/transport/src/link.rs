//! What the regions of two nodes mean for a connection between them.

use std::sync::Arc;

use stead_model::{LinkDelay, NodeId, Region};

use crate::{BlockedPeers, TransportConfig, traffic::RegionCounters};

/// The properties of one connection that follow from its handshake.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) node: NodeId,
    /// The peer's region.
    pub(crate) region: Option<Region>,
    pub(crate) is_compressed: bool,
    pub(crate) counters: Arc<RegionCounters>,
    /// Fault injection.
    pub(crate) delay: Option<LinkDelay>,
    /// Fault injection.
    pub(crate) blocked: BlockedPeers,
}

impl Link {
    /// Waits for as long as this node is cut off from the peer.
    pub(crate) async fn wait_while_blocked(&self) {
        self.blocked.wait_for(self.node).await;
    }

    #[cfg(test)]
    pub(crate) fn for_test(is_compressed: bool) -> Self {
        let (region, counters, delay, blocked) = Default::default();
        Self { node: NodeId(1), region, is_compressed, counters, delay, blocked }
    }
}

impl TransportConfig {
    /// Whether this node and a peer are known to be in different regions.
    pub(crate) fn is_other_region(&self, peer: Option<&Region>) -> bool {
        self.region.as_ref().zip(peer).is_some_and(|(own, peer)| own != peer)
    }

    /// The injected delay to the nodes of a region.
    pub(crate) fn delay_to(&self, peer: Option<&Region>) -> Option<LinkDelay> {
        self.delays.as_ref()?.to(peer?)
    }
}
