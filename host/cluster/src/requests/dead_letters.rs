//! To the leader of some partitions: list their dead letters.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{CallError, DeadLetter};
use stead_model::{PartitionId, SubscriptionId};
use stead_node::ActorGuests;

use crate::{
    entity_server::EntityServer,
    router::Router,
    rpc::request::{Call, Handler, define_request, to_usize},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeadLetters {
    pub partitions: Vec<PartitionId>,
    pub of: Option<SubscriptionId>,
    pub count_max: u64,
}

define_request!(DeadLetters, tag 12, since FIRST, reply 11 => Reply);
type Reply = Result<Vec<DeadLetter>, CallError>;

impl<G: ActorGuests> Handler<DeadLetters> for EntityServer<G> {
    async fn handle(self: Arc<Self>, request: DeadLetters, _: Call) -> Reply {
        self.groups.confirm_leaderships(&request.partitions).await?;
        self.partitions
            .dead_letters(request.partitions, request.of, to_usize(request.count_max))
            .await
    }
}

impl Router {
    /// Lists the oldest dead letters of all partitions. `of` selects those of one subscription.
    ///
    /// # Errors
    /// If a partition has no leader, or a leader doesn't respond.
    pub async fn dead_letters(&self, of: Option<SubscriptionId>, count_max: usize) -> Reply {
        let request =
            |partitions| DeadLetters { partitions, of: of.clone(), count_max: count_max as u64 };
        let mut letters = self.on_all_leaders(request).await?;
        letters.sort_unstable_by_key(|letter| letter.since);
        letters.truncate(count_max);
        Ok(letters)
    }
}
