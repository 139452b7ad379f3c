//! To the metadata leader: deploy or delete a view. The reply is the version that is deployed after the change.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::ViewError;
use stead_model::SequenceNumber;

use crate::{
    metadata::view_changes::{ViewChange, ViewChanges},
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ChangeView(pub ViewChange);

define_request!(ChangeView, tag 18, since FIRST, reply 17 => Reply);
type Reply = Result<Option<SequenceNumber>, ViewError>;

impl Handler<ChangeView> for ViewChanges {
    async fn handle(self: Arc<Self>, ChangeView(change): ChangeView, _: Call) -> Reply {
        self.make(change).await
    }
}
