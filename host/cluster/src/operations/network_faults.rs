//! Fault injection: cuts this node off from others, to see how the cluster reacts.
//!
//! This node drops all datagrams to and from those nodes, and their connections fall silent. So both sides
//! detect the fault as they would detect a cut network. To cut off a region, each of its nodes blocks all others.

use std::collections::BTreeSet;

use stead_api::ClusterChangeError;
use stead_gossip::Gossip;
use stead_model::NodeId;
use stead_transport::BlockedPeers;

/// The most nodes that a node can be cut off from.
const NODES_MAX: usize = 1_000;

/// Drops all traffic between this node and some others.
pub struct NetworkFaults {
    pub(crate) is_enabled: bool,
    pub(crate) own_id: NodeId,
    pub(crate) gossip: Gossip,
    /// Checked by the transport.
    pub(crate) blocked: BlockedPeers,
}

impl NetworkFaults {
    /// Cuts this node off from `nodes`, and from no others.
    ///
    /// # Errors
    /// If fault injection is not enabled, or the nodes are invalid.
    pub fn set_blocked(&self, nodes: BTreeSet<NodeId>) -> Result<(), ClusterChangeError> {
        if !self.is_enabled {
            return Err(ClusterChangeError::Refused(
                "this node refuses network faults, because chaos.enabled is false; `stead up` \
                 starts nodes that accept them"
                    .into(),
            ));
        }
        if nodes.contains(&self.own_id) || nodes.len() > NODES_MAX {
            return Err(ClusterChangeError::Refused(format!(
                "a node can be cut off from at most {NODES_MAX} others, and not from itself"
            )));
        }
        let members = self.gossip.members();
        let members = members.members.iter().map(|member| &member.identity);
        let addresses =
            members.filter(|other| nodes.contains(&other.node)).map(|other| other.gossip);
        self.gossip
            .block(addresses.collect())
            .map_err(|error| ClusterChangeError::Unavailable(error.to_string()))?;
        match nodes.len() {
            0 => tracing::info!("fault injection: this node reaches all others again"),
            nodes => tracing::warn!(nodes, "fault injection: this node is cut off from others"),
        }
        self.blocked.set(nodes);
        Ok(())
    }
}
