//! To a partition's leader: return the last committed entry, once a quorum has confirmed the leadership.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_model::PartitionId;
use stead_node::ActorGuests;

use crate::{
    local_reads::{read_indexes::ConfirmedCommit, replica::LocalReplicas},
    rpc::request::{Call, Handler, define_request},
    wire::own_form,
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReadIndex(pub PartitionId);

define_request!(ReadIndex, tag 57, since REGIONS, reply 53 => Reply);
/// `None` if the receiver is not confirmed as the leader.
type Reply = Option<ConfirmedCommit>;
own_form!(ConfirmedCommit);

impl<G: ActorGuests> Handler<ReadIndex> for LocalReplicas<G> {
    async fn handle(self: Arc<Self>, ReadIndex(partition): ReadIndex, _: Call) -> Reply {
        self.confirm_commit(partition).await
    }
}
