//! Drains nodes: placement moves all replicas of a draining node to other nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use stead_api::{ClusterChangeError, DrainResponse};
use stead_model::NodeId;
use stead_placement::{NodeState, NodeView};

use super::cluster_view::node_views;
use crate::{
    membership::liveness::LivenessTable,
    metadata::{
        log::{MetadataChange, MetadataError, MetadataLog},
        node_decisions::{DECISIONS_MAX, Decision, NodeDecisionLog},
    },
    operations::group_reports::ReportCollector,
};

/// Starts and cancels drains, on the metadata leader. Cheap to clone.
#[derive(Clone)]
pub struct Drain {
    /// The configured number of replicas of each partition.
    pub(crate) replicas: usize,
    pub(crate) liveness: LivenessTable,
    pub(crate) reports: ReportCollector,
    pub(crate) log: MetadataLog,
    pub(crate) decisions: Arc<NodeDecisionLog>,
}

impl From<MetadataError> for ClusterChangeError {
    fn from(error: MetadataError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl Drain {
    /// Starts to drain a node.
    ///
    /// # Errors
    /// If the node is unknown, unreachable or removed. Without `force`, also if too few nodes
    /// would remain.
    pub async fn start(
        &self,
        node: NodeId,
        force: bool,
    ) -> Result<DrainResponse, ClusterChangeError> {
        let drain = self.clone();
        // One change at a time: two drains that are harmless alone may leave too few nodes.
        self.log
            .change(|change| async move { drain.record_start(&change, node, force).await })
            .await?
    }

    /// Cancels the drain of a node.
    ///
    /// # Errors
    /// If the node is unknown.
    pub async fn cancel(&self, node: NodeId) -> Result<DrainResponse, ClusterChangeError> {
        let drain = self.clone();
        self.log.change(|change| async move { drain.record_cancel(&change, node).await }).await?
    }

    async fn record_start(
        &self,
        change: &MetadataChange,
        node: NodeId,
        force: bool,
    ) -> Result<DrainResponse, ClusterChangeError> {
        self.decisions.refresh().await;
        let decisions = self.decisions.current();
        let nodes = node_views(&self.liveness, &self.reports.groups().await, &decisions);
        let short = node.short();
        let refused = |reason: String| Err(ClusterChangeError::Refused(reason));
        match nodes.get(&node).map(|view| view.state) {
            Some(NodeState::Alive | NodeState::Draining) => {}
            Some(NodeState::Unreachable { .. }) => {
                return refused(format!(
                    "node {short} is unreachable; its replicas are replaced on other nodes after \
                     cluster.grace, without a drain"
                ));
            }
            Some(NodeState::Removed) if !decisions.removed.contains(&node) => {
                return refused(format!("node {short} has left the cluster, and has no replicas"));
            }
            Some(NodeState::Removed) => {
                return refused(format!("node {short} was removed from the cluster"));
            }
            None => return Err(unknown_node(node)),
        }
        let remaining = nodes
            .iter()
            .filter(|(other, view)| **other != node && view.state == NodeState::Alive)
            .count();
        let mut warnings = Vec::new();
        if remaining == 0 {
            return refused(format!(
                "no other node would remain for the replicas of node {short}; start another one \
                 first"
            ));
        }
        if remaining < self.replicas {
            if !force {
                return refused(format!(
                    "{} would remain, and each partition should have {} replicas; start another \
                     node first, or repeat the command with --force",
                    count(remaining, "node"),
                    self.replicas
                ));
            }
            warnings.push(format!(
                "each partition will have {} instead of {} until another node joins",
                count(remaining, "replica"),
                self.replicas
            ));
        }
        warnings.extend(last_in_region(&nodes, node));
        if !decisions.draining.contains(&node) {
            if decisions.draining.len() >= DECISIONS_MAX {
                return refused(format!(
                    "{DECISIONS_MAX} nodes are draining already; wait, or cancel a drain"
                ));
            }
            self.decisions.record(change, &[(node, Decision::Drain)]).await?;
            tracing::info!(node = %short, "a node is being drained");
        }
        Ok(DrainResponse {
            node: node.to_string(),
            draining: true,
            nodes_remaining: remaining as u64,
            warnings,
        })
    }

    async fn record_cancel(
        &self,
        change: &MetadataChange,
        node: NodeId,
    ) -> Result<DrainResponse, ClusterChangeError> {
        self.decisions.refresh().await;
        let decisions = self.decisions.current();
        let nodes = node_views(&self.liveness, &self.reports.groups().await, &decisions);
        if decisions.draining.contains(&node) {
            self.decisions.record(change, &[(node, Decision::CancelDrain)]).await?;
            tracing::info!(node = %node.short(), "the drain of a node was cancelled");
        } else if !nodes.contains_key(&node) {
            return Err(unknown_node(node));
        }
        let remains = |(other, state)| other == node || state == NodeState::Alive;
        let states = nodes.iter().map(|(other, view)| (*other, view.state));
        Ok(DrainResponse {
            node: node.to_string(),
            draining: false,
            nodes_remaining: states.filter(|node| remains(*node)).count() as u64,
            warnings: Vec::new(),
        })
    }
}

/// A warning if a node is the last one of its region, and fewer than three regions remain.
fn last_in_region(nodes: &BTreeMap<NodeId, NodeView>, node: NodeId) -> Option<String> {
    let region = nodes.get(&node)?.region.as_ref()?;
    let others =
        nodes.iter().filter(|(other, view)| **other != node && view.state == NodeState::Alive);
    let remaining: BTreeSet<_> = others.filter_map(|(_, view)| view.region.as_ref()).collect();
    (!remaining.contains(region) && remaining.len() < 3).then(|| {
        format!(
            "region {region} has no other node; without it, the cluster won't survive the loss of every region"
        )
    })
}

fn unknown_node(node: NodeId) -> ClusterChangeError {
    ClusterChangeError::UnknownNode(format!(
        "the cluster has no node {}; `stead cluster status` lists the nodes",
        node.short()
    ))
}

fn count(number: usize, noun: &str) -> String {
    if number == 1 { format!("1 {noun}") } else { format!("{number} {noun}s") }
}
