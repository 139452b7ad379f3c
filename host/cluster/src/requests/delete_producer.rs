//! To the leader of some partitions: forget a producer. The reply says for each partition whether it knew the producer.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::CallError;
use stead_model::{PartitionId, ProducerName};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeleteProducer {
    pub partitions: Vec<PartitionId>,
    pub name: ProducerName,
}

define_request!(DeleteProducer, tag 66, since PRODUCERS, reply 62 => Reply);
type Reply = Result<Vec<bool>, CallError>;

impl<G: ActorGuests> Handler<DeleteProducer> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: DeleteProducer, _: Call) -> Reply {
        let DeleteProducer { partitions, name } = request;
        self.groups.gate.check()?;
        self.groups.confirm_leaderships(&partitions).await?;
        let delete = |partition| self.partitions.delete_producer(partition, name.clone());
        futures::future::try_join_all(partitions.into_iter().map(delete)).await
    }
}
