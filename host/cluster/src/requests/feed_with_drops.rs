//! To a replica: like [`Feed`](super::feed::Feed), and tell which events retention has dropped.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, FeedPage, FeedQuery};
use stead_model::EntryId;
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    rpc::request::{Call, Handler, define_request},
    wire::{self, Wire},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FeedWithDrops {
    pub query: wire::FeedQuery,
    pub shows_dropped: bool,
}

define_request!(FeedWithDrops, tag 68, since PRODUCERS, reply 64 => Reply);
/// The page with its [last drop](FeedPage::last_drop), which the page's form lacks.
type Reply = Result<Option<(FeedPage, EntryId)>, CallError>;

impl<G: ActorGuests> Handler<FeedWithDrops> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: FeedWithDrops, _: Call) -> Reply {
        let FeedWithDrops { query, shows_dropped } = request;
        if query.needs_read_index {
            self.groups.confirm_leaderships(&[query.partition]).await?;
        }
        let query = FeedQuery { shows_dropped, ..Wire::from_wire(query) };
        let Some(page) = self.partitions.feed(query).await? else { return Ok(None) };
        let last_drop = page.last_drop;
        Ok(Some((page, last_drop)))
    }
}
