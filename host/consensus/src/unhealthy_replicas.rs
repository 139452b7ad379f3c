//! Replicas that reject appends although their node is alive: their storage has failed, or their
//! log contradicts the leader's.

use std::{collections::BTreeSet, sync::Arc};

use parking_lot::Mutex;
use stead_model::NodeId;

/// The nodes whose replicas of a group rejected the last append. Clones share the set.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnhealthyReplicas(Arc<Mutex<BTreeSet<NodeId>>>);

impl UnhealthyReplicas {
    pub(crate) fn set(&self, node: NodeId, is_unhealthy: bool) {
        let mut nodes = self.0.lock();
        let _ = if is_unhealthy { nodes.insert(node) } else { nodes.remove(&node) };
    }

    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.0.lock().contains(&node)
    }
}
