//! To the metadata leader: remove lost nodes from the cluster for good.

use std::{collections::BTreeSet, sync::Arc};

use serde::{Deserialize, Serialize};
use stead_api::ClusterChangeError;
use stead_model::NodeId;

use crate::{
    metadata::{
        log::MetadataLog,
        node_decisions::{Decision, NodeDecisionLog},
    },
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RemoveNodes(pub BTreeSet<NodeId>);

define_request!(RemoveNodes, tag 21, since FIRST, reply 19 => Reply);
type Reply = Result<(), ClusterChangeError>;

impl Handler<RemoveNodes> for (MetadataLog, Arc<NodeDecisionLog>) {
    async fn handle(self: Arc<Self>, RemoveNodes(nodes): RemoveNodes, _: Call) -> Reply {
        let (log, decisions) = (&self.0, Arc::clone(&self.1));
        let record = |change| async move {
            let removed = decisions.current().removed;
            let new: Vec<_> =
                nodes.difference(&removed).map(|node| (*node, Decision::Remove)).collect();
            if new.is_empty() { Ok(()) } else { decisions.record(&change, &new).await }
        };
        Ok(log.change(record).await??)
    }
}
