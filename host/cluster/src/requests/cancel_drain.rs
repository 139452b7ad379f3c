//! To the metadata leader: cancel the drain of a node.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{ClusterChangeError, DrainResponse};
use stead_model::NodeId;

use crate::{
    placement::drain::Drain,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CancelDrain {
    pub node: NodeId,
}

define_request!(CancelDrain, tag 20, since FIRST, reply 18 => Reply);
type Reply = Result<DrainResponse, ClusterChangeError>;

impl Handler<CancelDrain> for Drain {
    async fn handle(self: Arc<Self>, request: CancelDrain, _: Call) -> Reply {
        self.cancel(request.node).await
    }
}
