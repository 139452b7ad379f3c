//! Return a part of the receiver's copy of a view.

use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use stead_views::{CopyPart, CopyRequest, Views};

use crate::rpc::request::{Call, Handler, define_request};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ViewCopy(pub CopyRequest);

define_request!(ViewCopy, tag 42, since HANDOVER, reply 39 => Reply);
type Reply = CopyPart;

impl Handler<ViewCopy> for OnceLock<Arc<Views>> {
    async fn handle(self: Arc<Self>, ViewCopy(request): ViewCopy, call: Call) -> Reply {
        match self.get() {
            Some(views) => views.copy_part(call.from, request).await,
            None => CopyPart::Absent,
        }
    }
}
