//! What a request between nodes consists of.

use std::sync::Arc;

use serde::{Serialize, de::DeserializeOwned};
use stead_model::{FormatLevel, NodeId, TraceId};
use tokio::time::Instant;

use crate::wire::Wire;

/// A kind of request. Its fields are sent in their order, so they never change. See [`define_request!`].
pub trait Request: Serialize + DeserializeOwned + Clone + Send + Sync + 'static {
    /// Identifies the kind on the wire. A tag is never changed or used again.
    const TAG: u32;
    /// The first format level whose nodes know the request.
    const LEVEL: FormatLevel;
    /// Identifies the reply's type on the wire. Requests with the same type of reply may share it.
    const REPLY_TAG: u32;
    /// Whether a node that was removed from the cluster gets a reply.
    const IS_OPEN_TO_REMOVED_NODES: bool = false;

    /// What the caller gets.
    type Reply: Wire + Send + 'static;

    /// The traces whose header `tracestate` the receiver needs.
    fn traces(&self) -> impl Iterator<Item = TraceId> {
        std::iter::empty()
    }
}

/// The part of a node that serves a kind of request.
pub trait Handler<R: Request>: Send + Sync + 'static {
    /// Serves a request of any node, this one included.
    fn handle(self: Arc<Self>, request: R, call: Call) -> impl Future<Output = R::Reply> + Send;

    /// Why a request of another node is not executed.
    fn refusal(&self, _request: &R) -> Option<&'static str> {
        None
    }
}

/// The circumstances of a request.
#[derive(Debug, Clone, Copy)]
pub struct Call {
    /// The sender.
    pub from: NodeId,
    /// When the sender stops waiting.
    pub deadline: Instant,
}

/// Implements [`Request`]: `define_request!(Timers, tag 10, since FIRST, reply 9 => Reply)`. Further items of the
/// trait may follow.
macro_rules! define_request {
    ($name:ty, tag $tag:literal, since $level:ident, reply $reply_tag:literal => $reply:ty $(, $($item:item)*)?) => {
        impl $crate::rpc::request::Request for $name {
            const TAG: u32 = $tag;
            const LEVEL: stead_model::FormatLevel = stead_model::FormatLevel::$level;
            const REPLY_TAG: u32 = $reply_tag;
            type Reply = $reply;
            $($($item)*)?
        }
    };
}
pub(crate) use define_request;

/// Converts a count that another node has sent.
pub fn to_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}
