//! The messages between the replicas of a group.

use serde::{Deserialize, Serialize};

/// A message is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid Raft message: {0}")]
pub(crate) struct MessageError(pub(crate) String);

impl MessageError {
    /// The response doesn't fit the request.
    pub(crate) fn unexpected(response: &Response) -> Self {
        Self(format!("unexpected response {response:?}"))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WireVote {
    pub(crate) term: u64,
    pub(crate) node: u128,
    pub(crate) committed: bool,
}

/// An entry's term and index. Index 0 means before the first entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WireEntryId {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

/// A message from one node to another.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    /// A request to the replica of this partition.
    ToReplica(u16, Request),
    /// The groups that the sender leads, with their terms: one heartbeat for all groups.
    Heartbeat(Vec<(u16, u64)>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Append {
        vote: WireVote,
        previous: WireEntryId,
        entries: Vec<WireBytes>,
        committed: WireEntryId,
    },
    Vote {
        vote: WireVote,
        last: WireEntryId,
        by_transfer: bool,
    },
    /// Asks whether the replica would vote for the sender.
    PreVote {
        last: WireEntryId,
    },
    /// The leader of this term asks the replica to start an election, if its log ends at `last`.
    TimeoutNow {
        term: u64,
        last: WireEntryId,
    },
    /// A chunk of a snapshot. Chunk 0 begins the transfer.
    SnapshotChunk {
        id: u64,
        index: u64,
        rows: WireBytes,
    },
    /// Installs a snapshot whose chunks were all sent.
    InstallSnapshot {
        id: u64,
        vote: WireVote,
        last: WireEntryId,
        membership_entry: WireEntryId,
        membership: WireBytes,
    },
    /// Asks how many chunks of a snapshot were received.
    SnapshotProgress {
        id: u64,
    },
    /// The leader of this term asks whether the replica has not voted in a later term.
    ConfirmTerm {
        term: u64,
    },
    /// The leader asks the replica to send its store to another replica, once it includes `last`. Repeated
    /// with the same id until the transfer ends. Needs [`REGIONS`](stead_model::FormatLevel::REGIONS).
    SendSnapshot {
        id: u64,
        to: u128,
        vote: WireVote,
        last: WireEntryId,
    },
}

impl Request {
    /// The size of an append's entries. 0 for other requests.
    pub(crate) fn entry_bytes(&self) -> usize {
        let Self::Append { entries, .. } = self else { return 0 };
        entries.iter().map(|entry| entry.0.len()).sum()
    }
}

/// An encoded entry, an encoded membership, or rows of a store.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WireBytes(#[serde(with = "bytes")] pub(crate) Vec<u8>);

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Response {
    Appended,
    /// Entries were appended only up to this one.
    PartiallyAppended(WireEntryId),
    Conflict,
    HigherVote(WireVote),
    Voted {
        vote: WireVote,
        granted: bool,
        last: WireEntryId,
    },
    PreVote(bool),
    /// The result of `TimeoutNow`.
    TransferElection(TransferElection),
    HeartbeatReceived,
    /// The replica rejected the request or could not carry it out.
    Failed(String),
    ChunkReceived,
    /// The snapshot was installed, or the replica had caught up meanwhile.
    SnapshotInstalled(WireVote),
    /// The number of chunks received; 0 for an unknown snapshot.
    SnapshotProgress(u64),
    /// The response to `ConfirmTerm`.
    TermConfirmed(bool),
    /// The response to `SendSnapshot` while the transfer continues.
    SendingSnapshot,
}

/// What a replica did when the leader asked it to start an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TransferElection {
    Started,
    /// The replica lacks entries, or could not get enough pre-votes. The leader may ask again.
    NotReady,
    /// The replica's node is stopping, or can't serve the partition.
    Refused,
}

mod bytes {
    //! Serializes bytes in one piece. serde's default serializes them one by one.
    use serde::{Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytes)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Vec<u8>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
                Ok(bytes.to_vec())
            }
        }
        from.deserialize_bytes(Visitor)
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("messages are always encodable")
}

pub(crate) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, MessageError> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        Ok((_, surplus)) => Err(MessageError(format!("{} surplus bytes", surplus.len()))),
        Err(error) => Err(MessageError(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_have_golden_encodings() {
        let vote = WireVote { term: 300, node: 2, committed: true };
        let at = |term, index| WireEntryId { term, index };
        let append = Request::Append {
            vote,
            previous: at(1, 4),
            entries: vec![WireBytes(vec![9, 8])],
            committed: at(1, 3),
        };
        let cases: [(Message, &[u8]); 9] = [
            (
                Message::ToReplica(300, append),
                &[0, 172, 2, 0, 172, 2, 2, 1, 1, 4, 1, 2, 9, 8, 1, 3],
            ),
            (
                Message::ToReplica(1, Request::Vote { vote, last: at(1, 4), by_transfer: true }),
                &[0, 1, 1, 172, 2, 2, 1, 1, 4, 1],
            ),
            (Message::ToReplica(1, Request::PreVote { last: at(1, 4) }), &[0, 1, 2, 1, 4]),
            (
                Message::ToReplica(1, Request::TimeoutNow { term: 7, last: at(1, 4) }),
                &[0, 1, 3, 7, 1, 4],
            ),
            (Message::Heartbeat(vec![(1, 2)]), &[1, 1, 1, 2]),
            (
                Message::ToReplica(
                    1,
                    Request::SnapshotChunk { id: 5, index: 6, rows: WireBytes(vec![9]) },
                ),
                &[0, 1, 4, 5, 6, 1, 9],
            ),
            (
                Message::ToReplica(
                    1,
                    Request::InstallSnapshot {
                        id: 5,
                        vote,
                        last: at(1, 4),
                        membership_entry: at(1, 1),
                        membership: WireBytes(vec![7]),
                    },
                ),
                &[0, 1, 5, 5, 172, 2, 2, 1, 1, 4, 1, 1, 1, 7],
            ),
            (Message::ToReplica(1, Request::SnapshotProgress { id: 300 }), &[0, 1, 6, 172, 2]),
            (Message::ToReplica(1, Request::ConfirmTerm { term: 300 }), &[0, 1, 7, 172, 2]),
        ];
        for (message, bytes) in cases {
            assert_eq!(encode(&message), bytes, "{message:?}");
            let decoded: Message = decode(bytes).expect("a message");
            assert_eq!(format!("{decoded:?}"), format!("{message:?}"));
        }
        let responses: [(Response, &[u8]); 13] = [
            (Response::Appended, &[0]),
            (Response::PartiallyAppended(at(1, 4)), &[1, 1, 4]),
            (Response::Conflict, &[2]),
            (Response::HigherVote(vote), &[3, 172, 2, 2, 1]),
            (Response::Voted { vote, granted: true, last: at(1, 4) }, &[4, 172, 2, 2, 1, 1, 1, 4]),
            (Response::PreVote(true), &[5, 1]),
            (Response::TransferElection(TransferElection::Refused), &[6, 2]),
            (Response::HeartbeatReceived, &[7]),
            (Response::Failed("no".into()), &[8, 2, b'n', b'o']),
            (Response::ChunkReceived, &[9]),
            (Response::SnapshotInstalled(vote), &[10, 172, 2, 2, 1]),
            (Response::SnapshotProgress(300), &[11, 172, 2]),
            (Response::TermConfirmed(true), &[12, 1]),
        ];
        for (response, bytes) in responses {
            assert_eq!(encode(&response), bytes, "{response:?}");
            assert_eq!(decode::<Response>(bytes).expect("a response"), response);
        }
    }

    #[test]
    fn every_variant_has_golden_bytes() {
        let lines = [
            stead_golden::samples::<Message>("Message", &[]),
            stead_golden::samples::<Response>("Response", &[]),
        ];
        stead_golden::check("golden/variants.txt", &lines.concat());
    }

    #[test]
    fn invalid_message_is_rejected() {
        assert!(decode::<Message>(&[]).is_err());
        assert!(decode::<Message>(&[9, 9]).is_err());
        assert!(decode::<Message>(&[1, 1, 1, 2, 0]).is_err());
        // A length without its bytes must not allocate memory.
        assert!(decode::<Message>(&[1, 0xff, 0xff, 0xff, 0xff, 0x0f]).is_err());
    }
}
