//! What the copies of two nodes send each other.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_crdt::{ChunkCursor, Delta, Report, Roster};
use stead_model::NodeId;

/// A request to another node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Message {
    /// Apply what you can of this, and report what you have.
    Push {
        /// The version of the sender's roster.
        roster_version: u64,
        /// That roster, if the receiver may have an earlier one.
        roster: Option<Roster>,
        /// Encoded deltas, in causal order.
        deltas: Vec<Bytes>,
    },
    /// Return a chunk of your state.
    Chunk {
        /// The id of the earlier chunks. `None` for the first chunk.
        export: Option<u64>,
        /// Where the chunk begins.
        cursor: ChunkCursor,
    },
    /// An operator says that this absent node won't return.
    Forget(NodeId),
}

/// The reply to a [`Message`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    /// What the node has on its disk.
    Report {
        /// The node's report.
        report: Report,
        /// Its roster, if the sender has an earlier one.
        roster: Option<Roster>,
    },
    /// A chunk.
    Chunk {
        /// The id for the next chunks of the same state.
        export: u64,
        /// The encoded chunk.
        chunk: Bytes,
    },
    /// The node can't do that at present.
    Refused,
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("plain data can be encoded")
}

/// Each delta with its encoding, which the log and the disk keep.
pub(crate) fn decode_deltas(deltas: Vec<Bytes>) -> postcard::Result<Vec<(Delta, Bytes)>> {
    let decode = |bytes: Bytes| postcard::from_bytes(&bytes).map(|delta| (delta, bytes));
    deltas.into_iter().map(decode).collect()
}
