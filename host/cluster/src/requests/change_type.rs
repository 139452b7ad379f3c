//! To the metadata leader: deploy, roll back or undeploy a type. The reply is the change's sequence number in the metadata.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::DeployError;
use stead_model::SequenceNumber;
use stead_node::TypeChange;

use crate::{
    metadata::type_changes::TypeChanges,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ChangeType(pub TypeChange);

define_request!(ChangeType, tag 17, since FIRST, reply 16 => Reply);
type Reply = Result<SequenceNumber, DeployError>;

impl Handler<ChangeType> for TypeChanges {
    async fn handle(self: Arc<Self>, ChangeType(change): ChangeType, call: Call) -> Reply {
        self.make(call.from, change).await
    }
}
