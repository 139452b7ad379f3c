//! To an entity's leader: answer a query.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::CallError;
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Query(pub stead_model::Query);

define_request!(Query, tag 2, since FIRST, reply 1 => Reply);
type Reply = Result<Vec<u8>, CallError>;

impl<G: ActorGuests> Handler<Query> for EntityServer<G> {
    async fn handle(self: Arc<Self>, Query(query): Query, call: Call) -> Reply {
        self.groups.check_can_commit(&query.address)?;
        self.partitions.query(query, call.deadline).await
    }

    fn refusal(&self, Query(query): &Query) -> Option<&'static str> {
        query.principal.is_none().then(|| self.refusal_of_anonymous_client(&query.address))?
    }
}
