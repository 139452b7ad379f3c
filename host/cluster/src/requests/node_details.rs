//! Return the receiver's health and details.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    operations::{
        node_details::{self, OwnDetails},
        node_health::{HealthReporter, NodeHealth},
    },
    rpc::request::{Call, Handler, define_request},
    wire::own_form,
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeDetails;

define_request!(NodeDetails, tag 41, since HANDOVER, reply 38 => Reply);
type Reply = (NodeHealth, node_details::NodeDetails);

impl Handler<NodeDetails> for (Arc<HealthReporter>, Arc<OwnDetails>) {
    async fn handle(self: Arc<Self>, _: NodeDetails, _: Call) -> Reply {
        (self.0.health(), self.1.report())
    }
}

own_form!(node_details::NodeDetails);
