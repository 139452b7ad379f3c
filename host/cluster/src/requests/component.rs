//! Return a part of a stored component, from an offset on. `None` if the receiver doesn't have it.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_model::ComponentHash;
use stead_node::{TypeCatalog, run_blocking};

use crate::{
    rpc::request::{Call, Handler, define_request, to_usize},
    wire::own_form,
};

const PART_BYTES_MAX: usize = 512 << 10;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Component {
    pub component: ComponentHash,
    pub offset: u64,
}

define_request!(Component, tag 23, since FIRST, reply 21 => Reply);
type Reply = Option<ComponentPart>;

impl Handler<Component> for dyn TypeCatalog {
    async fn handle(self: Arc<Self>, request: Component, _: Call) -> Reply {
        let read = run_blocking(move || self.component(request.component)).await;
        let bytes = Bytes::from(read.ok()?.ok()??);
        let start = to_usize(request.offset).min(bytes.len());
        let end = start.saturating_add(PART_BYTES_MAX).min(bytes.len());
        Some(ComponentPart { total_bytes: bytes.len() as u64, bytes: bytes.slice(start..end) })
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ComponentPart {
    /// The bytes from the requested offset on.
    pub bytes: Bytes,
    /// The size of the whole component.
    pub total_bytes: u64,
}

own_form!(ComponentPart);
