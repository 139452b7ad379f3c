//! Return the problems of subscriptions that the receiver has counted.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::ProblemsBySubscription;
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SubscriptionProblems;

define_request!(SubscriptionProblems, tag 43, since READERS, reply 40 => Reply);
type Reply = ProblemsBySubscription;

impl<G: ActorGuests> Handler<SubscriptionProblems> for EntityServer<G> {
    async fn handle(self: Arc<Self>, _: SubscriptionProblems, _: Call) -> Reply {
        self.partitions.subscription_problems()
    }
}
