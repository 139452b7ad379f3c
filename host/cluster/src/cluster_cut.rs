//! Determines a consistent cut with the nodes of this cluster, for a backup or a standby.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use stead_api::CallError;
use stead_backup::{CutNodes, determine_cut};
use stead_consensus::{Consensus, LogReader};
use stead_model::{EntryId, LogIndex, NodeId, PartitionCount, PartitionId};

use crate::{
    requests::{
        begin_cut::BeginCut, commits::Commits, end_cut::EndCut, retain_log::RetainLog,
        retain_standby_log::RetainStandbyLog,
    },
    rpc::{client::RpcClient, request::Request},
};

/// How long a node may take for a step of a cut.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);

type Nodes = BTreeSet<NodeId>;

/// The nodes, as one reader of their logs calls them.
pub struct ClusterCut<'a> {
    pub rpc: &'a RpcClient,
    pub reader: LogReader,
}

impl ClusterCut<'_> {
    /// Returns the leader and the last entry of each partition. `copied_through` is where the reader continues.
    pub async fn determine(
        &self,
        consensus: &Consensus,
        nodes: Nodes,
        count: PartitionCount,
        mut copied_through: BTreeMap<PartitionId, LogIndex>,
    ) -> Result<BTreeMap<PartitionId, (NodeId, EntryId)>, CallError> {
        copied_through.retain(|partition, _| *partition <= count.metadata());
        let id = consensus.journal().random_u64();
        let id = id.map_err(|error| CallError::unavailable(error.to_string()))?;
        determine_cut(self, id, nodes, count, copied_through).await
    }

    async fn call_all<R: Request>(&self, nodes: Nodes, request: &R) -> BTreeMap<NodeId, R::Reply> {
        self.rpc.call_all(nodes, request, self.rpc.round_trip().extend(STEP_TIMEOUT, 3)).await
    }
}

impl CutNodes for ClusterCut<'_> {
    async fn retain_log(
        &self,
        nodes: Nodes,
        copied_through: BTreeMap<PartitionId, LogIndex>,
    ) -> Nodes {
        let replies = match self.reader {
            LogReader::Backup => self.call_all(nodes, &RetainLog { copied_through }).await,
            LogReader::Standby => self.call_all(nodes, &RetainStandbyLog { copied_through }).await,
        };
        replies.into_keys().collect()
    }

    async fn pause(&self, nodes: Nodes, id: u64) -> Nodes {
        confirming(self.call_all(nodes, &BeginCut { id }).await)
    }

    async fn resume(&self, nodes: Nodes, id: u64) -> Nodes {
        confirming(self.call_all(nodes, &EndCut { id }).await)
    }

    async fn commits(&self, nodes: Nodes) -> BTreeMap<PartitionId, (NodeId, EntryId)> {
        let replies = self.call_all(nodes, &Commits).await.into_iter();
        replies
            .flat_map(|(node, commits)| {
                commits.into_iter().map(move |(partition, entry)| (partition, (node, entry)))
            })
            .collect()
    }
}

fn confirming(replies: BTreeMap<NodeId, bool>) -> Nodes {
    replies.into_iter().filter_map(|(node, confirms)| confirms.then_some(node)).collect()
}
