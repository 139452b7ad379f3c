//! What a follower and its source send each other. Only clusters at the format level `REGIONS` have a standby.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_crdt::{ChunkCursor, Roster, VersionVector};
use stead_model::NodeId;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum PullRequest {
    /// Return the deltas that this version lacks.
    Deltas(VersionVector),
    /// Return the first part of a copy.
    Copy,
    /// Return a further part.
    Part(CopyPosition),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum PullReply {
    /// The primary has never had a collection.
    Unused,
    Deltas {
        source: Source,
        /// Encoded, in causal order. There are none if the source no longer has all that the follower lacks.
        deltas: Vec<Bytes>,
        /// Whether more deltas would follow if they fitted into the reply.
        is_cut: bool,
    },
    Copy {
        source: Source,
        part: CopyPart,
    },
    Part(CopyPart),
    /// The state of the copy is gone, or its node is.
    CopyExpired,
}

/// The copy of the node that replies. It fits its roster.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Source {
    pub roster: Roster,
    pub version: VersionVector,
    /// A follower may be behind its own followers. Any other source has just read from a majority.
    pub is_follower: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CopyPart {
    /// Encoded.
    pub chunks: Vec<Bytes>,
    pub next: Option<CopyPosition>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct CopyPosition {
    /// The node that keeps the state.
    pub node: NodeId,
    pub export: u64,
    pub cursor: ChunkCursor,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pulls_have_golden_bytes() {
        let lines = [
            stead_golden::samples::<PullRequest>("PullRequest", &[]),
            stead_golden::samples::<PullReply>("PullReply", &[]),
        ];
        stead_golden::check("golden/pulls.txt", &lines.concat());
    }
}
