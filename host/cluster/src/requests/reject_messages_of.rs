//! Stop communicating with nodes that are about to be removed.

use std::{collections::BTreeSet, sync::Arc};

use serde::{Deserialize, Serialize};
use stead_model::NodeId;

use crate::{
    membership::node_blocklist::NodeBlocklist,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RejectMessagesOf(pub BTreeSet<NodeId>);

define_request!(RejectMessagesOf, tag 29, since FIRST, reply 27 => ());

impl Handler<RejectMessagesOf> for NodeBlocklist {
    async fn handle(self: Arc<Self>, RejectMessagesOf(nodes): RejectMessagesOf, _: Call) {
        self.extend(nodes);
    }
}
