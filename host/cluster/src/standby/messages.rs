//! The messages of a pair, between its clusters and within each. Since `FormatLevel::REGIONS`.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use stead_api::{PEER_MESSAGE_BYTES_MAX, StandbyError};
use stead_consensus::GroupStatus;
use stead_model::{
    ClusterId, ComponentHash, EntryId, FormatLevel, LogIndex, NodeId, PartitionId, TimestampMs,
};

use super::role::{Positions, Role};
use crate::{rpc::request::define_request, wire::own_form};

/// Each message has its sender's role, so nodes never act for an outdated generation of the other.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Message<T> {
    pub cluster: ClusterId,
    pub role: Role,
    pub body: T,
}

/// A message to a node of the same cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StandbyRequest(pub Message<Request>);

define_request!(StandbyRequest, tag 48, since REGIONS, reply 44 => Message<Reply>);
own_form!(Message<Reply>);

/// The last entry of each partition in a cut, and a node that has it.
pub type Cut = BTreeMap<PartitionId, (NodeId, EntryId)>;
/// For each partition: a node, the entry after which it reads, and the last index that it reads.
pub type WantedLogs = BTreeMap<PartitionId, (NodeId, EntryId, LogIndex)>;
/// Encoded entries; `None` if the log doesn't continue there. Partitions for which there was no room are left out.
pub type LogParts = BTreeMap<PartitionId, Option<Vec<Bytes>>>;

/// The last committed entry of each partition, with its time if the log still has it.
pub type LastEntries = BTreeMap<PartitionId, (EntryId, Option<TimestampMs>)>;

/// A request. A node passes it on if it names another node of its cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    /// Only exchanges the roles. The reply is a [`Report`].
    Meet,
    /// Asks for an [`Offer`].
    Cut(Follower),
    /// Asks for [`Reply::Logs`].
    Logs(WantedLogs),
    /// Asks for [`Reply::Export`].
    OpenExport(NodeId, PartitionId),
    /// Asks for the [`Reply::Chunks`] of an export from a number on.
    Chunks { node: NodeId, export: u64, first: u64 },
    /// Asks for the [`Reply::Components`] that the metadata names up to an index.
    Components(NodeId, LogIndex),
    /// Asks for the [`Reply::Component`] from an offset on.
    Component(ComponentHash, u64),
    /// Asks for [`Reply::Collections`]. Only the collections know what the bytes mean.
    Collections(Bytes),
    /// Ends the primary's logs for a promoter with these positions, and asks for the last [`Offer`].
    Seal(NodeId, Positions),

    // Only within a cluster:
    /// Asks whether the receiver has other entries in the place of these: [`Reply::Differs`].
    Compare(LastEntries),
    /// Holds new requests, and waits for earlier ones.
    Drain,
    /// Asks a sealed node for its [`Reply::Groups`].
    Groups,
    /// Stops following for the sender's promotion, and asks for a [`Report`].
    Halt,
    /// Ends the sender's [`Self::Halt`].
    Release,
    /// Has a halted node copy the sender's collections.
    CopyCollections,
    /// Makes the receiver the promoter, and asks for [`Reply::Promoted`].
    Promote { is_forced: bool },
}

/// What a follower has.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Follower {
    pub last: LastEntries,
    /// The entries are a cut, and the previous one was the same.
    pub is_idle: bool,
    /// What the follower and all that follow it have copied.
    pub copied: BTreeMap<PartitionId, LogIndex>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    Refused(String),
    Done,
    Report(Report),
    Offer(Offer),
    /// Whether the entries of a follower are not in the logs. In place of an offer, they are not.
    Differs(bool),
    Logs(LogParts),
    /// The id of an export.
    Export(u64),
    /// Chunks, and whether they are the last ones.
    Chunks(Vec<Bytes>, bool),
    /// Each component, and whether it is deployed.
    Components(BTreeMap<ComponentHash, bool>),
    /// The size of a component and a part of it; `None` if no node has it.
    Component(Option<(u64, Bytes)>),
    Collections(Bytes),
    /// The promoter for which the node is sealed, and its logs.
    Groups(NodeId, BTreeMap<PartitionId, GroupStatus>),
    /// The node is halted for another promoter.
    Busy(NodeId),
    Promoted(Result<Promoted, StandbyError>),
}

/// A cut with its first entries.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Offer {
    pub cut: Cut,
    /// The cut has each command that was acknowledged before the request arrived, plus this many microseconds.
    /// `None` if that is unknown.
    pub fresh_after_us: Option<i64>,
    /// The same by the sender's clock.
    pub time: TimestampMs,
    pub level: FormatLevel,
    pub logs: LogParts,
}

/// How far a node of a standby is.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Report {
    pub rank: RelayRank,
    pub committed: Positions,
    /// `None` without a cut.
    pub lag_ms: Option<u64>,
    /// Whether the node is a promoter at present.
    pub is_promoting: bool,
}

/// Of the nodes with the first rank, the one with the lowest id is the relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RelayRank {
    /// It stays the relay, so that the others keep their cuts meanwhile.
    Copying,
    HasCut,
    NoCut,
    /// It doesn't follow, has no link to the primary, or its journal has failed.
    Unable,
}

/// A promotion that has succeeded.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Promoted {
    pub lag_ms: u64,
    pub missing_nodes: Vec<NodeId>,
    pub duration_ms: u64,
}

/// Why a step between the nodes of a pair has failed, for operators.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Failure(pub(super) String);

impl Follower {
    pub fn committed(&self) -> Positions {
        self.last.iter().map(|(partition, (entry, _))| (*partition, *entry)).collect()
    }
}

impl Failure {
    pub(super) fn of(reason: impl ToString) -> Self {
        Self(reason.to_string())
    }

    pub(super) fn unexpected_reply() -> Self {
        Self::of("the reply doesn't fit the request; run the same release on both clusters")
    }

    pub(super) fn refused(self) -> StandbyError {
        StandbyError::Refused(self.0)
    }
}

impl From<stead_journal::JournalError> for Failure {
    fn from(error: stead_journal::JournalError) -> Self {
        Self::of(error)
    }
}

/// Encodes a message for the other cluster: the level of its form, then its size, then the compressed message.
pub fn encode(message: &Message<impl Serialize>) -> Bytes {
    let plain = postcard::to_stdvec(message).expect("plain data can be encoded");
    let level = FormatLevel::REGIONS.0.to_le_bytes();
    [&level, lz4_flex::compress_prepend_size(&plain).as_slice()].concat().into()
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<Message<T>, Failure> {
    let invalid = || Failure::of("a message of the other cluster can't be read");
    let (level, bytes) = bytes.split_first_chunk().ok_or_else(invalid)?;
    let level = u16::from_le_bytes(*level);
    if level != FormatLevel::REGIONS.0 {
        return Err(Failure(format!(
            "a message of the other cluster has the unknown form {level}; upgrade this cluster"
        )));
    }
    let (size, bytes) = lz4_flex::block::uncompressed_size(bytes).map_err(|_| invalid())?;
    if size > PEER_MESSAGE_BYTES_MAX {
        return Err(invalid());
    }
    let plain = lz4_flex::decompress(bytes, size).map_err(|_| invalid())?;
    postcard::from_bytes(&plain).map_err(|_| invalid())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_of_the_other_cluster_is_checked() {
        let body = Request::Collections(vec![7; 10_000].into());
        let bytes = encode(&Message { cluster: ClusterId(1), role: Role::new_standby(), body });
        assert!(bytes.starts_with(&[7, 0]) && bytes.len() < 200, "compressed");
        let body = decode(&bytes).expect("valid").body;
        assert!(matches!(body, Request::Collections(bytes) if bytes.len() == 10_000));
        let huge = [&[7, 0, 255, 255, 255, 255], &bytes[6..]].concat();
        for invalid in [&[][..], &bytes[..bytes.len() - 1], &huge, &[8, 0, 0, 0, 0, 0]] {
            assert!(decode::<Request>(invalid).is_err());
        }
    }
}
