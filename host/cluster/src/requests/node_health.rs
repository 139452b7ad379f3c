//! Return the receiver's health.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    operations::node_health::{self, HealthReporter},
    rpc::request::{Call, Handler, define_request},
    wire::own_form,
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeHealth;

define_request!(NodeHealth, tag 27, since FIRST, reply 25 => Reply);
type Reply = node_health::NodeHealth;

impl Handler<NodeHealth> for HealthReporter {
    async fn handle(self: Arc<Self>, _: NodeHealth, _: Call) -> Reply {
        self.health()
    }
}

own_form!(Reply);
