//! The status of the cluster, combined from the reports of all nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use stead_api::{
    ClusterNode, ClusterPartition, ClusterStatus, NodeLiveness, RegionTraffic, ReplicaMove,
    TargetPlacement,
};
use stead_model::{ClusterId, NodeId, PartitionCount, PartitionId};

use super::{
    fatal_losses::{fatal_losses, machine_majorities},
    group_reports::{GroupReport, ReportCollector},
    node_details::Phase,
    node_health::NodeHealth,
    round_trips,
};
use crate::{
    handover::options::HandoverMode,
    membership::liveness::{KnownNode, LivenessTable},
    metadata::{leader::MetadataLeader, node_decisions::NodeDecisionLog},
    recovery::quorum_loss::QuorumLossDetector,
    requests::target_placements::TargetPlacements,
};

/// Reports the cluster's status.
pub struct StatusReporter {
    pub(crate) own_id: NodeId,
    pub(crate) count: PartitionCount,
    /// The configured number of replicas of each partition.
    pub(crate) replicas: usize,
    pub(crate) liveness: LivenessTable,
    pub(crate) reports: ReportCollector,
    pub(crate) decisions: Arc<NodeDecisionLog>,
    pub(crate) quorum_loss: QuorumLossDetector,
    pub(crate) metadata: MetadataLeader,
}

impl StatusReporter {
    /// The status of the cluster `cluster`, as this node sees it.
    pub async fn status(&self, cluster: ClusterId) -> ClusterStatus {
        let (reports, health, regions, targets) = futures::future::join4(
            self.reports.groups(),
            self.reports.health(),
            self.reports.regions(self.liveness.alive()),
            self.target_placements(),
        )
        .await;
        let decisions = self.decisions.current();
        let (alive, known) = (self.liveness.alive(), self.liveness.known());
        let members = reports.members();
        let latest = reports.latest();
        let voters: BTreeSet<NodeId> =
            latest.values().flat_map(|report| &report.group.voters).copied().collect();

        // An unreachable node with replicas still counts: its replicas are missing.
        let remains = |node: &&NodeId| {
            !decisions.draining.contains(node)
                && !decisions.removed.contains(node)
                && (alive.contains(node) || voters.contains(node))
        };
        let nodes: BTreeSet<NodeId> = known.keys().copied().chain(members).collect();
        let target = self.replicas.min(nodes.iter().filter(remains).count()).max(1);

        let mut status = ClusterStatus {
            cluster: Some(cluster.to_string()),
            replicas_configured: self.replicas as u64,
            replicas_target: target as u64,
            preferred_regions: self
                .liveness
                .preferred_regions()
                .into_iter()
                .map(String::from)
                .collect(),
            round_trips: round_trips::between_regions(&regions),
            round_trip_too_low: round_trips::is_setting_too_low(&regions),
            traffic: self.reports.links().traffic.into_iter().map(traffic).collect(),
            ..ClusterStatus::default()
        };
        for (partition, report) in &latest {
            let is_healthy = |voter: &&NodeId| {
                let has_stopped = |health: &NodeHealth| health.stopped_replicas.contains(partition);
                alive.contains(voter) && !health.get(voter).is_some_and(has_stopped)
            };
            let healthy = report.group.voters.iter().filter(is_healthy).count();
            let loss = self.quorum_loss.loss(*partition, &report.group, &alive);
            let placement = targets.get(partition).cloned();
            status.under_replicated += u64::from(healthy < target);
            status.leaderless += u64::from(report.leader().is_none() || loss.is_some());
            status.reconfiguring += u64::from(report.group.is_joint);
            status.quorum_losses.extend(loss);
            if *partition != self.count.metadata() {
                let reason = placement.as_ref().and_then(|placement| placement.reason.clone());
                status.moves.extend(moves(*partition, report, reason.as_deref()));
            }
            status.partitions.push(partition_status(*partition, report, placement));
        }
        let has_all_quorums =
            status.quorum_losses.is_empty() && latest.len() > usize::from(self.count.get());
        for node in nodes {
            let counts = self.counts(node, &latest);
            let known = known.get(&node);
            let liveness = known.map_or(NodeLiveness::Unreachable, |known| known.liveness);
            let is_unreachable = liveness == NodeLiveness::Unreachable;
            // A quorum recovery waits for such a node, so operators must be able to name it.
            let is_awaited = !has_all_quorums
                && !decisions.departed.contains(&node)
                && !decisions.removed.contains(&node);
            if is_unreachable && counts.voter_count + counts.learner_count == 0 && !is_awaited {
                // The node left the cluster, and had no replicas.
                continue;
            }
            let health = health.get(&node).cloned().unwrap_or_default();
            let stopped = health.stopped_replicas.into_iter().map(PartitionId::get);
            let details = health.details.unwrap_or_default();
            let hands_over = details.handover == HandoverMode::Replicas;
            let report = regions.get(&node);
            let region = report
                .map_or_else(|| self.liveness.region_of(node), |report| report.region.clone());
            status.nodes.push(ClusterNode {
                node: node.to_string(),
                liveness,
                is_self: node == self.own_id,
                draining: decisions.draining.contains(&node),
                removed: decisions.removed.contains(&node),
                unreachable_since: is_unreachable.then(|| self.liveness.unreachable_since(node)),
                peer_address: known.map(|known| known.peer_address.to_string()),
                ingress_address: known.map(|known| known.ingress_address.to_string()),
                zone: known.and_then(|known: &KnownNode| known.zone.clone()),
                leader_count: counts.leader_count,
                voter_count: counts.voter_count,
                learner_count: counts.learner_count,
                replicas_to_drain: counts.replicas_to_drain,
                problems: health.problems,
                stopped_replicas: stopped.collect(),
                machine: details.machine,
                leaving: details.phase != Phase::Staying,
                handover_estimate_ms: hands_over.then_some(details.handover_estimate_ms),
                handover_timeout_ms: hands_over.then_some(details.handover_timeout_ms),
                region: region.map(String::from),
                round_trip_ms: report.map(|report| report.configured_us / 1_000),
            });
        }
        status.machine_majorities = machine_majorities(&status.nodes, &status.partitions);
        status.fatal_losses = fatal_losses(&status.nodes, &status.partitions);
        status
    }

    async fn target_placements(&self) -> BTreeMap<PartitionId, TargetPlacement> {
        let targets = self.metadata.query(TargetPlacements, self.reports.timeout()).await;
        targets.flatten().unwrap_or_default().into_iter().collect()
    }

    fn counts(&self, node: NodeId, groups: &BTreeMap<PartitionId, GroupReport>) -> ReplicaCounts {
        let mut counts = ReplicaCounts::default();
        for (partition, report) in groups {
            let is_voter = report.group.voters.contains(&node);
            let is_learner = report.group.learners.contains(&node);
            // Every node has a replica of the metadata partition, so only a vote has to move.
            let has_to_move = is_voter || is_learner && *partition != self.count.metadata();
            counts.leader_count += u64::from(report.leader() == Some(node));
            counts.voter_count += u64::from(is_voter);
            counts.learner_count += u64::from(is_learner);
            counts.replicas_to_drain += u64::from(has_to_move);
        }
        counts
    }
}

#[derive(Default)]
struct ReplicaCounts {
    leader_count: u64,
    voter_count: u64,
    learner_count: u64,
    replicas_to_drain: u64,
}

fn traffic(traffic: stead_transport::RegionTraffic) -> RegionTraffic {
    RegionTraffic {
        region: traffic.region.map(String::from),
        sent_bytes: traffic.sent.wire,
        sent_uncompressed_bytes: traffic.sent.plain,
        received_bytes: traffic.received.wire,
        received_uncompressed_bytes: traffic.received.plain,
    }
}

/// The replicas that are being added to a partition.
fn moves<'a>(
    partition: PartitionId,
    report: &'a GroupReport,
    reason: Option<&'a str>,
) -> impl Iterator<Item = ReplicaMove> + 'a {
    report.group.learners.iter().map(move |node| ReplicaMove {
        partition: partition.get(),
        target: node.to_string(),
        lag: report.lag(*node),
        last_index: report.group.last_entry.index.get(),
        reason: reason.map(str::to_owned),
    })
}

fn partition_status(
    partition: PartitionId,
    report: &GroupReport,
    placement: Option<TargetPlacement>,
) -> ClusterPartition {
    let group = &report.group;
    let last_index = group.last_entry.index.get();
    let lag = |node: NodeId| {
        let matched = group.match_index.get(&node)?.get();
        Some((node.to_string(), last_index.saturating_sub(matched))).filter(|(_, lag)| *lag > 0)
    };
    ClusterPartition {
        partition: partition.get(),
        leader: report.leader().map(|leader| leader.to_string()),
        term: group.term.get(),
        last_index,
        voters: group.voters.iter().map(NodeId::to_string).collect(),
        learners: group.learners.iter().map(NodeId::to_string).collect(),
        is_reconfiguring: group.is_joint,
        replica_lag: report.members().filter_map(lag).collect(),
        placement,
    }
}
