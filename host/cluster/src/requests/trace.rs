//! To the leader of some partitions: return their commands that belong to one of the traces.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, TracedCommand};
use stead_model::{PartitionId, TraceId};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request, to_usize},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Trace {
    pub partitions: Vec<PartitionId>,
    pub ids: Vec<TraceId>,
    pub count_max: u64,
}

define_request!(Trace, tag 6, since FIRST, reply 5 => Reply);
type Reply = Result<Vec<TracedCommand>, CallError>;

impl<G: ActorGuests> Handler<Trace> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: Trace, _: Call) -> Reply {
        self.groups.confirm_leaderships(&request.partitions).await?;
        self.partitions.traced(request.partitions, request.ids, to_usize(request.count_max)).await
    }
}
