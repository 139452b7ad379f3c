//! Fetch a component from the sender, and store it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::DeployError;
use stead_model::ComponentHash;

use crate::{
    metadata::type_sync::TypeSync,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoreComponent(pub ComponentHash);

define_request!(StoreComponent, tag 24, since FIRST, reply 22 => Reply);
type Reply = Result<(), DeployError>;

impl Handler<StoreComponent> for TypeSync {
    async fn handle(
        self: Arc<Self>,
        StoreComponent(component): StoreComponent,
        call: Call,
    ) -> Reply {
        self.ensure_component(component, Some(call.from)).await
    }
}
