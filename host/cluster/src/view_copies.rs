//! Lets the views of a node fetch the copies that other nodes have.

use std::time::Duration;

use futures::future::BoxFuture;
use stead_model::NodeId;
use stead_views::{CopyPart, CopyRequest, CopySource};
use tokio::time::Instant;

use crate::{
    membership::liveness::LivenessTable,
    requests::{format_level::FormatLevel, view_copy::ViewCopy},
    rpc::{
        client::{RpcClient, RpcError},
        request::Request as _,
    },
};

/// How long another node may take to respond with a part.
const PART_TIMEOUT: Duration = Duration::from_secs(10);

/// The copies on the other nodes.
pub(crate) struct ViewCopies {
    pub liveness: LivenessTable,
    pub rpc: RpcClient,
}

impl ViewCopies {
    async fn call(&self, node: NodeId, request: CopyRequest) -> Result<CopyPart, RpcError> {
        let deadline = Instant::now() + PART_TIMEOUT;
        // A new node may know the views before it knows the cluster's level, so it asks for that.
        if request.offset == 0
            && self.rpc.call(node, FormatLevel, deadline).await?.cluster < ViewCopy::LEVEL
        {
            return Ok(CopyPart::Absent);
        }
        self.rpc.call_if(true, node, ViewCopy(request), deadline).await
    }
}

impl CopySource for ViewCopies {
    fn nodes(&self) -> Vec<NodeId> {
        self.liveness.alive_peers().into_iter().collect()
    }

    fn request(&self, node: NodeId, request: CopyRequest) -> BoxFuture<'_, CopyPart> {
        Box::pin(async move {
            self.call(node, request)
                .await
                .unwrap_or_else(|error| CopyPart::Failed(error.to_string()))
        })
    }
}
