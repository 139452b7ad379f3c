//! To the metadata leader: start to drain a node.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{ClusterChangeError, DrainResponse};
use stead_model::NodeId;

use crate::{
    placement::drain,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Drain {
    pub node: NodeId,
    pub force: bool,
}

define_request!(Drain, tag 19, since FIRST, reply 18 => Reply);
type Reply = Result<DrainResponse, ClusterChangeError>;

impl Handler<Drain> for drain::Drain {
    async fn handle(self: Arc<Self>, request: Drain, _: Call) -> Reply {
        self.start(request.node, request.force).await
    }
}
