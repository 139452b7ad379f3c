//! Fault injection: peers that this node is cut off from.

use std::collections::BTreeSet;

use stead_model::NodeId;
use tokio::sync::watch;

/// The peers that this node is cut off from. Clones share the same set.
///
/// Their connections fall silent in both directions, as in a cut network: nothing is refused or
/// closed. If the cut ends before a connection times out, its data arrives late.
#[derive(Debug, Clone, Default)]
pub struct BlockedPeers(watch::Sender<BTreeSet<NodeId>>);

impl BlockedPeers {
    /// Cuts this node off from `nodes`, and from no others.
    pub fn set(&self, nodes: BTreeSet<NodeId>) {
        self.0.send_replace(nodes);
    }

    /// Waits for as long as a node is blocked. Cancel safe.
    pub(crate) async fn wait_for(&self, node: NodeId) {
        if self.0.borrow().contains(&node) {
            // This fails only without a sender.
            let _ = self.0.subscribe().wait_for(|nodes| !nodes.contains(&node)).await;
        }
    }
}
