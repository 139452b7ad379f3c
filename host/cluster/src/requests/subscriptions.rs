//! To the leader of some partitions: return how far subscriptions and webhooks have read their events.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, SubscriptionStatus};
use stead_model::{DeployedSubscription, EventNames, PartitionId};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Subscriptions {
    pub partitions: Vec<PartitionId>,
}

define_request!(Subscriptions, tag 13, since FIRST, reply 12 => Reply);
type Reply = Result<Vec<SubscriptionStatus>, CallError>;

impl<G: ActorGuests> Handler<Subscriptions> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: Subscriptions, _: Call) -> Reply {
        let types = self.catalog.types();
        let with_names = |subscription: DeployedSubscription| {
            let source = types.iter().find(|one| one.manifest.entity_type == subscription.source);
            let names = source.map(|source| EventNames::new(&source.description, source.version));
            (subscription, names.unwrap_or_default())
        };
        let subscriptions = types.iter().flat_map(|deployed| deployed.deployed_subscriptions());
        let subscriptions: Vec<_> = subscriptions.map(with_names).collect();
        if subscriptions.is_empty() {
            return Ok(Vec::new());
        }
        self.groups.confirm_leaderships(&request.partitions).await?;
        self.partitions.subscriptions(request.partitions, subscriptions).await
    }
}
