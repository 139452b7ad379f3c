//! The Paxos messages between nodes without a cluster. They are encoded with postcard and sent
//! in gossip packets.

use serde::{Deserialize, Serialize};
use stead_model::{ClusterId, NodeId};

/// The maximum size of an encoded message.
pub const MESSAGE_BYTES_MAX: usize = 256;

/// A ballot number. The round is compared first; the node makes ballots unique.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Ballot {
    /// The round, from 1.
    pub round: u64,
    /// The proposer.
    pub node: NodeId,
}

/// The value that the nodes agree on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct NewCluster {
    /// The new cluster's id.
    pub id: ClusterId,
    /// The only node that may create the cluster.
    pub creator: NodeId,
}

/// A message of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Phase 1 request: promise to reject all lower ballots.
    Prepare {
        /// The proposer's ballot.
        ballot: Ballot,
        /// The proposer's `expected-nodes` setting.
        expected_nodes: u32,
    },
    /// Phase 1 response: the sender promises it.
    Promise {
        /// The proposer's ballot.
        ballot: Ballot,
        /// The value that the sender accepted last, with its ballot.
        accepted: Option<(Ballot, NewCluster)>,
    },
    /// Phase 2 request: accept this value.
    Accept {
        /// The proposer's ballot.
        ballot: Ballot,
        /// The proposed value.
        value: NewCluster,
    },
    /// Phase 2 response: the sender accepted the value.
    Accepted {
        /// The proposer's ballot.
        ballot: Ballot,
    },
    /// Response to either phase: the sender has promised a higher ballot.
    Rejected {
        /// The proposer's ballot.
        ballot: Ballot,
        /// The higher ballot.
        promised: Ballot,
    },
    /// Response to phase 1: the sender's `expected-nodes` setting differs from the proposer's.
    ExpectedNodesDiffer {
        /// The proposer's ballot.
        ballot: Ballot,
        /// The sender's `expected-nodes` setting.
        expected_nodes: u32,
    },
    /// Notifies the creator that a majority accepted the value.
    Chosen {
        /// The chosen value.
        value: NewCluster,
    },
}

/// A message with its sender and receiver. A packet may reach another node than the receiver if
/// nodes exchange addresses, so the receiver is part of the packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The message.
    pub message: Message,
}

impl Envelope {
    /// Encodes the envelope for a gossip packet.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let bytes = postcard::to_allocvec(self).expect("all fields are numbers");
        assert!(bytes.len() <= MESSAGE_BYTES_MAX, "a message has a few numbers at most");
        bytes
    }

    /// Decodes an envelope. Returns nothing if the bytes are malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.len() > MESSAGE_BYTES_MAX {
            return None;
        }
        let (envelope, rest) = postcard::take_from_bytes(bytes).ok()?;
        rest.is_empty().then_some(envelope)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn envelope(message: Message) -> Envelope {
        Envelope { from: NodeId(1), to: NodeId(2), message }
    }

    #[test]
    fn messages_match_golden_bytes() {
        let ballot = Ballot { round: 300, node: NodeId(7) };
        let value = NewCluster { id: ClusterId(9), creator: NodeId(7) };
        for (message, bytes) in [
            (Message::Prepare { ballot, expected_nodes: 3 }, &[0, 172, 2, 7, 3][..]),
            (Message::Promise { ballot, accepted: None }, &[1, 172, 2, 7, 0]),
            (
                Message::Promise { ballot, accepted: Some((ballot, value)) },
                &[1, 172, 2, 7, 1, 172, 2, 7, 9, 7],
            ),
            (Message::Accept { ballot, value }, &[2, 172, 2, 7, 9, 7]),
            (Message::Accepted { ballot }, &[3, 172, 2, 7]),
            (Message::Rejected { ballot, promised: ballot }, &[4, 172, 2, 7, 172, 2, 7]),
            (Message::ExpectedNodesDiffer { ballot, expected_nodes: 5 }, &[5, 172, 2, 7, 5]),
            (Message::Chosen { value }, &[6, 9, 7]),
        ] {
            let golden = [&[1, 2], bytes].concat();
            assert_eq!(envelope(message).encode(), golden, "{message:?}");
            assert_eq!(Envelope::decode(&golden), Some(envelope(message)));
        }
    }

    #[test]
    fn every_variant_has_golden_bytes() {
        let lines = stead_golden::samples::<Envelope>("Envelope", &[]);
        stead_golden::check("golden/variants.txt", &lines);
    }

    #[test]
    fn malformed_bytes_are_rejected() {
        for bytes in [&[][..], &[1, 2, 7, 0], &[1, 2, 6, 9, 7, 0], &[1, 2, 0, 172], &[0xff; 300]] {
            assert_eq!(Envelope::decode(bytes), None, "{bytes:?}");
        }
    }

    #[test]
    fn largest_message_fits_the_maximum_size() {
        let ballot = Ballot { round: u64::MAX, node: NodeId(u128::MAX) };
        let value = NewCluster { id: ClusterId(u128::MAX), creator: NodeId(u128::MAX) };
        let message = Message::Promise { ballot, accepted: Some((ballot, value)) };
        let envelope = Envelope { from: ballot.node, to: ballot.node, message };
        assert_eq!(Envelope::decode(&envelope.encode()), Some(envelope));
    }
}
