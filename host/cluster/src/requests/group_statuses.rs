//! Return the status of the groups of which the receiver is a member.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_consensus::GroupStatus;
use stead_model::PartitionId;

use crate::{
    own_groups::OwnGroups,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct GroupStatuses;

define_request!(GroupStatuses, tag 26, since FIRST, reply 24 => Reply);
type Reply = Vec<(PartitionId, GroupStatus)>;

impl Handler<GroupStatuses> for OwnGroups {
    async fn handle(self: Arc<Self>, _: GroupStatuses, _: Call) -> Reply {
        let groups = self.consensus.group_statuses().await;
        let mut groups: Vec<_> = self.count.all_and_metadata().zip(groups).collect();
        groups.retain(|(_, group)| !group.voters.is_empty());
        for (partition, group) in &mut groups {
            // A new leader is reported once it can serve requests.
            let leading_term = *self.consensus.leading_term(*partition).borrow();
            let is_own = group.leader == Some(self.consensus.node_id());
            if is_own && leading_term != Some(group.term) {
                group.leader = None;
            }
        }
        groups
    }
}
