//! Return whether the sender may be in the cluster with the data that it has.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    membership::node_blocklist::NodeBlocklist,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CheckAdmission;

define_request!(CheckAdmission, tag 28, since FIRST, reply 26 => bool,
    const IS_OPEN_TO_REMOVED_NODES: bool = true;
);

impl Handler<CheckAdmission> for NodeBlocklist {
    async fn handle(self: Arc<Self>, _: CheckAdmission, call: Call) -> bool {
        !self.contains(call.from)
    }
}
