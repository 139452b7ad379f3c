//! Return the receiver's counters.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::rpc::request::{Call, Handler, define_request};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeCounters;

define_request!(NodeCounters, tag 32, since FIRST, reply 30 => Reply);
type Reply = stead_api::NodeCounters;

impl Handler<NodeCounters> for dyn Fn() -> Reply + Send + Sync {
    async fn handle(self: Arc<Self>, _: NodeCounters, _: Call) -> Reply {
        self()
    }
}
