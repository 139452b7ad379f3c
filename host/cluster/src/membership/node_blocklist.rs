//! A set of nodes that this node doesn't communicate with.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::RwLock;
use stead_model::NodeId;

/// The blocked nodes. Clones share the same set. Checked for every message, so an empty list
/// costs one atomic load.
#[derive(Debug, Clone, Default)]
pub struct NodeBlocklist(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    has_nodes: AtomicBool,
    nodes: RwLock<BTreeSet<NodeId>>,
}

impl NodeBlocklist {
    /// Whether a node is blocked.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.0.has_nodes.load(Ordering::Acquire) && self.0.nodes.read().contains(&node)
    }

    /// Blocks these nodes, too.
    pub fn extend(&self, nodes: impl IntoIterator<Item = NodeId>) {
        let mut blocked = self.0.nodes.write();
        blocked.extend(nodes);
        self.0.has_nodes.store(!blocked.is_empty(), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clones_share_the_blocked_nodes() {
        let blocklist = NodeBlocklist::default();
        assert!(!blocklist.contains(NodeId(1)));
        blocklist.extend([NodeId(1), NodeId(2)]);
        assert!(blocklist.contains(NodeId(1)) && blocklist.clone().contains(NodeId(2)));
        assert!(!blocklist.contains(NodeId(3)));
        blocklist.extend([NodeId(3)]);
        assert!(blocklist.contains(NodeId(3)));
    }
}
