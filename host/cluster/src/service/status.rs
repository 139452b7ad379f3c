//! Implements [`StatusService`] for a node.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use stead_api::{ClusterStatus, NodeCounters, NodeStatus, StatusService, ViewService as _};
use stead_model::ViewName;

use crate::{cluster::Cluster, handover::options::HandoverMode};

impl StatusService for Cluster {
    fn node_status(&self) -> NodeStatus {
        let mut status = self.0.node.status();
        let mut problems = match &self.0.member {
            Some(member) => member.state.problems(),
            None => Vec::new(),
        };
        problems.extend(self.0.core.type_sync.problem());
        problems.extend(self.0.collections.failure());
        problems.extend(self.0.core.standby.problem());
        problems
            .extend(self.0.core.details.is_withdrawn().then(|| "the node is about to stop".into()));
        status.ready &= problems.is_empty();
        status.problems.extend(problems);
        status
    }

    fn counters(&self) -> BoxFuture<'_, BTreeMap<String, Option<NodeCounters>>> {
        Box::pin(async move {
            let counters = self.0.core.status.reports.counters().await;
            counters.into_iter().map(|(node, counters)| (node.to_string(), counters)).collect()
        })
    }

    fn cluster_status(&self) -> BoxFuture<'_, ClusterStatus> {
        Box::pin(async move {
            match self.member().ok().and_then(|member| member.state.cluster()) {
                Some(cluster) => {
                    let format_level = self.0.core.level.report().cluster.0;
                    let status =
                        ClusterStatus { format_level, ..self.0.core.status.status(cluster).await };
                    if self.0.core.gate.is_following() { without_groups(status) } else { status }
                }
                None => ClusterStatus::default(),
            }
        })
    }

    fn awaits_replicas(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(member) = &self.0.member else { return false };
            if !member.initial_replication.is_pending() {
                return false;
            }
            if self.0.core.gate.is_following() {
                // The node has all partitions, or none.
                return self.0.core.standby.cut().is_none()
                    || member.initial_replication.finish().is_err();
            }
            if member.own_drain.is_marked() {
                // Placement gives the node no replicas yet.
                return true;
            }
            if self.0.collections.is_loading() {
                return true;
            }
            let (core, status) = (&self.0.core, self.cluster_status().await);
            let (deployed, copies) = (core.deployed_views.current().views, self.views());
            let copy = |name: &ViewName| copies.iter().find(|copy| copy.name == *name);
            let views: Vec<_> = deployed.keys().map(copy).collect();
            let hands_over = core.details.handover.mode == HandoverMode::Replicas;
            !member.initial_replication.finish_if_complete(&status, &views, hands_over)
        })
    }
}

/// A standby has no Raft groups, so none of them lacks a leader or a replica.
fn without_groups(status: ClusterStatus) -> ClusterStatus {
    ClusterStatus {
        partitions: Vec::new(),
        under_replicated: 0,
        leaderless: 0,
        quorum_losses: Vec::new(),
        ..status
    }
}
