//! Gives a new node the copy of a view that another node has.
//!
//! The journal can't replace that copy: retention may have dropped events that the view has applied. The copy has
//! its positions in the feeds, so the new node continues from there.

mod export;
mod import;

use bytes::Bytes;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::{NodeId, SequenceNumber, ViewName};

pub(crate) use self::{export::Exports, import::Import};

/// Asks for a part of a view's database. The offset 0 begins a transfer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CopyRequest {
    /// The view.
    pub view: ViewName,
    /// The version that the copy must have.
    pub version: SequenceNumber,
    /// The first byte.
    pub offset: u64,
}

/// The response to a [`CopyRequest`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum CopyPart {
    /// The node has no complete copy of this version.
    Absent,
    /// The node prepares the transfer. Ask again.
    Pending,
    /// The transfer has ended for this reason, and can be begun again.
    Failed(String),
    /// A part of the database.
    Bytes {
        /// The bytes from the requested offset on.
        bytes: Bytes,
        /// The size of the whole database.
        total_bytes: u64,
    },
}

/// The other nodes of the cluster.
pub trait CopySource: Send + Sync + 'static {
    /// The nodes that may have copies.
    fn nodes(&self) -> Vec<NodeId>;

    /// Sends a request to a node.
    fn request(&self, node: NodeId, request: CopyRequest) -> BoxFuture<'_, CopyPart>;
}
