//! Remembers the nodes that have only just returned.
//!
//! Gossip reports a node of another region as alive before its connections are open, and a broken link may flap.
//! A transfer of leadership to such a node fails, and pauses the partition meanwhile.

use std::{collections::BTreeMap, time::Duration};

use stead_model::NodeId;
use stead_placement::NodeView;
use tokio::time::Instant;

/// How long a node must be back before it gets leaderships.
const RETURN_TIME: Duration = Duration::from_secs(2);

/// The nodes with a region that are unreachable, or were so within [`RETURN_TIME`].
#[derive(Debug, Default)]
pub struct ReturningNodes {
    last_unreachable: BTreeMap<NodeId, Instant>,
}

impl ReturningNodes {
    /// Takes note of the nodes' present states.
    pub fn update(&mut self, nodes: &BTreeMap<NodeId, NodeView>, now: Instant) {
        let unreachable =
            nodes.iter().filter(|(_, view)| view.region.is_some() && !view.state.is_alive());
        self.last_unreachable.extend(unreachable.map(|(node, _)| (*node, now)));
        self.last_unreachable.retain(|_, last| now.duration_since(*last) < RETURN_TIME);
    }

    /// The nodes that should get no leadership yet.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.last_unreachable.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use stead_model::TimestampMs;
    use stead_placement::NodeState;

    use super::*;

    #[test]
    fn node_with_a_region_counts_until_it_has_stayed() {
        let (mut returning, start) = (ReturningNodes::default(), Instant::now());
        let mut observe = |state, after: Duration| {
            let with_region = NodeView { region: "eu".parse().ok(), ..NodeView::new(state, None) };
            let nodes = [(NodeId(1), with_region), (NodeId(2), NodeView::new(state, None))];
            returning.update(&nodes.into(), start + after);
            Vec::from_iter(returning.nodes())
        };
        assert_eq!(observe(NodeState::Alive, Duration::ZERO), []);
        observe(NodeState::Unreachable { since: TimestampMs(0) }, Duration::ZERO);
        assert_eq!(observe(NodeState::Alive, RETURN_TIME / 2), [NodeId(1)]);
        assert_eq!(observe(NodeState::Alive, RETURN_TIME), []);
    }
}
