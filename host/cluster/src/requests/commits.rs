//! Return the last committed entry of each partition whose leadership a quorum confirms to the receiver.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_model::{EntryId, PartitionId};

use crate::{
    own_groups::OwnGroups,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Commits;

define_request!(Commits, tag 39, since BACKUP, reply 36 => Reply);
type Reply = Vec<(PartitionId, EntryId)>;

impl Handler<Commits> for OwnGroups {
    async fn handle(self: Arc<Self>, _: Commits, _: Call) -> Reply {
        let commit = async |partition| {
            let leading_term = || *self.consensus.leading_term(partition).borrow();
            // A leader serves only after it has committed an entry of its own term.
            let term = leading_term()?;
            let index = self.consensus.journal().log(partition).state().committed;
            self.confirm_leadership(partition).await.ok()?;
            (leading_term() == Some(term)).then_some((partition, EntryId { term, index }))
        };
        let commits = futures::future::join_all(self.count.all_and_metadata().map(commit)).await;
        commits.into_iter().flatten().collect()
    }
}
