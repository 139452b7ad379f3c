//! To the leader of some partitions: return their first producers after a name.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, ProducerStatus};
use stead_model::{PartitionId, ProducerName};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request, to_usize},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Producers {
    pub partitions: Vec<PartitionId>,
    pub after: Option<ProducerName>,
    pub count_max: u64,
}

define_request!(Producers, tag 65, since PRODUCERS, reply 61 => Reply);
type Reply = Result<Vec<ProducerStatus>, CallError>;

impl<G: ActorGuests> Handler<Producers> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: Producers, _: Call) -> Reply {
        let Producers { partitions, after, count_max } = request;
        self.groups.confirm_leaderships(&partitions).await?;
        self.partitions.producers(partitions, after, to_usize(count_max)).await
    }
}
