//! Decisions about nodes: which are draining, which have departed, and which were removed for good.
//!
//! They have to outlive every node, so they are events in the metadata log.

use std::collections::{BTreeSet, VecDeque};

use stead_journal::StoredEvent;
use stead_model::{Event, NodeId};

use super::{
    fold::{MetadataFold, MetadataState},
    log::{MetadataChange, MetadataError, Stream, unreadable},
};

/// The most nodes that can drain at once, that one recovery can remove, and whose departure is remembered.
pub const DECISIONS_MAX: usize = 1_000;

/// The format of an event's body: this byte, then the node's id, big endian.
const FORMAT: u8 = 1;

/// A decision about a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// Move all replicas to other nodes.
    Drain,
    /// Let the node have replicas again.
    CancelDrain,
    /// Remove the node for good. It is refused if it returns with its data.
    Remove,
    /// The drained node is gone, and no group needs its disk. Since `FormatLevel::HANDOVER`.
    Depart,
}

impl Decision {
    const NAMES: [(Self, &str); 4] = [
        (Self::Drain, "drain"),
        (Self::CancelDrain, "cancel-drain"),
        (Self::Remove, "remove"),
        (Self::Depart, "depart"),
    ];

    fn event(self, node: NodeId) -> Event {
        let name = Self::NAMES.iter().find(|(decision, _)| *decision == self);
        let (_, name) = name.expect("every decision has a name");
        let mut body = vec![FORMAT];
        body.extend_from_slice(&node.get().to_be_bytes());
        Event { name: (*name).into(), body }
    }

    fn parse(name: &str, body: &[u8]) -> Result<(NodeId, Self), MetadataError> {
        let decision = Self::NAMES.iter().find(|(_, known)| *known == name);
        let (decision, _) =
            decision.ok_or_else(|| unreadable(format!("unknown node decision {name:?}")))?;
        let node = match body.split_first() {
            Some((&FORMAT, node)) => node.try_into().ok(),
            _ => None,
        };
        let node = node.ok_or_else(|| unreadable("a node decision has an unknown format"))?;
        Ok((NodeId(u128::from_be_bytes(node)), *decision))
    }
}

/// The result of all decisions so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeDecisions {
    /// The nodes that are draining.
    pub draining: BTreeSet<NodeId>,
    /// The nodes that were removed for good.
    pub removed: BTreeSet<NodeId>,
    /// The nodes that left without replicas, the latest last. If one returns, it gets no replica until
    /// [`Decision::CancelDrain`] has taken it off this list.
    pub departed: VecDeque<NodeId>,
}

impl NodeDecisions {
    /// A removed node stays removed.
    fn decide(&mut self, node: NodeId, decision: Decision) {
        self.departed.retain(|departed| *departed != node);
        match decision {
            Decision::Drain | Decision::Depart if self.removed.contains(&node) => {}
            Decision::Depart => {
                self.draining.remove(&node);
                if self.departed.len() >= DECISIONS_MAX {
                    self.departed.pop_front();
                }
                self.departed.push_back(node);
            }
            Decision::Drain => _ = self.draining.insert(node),
            Decision::CancelDrain => _ = self.draining.remove(&node),
            Decision::Remove => {
                self.draining.remove(&node);
                self.removed.insert(node);
            }
        }
    }
}

impl MetadataState for NodeDecisions {
    const STREAM: Stream = Stream::Nodes;

    fn apply(&mut self, event: &StoredEvent) -> Result<(), MetadataError> {
        let (node, decision) = Decision::parse(&event.name, &event.body)?;
        self.decide(node, decision);
        Ok(())
    }
}

/// Follows and records the decisions.
pub type NodeDecisionLog = MetadataFold<NodeDecisions>;

impl NodeDecisionLog {
    /// Appends decisions.
    ///
    /// # Errors
    /// As [`MetadataChange::append`].
    pub async fn record(
        &self,
        change: &MetadataChange,
        decisions: &[(NodeId, Decision)],
    ) -> Result<(), MetadataError> {
        let events = decisions.iter().map(|(node, decision)| decision.event(*node)).collect();
        change.append(Stream::Nodes, events).await?;
        self.refresh().await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decisions_are_encoded_as_format_1() {
        let node = NodeId(0x0102);
        let bytes: [u8; 17] = [1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2];
        for (decision, name) in Decision::NAMES {
            let event = decision.event(node);
            assert_eq!((event.name.as_ref(), event.body.as_slice()), (name, &bytes[..]));
            assert_eq!(Decision::parse(name, &bytes), Ok((node, decision)));
        }
        assert!(Decision::parse("leave", &bytes).is_err());
        assert!(Decision::parse("drain", &bytes[..16]).is_err());
        assert!(Decision::parse("drain", &[]).is_err());
        assert!(Decision::parse("drain", &[2; 17]).is_err());
    }

    #[test]
    fn every_decision_has_golden_bytes() {
        let lines = Decision::NAMES.map(|(decision, _)| {
            let event = decision.event(NodeId(0x0102));
            stead_golden::line(&format!("{decision:?} {}", event.name), &event.body)
        });
        stead_golden::check("golden/node-decisions.txt", &lines);
    }

    #[test]
    fn latest_departures_are_remembered_until_the_node_returns() {
        let mut decisions = NodeDecisions::default();
        for node in (0..=DECISIONS_MAX as u128).map(NodeId) {
            decisions.decide(node, Decision::Drain);
            decisions.decide(node, Decision::Depart);
        }
        assert!(decisions.draining.is_empty());
        assert_eq!(decisions.departed.len(), DECISIONS_MAX);
        assert_eq!(decisions.departed.front(), Some(&NodeId(1)));
        decisions.decide(NodeId(1), Decision::CancelDrain);
        assert_eq!(decisions.departed.front(), Some(&NodeId(2)));
    }

    #[test]
    fn removed_node_stays_removed() {
        let (mut decisions, node) = (NodeDecisions::default(), NodeId(1));
        decisions.decide(node, Decision::Drain);
        assert!(decisions.draining.contains(&node));
        decisions.decide(node, Decision::CancelDrain);
        assert_eq!(decisions, NodeDecisions::default());
        for decision in [Decision::Drain, Decision::Remove, Decision::CancelDrain, Decision::Drain]
        {
            decisions.decide(node, decision);
        }
        assert!(decisions.draining.is_empty() && decisions.removed.contains(&node));
    }
}
