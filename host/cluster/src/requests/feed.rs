//! To a replica: return events of its partition. Any replica has committed events only, in order. To have all of them,
//! it must be the leader, which the read index confirms.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, FeedPage};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
    wire::{self, Wire},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Feed(pub wire::FeedQuery);

define_request!(Feed, tag 5, since FIRST, reply 4 => Reply);
type Reply = Result<Option<FeedPage>, CallError>;

impl<G: ActorGuests> Handler<Feed> for EntityServer<G> {
    async fn handle(self: Arc<Self>, Feed(query): Feed, _: Call) -> Reply {
        if query.needs_read_index {
            self.groups.confirm_leaderships(&[query.partition]).await?;
        }
        self.partitions.feed(Wire::from_wire(query)).await
    }
}
