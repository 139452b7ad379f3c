//! The requests by which `stead backup` reads a cluster. They are encoded with postcard.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_model::{
    ComponentHash, EntryId, FormatLevel, LogIndex, NodeId, PartitionId, TimestampMs,
};

/// A request to any node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum BackupRequest {
    /// Determine a [`Cut`]. Nodes then retain each partition's log after the given index, or its whole log.
    Cut(BTreeMap<PartitionId, LogIndex>),
    /// Read a node's replica of a partition.
    Replica(NodeId, PartitionId, ReplicaRead),
    /// Return a component.
    Component(ComponentHash),
    /// Return the part of the collections that follows a position. An empty position begins a full copy. Only
    /// after [`BackupResponse::CutWithCollections`].
    Collections(Bytes),
}

/// What is read from a replica.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ReplicaRead {
    /// The committed entries after an entry, at most up to an index.
    Entries(EntryId, LogIndex),
    /// Open a consistent export of the store.
    OpenExport,
    /// The next chunk of an export.
    Chunk {
        /// The export's id.
        export: u64,
        /// The number of earlier chunks.
        index: u64,
    },
}

/// The response to a [`BackupRequest`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum BackupResponse {
    /// The cut.
    Cut(Cut),
    /// Encoded entries, and the id of the last entry.
    Entries(Vec<Bytes>, EntryId),
    /// The id of an export, and the last entry that it includes.
    Export(u64, EntryId),
    /// A chunk or a component.
    Bytes(Bytes),
    /// The log doesn't have the entries, the export has no more chunks, or no node has the component. Or the
    /// node can't continue at the position in the collections.
    Missing,
    /// The cut of a cluster that has collections. A program that would leave them out can't decode it.
    CutWithCollections(Cut),
    /// A part of the collections.
    Collections(CollectionsPart),
}

/// A part of a copy of the collections, or of their later updates. Only nodes know what the bytes mean.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CollectionsPart {
    /// Empty if nothing has changed.
    pub content: Bytes,
    /// Where the next part begins.
    pub position: Bytes,
    /// Whether the parts so far are up to date.
    pub is_last: bool,
}

/// A consistent cut: a position in each partition's log. Each message that was handled before the cut was also sent
/// before it. Each message that was completed before the cut was also handled before it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Cut {
    /// The id of the cluster, or of a single node.
    pub cluster: String,
    /// The cluster's format level.
    pub level: FormatLevel,
    /// The cut includes each command that was acknowledged before this time.
    pub time: TimestampMs,
    /// The leader and the last entry of each partition, including the metadata partition.
    pub partitions: BTreeMap<PartitionId, (NodeId, EntryId)>,
    /// The components of all versions of all types, and whether each is deployed at present.
    pub components: BTreeMap<ComponentHash, bool>,
}
