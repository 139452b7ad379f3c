//! The state of all Raft groups, as their members report it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use stead_api::NodeCounters;
use stead_consensus::GroupStatus;
use stead_model::{FormatLevel, NodeId, PartitionCount, PartitionId};
use stead_transport::LinkReport;
use tokio::sync::watch;

use super::node_health::NodeHealth;
use crate::{
    membership::liveness::LivenessTable,
    requests::{
        group_statuses::GroupStatuses,
        node_counters,
        node_details::NodeDetails,
        node_health,
        node_region::{NodeRegion, RegionReport},
    },
    rpc::{client::RpcClient, request::Request as _},
};

/// How long a node in the same room may take to report.
const REPORT_TIMEOUT: Duration = Duration::from_millis(800);
/// The round trips of a request, including those that open a connection.
pub const REQUEST_ROUND_TRIPS: u32 = 4;

/// Collects reports of all alive nodes. Cheap to clone.
#[derive(Clone)]
pub struct ReportCollector {
    rpc: RpcClient,
    liveness: LivenessTable,
    level: watch::Receiver<FormatLevel>,
}

/// The groups of each node that responded.
#[derive(Debug, Clone, Default)]
pub struct GroupReports(pub BTreeMap<NodeId, BTreeMap<PartitionId, GroupStatus>>);

/// The best knowledge about one group.
#[derive(Debug, Clone)]
pub struct GroupReport {
    /// The node that reports it: the leader, if the group has one.
    pub node: NodeId,
    /// The group.
    pub group: GroupStatus,
}

impl GroupReport {
    /// The leader, if the report is the leader's own.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.group.leader.filter(|leader| *leader == self.node)
    }

    /// All voters and learners.
    pub fn members(&self) -> impl Iterator<Item = NodeId> {
        self.group.voters.iter().chain(&self.group.learners).copied()
    }

    /// How many entries a member lacks, if the leader knows it.
    #[must_use]
    pub fn lag(&self, node: NodeId) -> Option<u64> {
        let last = self.group.last_entry.index.get();
        if self.leader() == Some(node) {
            return Some(0);
        }
        let matched = self.group.match_index.get(&node)?.get();
        (matched > 0 || last == 0).then(|| last.saturating_sub(matched))
    }
}

impl GroupReports {
    /// For each group the report of its leader in the highest term, or of the member with the
    /// newest log if there is no leader.
    #[must_use]
    pub fn latest(&self) -> BTreeMap<PartitionId, GroupReport> {
        let mut latest: BTreeMap<PartitionId, GroupReport> = BTreeMap::new();
        let rank = |report: &GroupReport| {
            (report.leader().is_some(), report.group.term, report.group.last_entry.index)
        };
        for (node, groups) in &self.0 {
            for (partition, group) in groups {
                let report = GroupReport { node: *node, group: group.clone() };
                match latest.get(partition) {
                    Some(known) if rank(known) >= rank(&report) => {}
                    _ => drop(latest.insert(*partition, report)),
                }
            }
        }
        latest
    }

    /// The reports of the leaders whose membership is committed and not joint. A leader is left out if another
    /// replica has a newer log: it was deposed, or its report is older than that replica's.
    #[must_use]
    pub fn settled(&self) -> BTreeMap<PartitionId, GroupReport> {
        let mut latest = self.latest();
        latest.retain(|partition, report| {
            let group = &report.group;
            let is_newer = |other: &GroupStatus| {
                other.last_entry.term > group.last_entry.term
                    || other.last_entry.term == group.last_entry.term
                        && other.membership_index > group.membership_index
            };
            report.leader().is_some()
                && !group.is_joint
                && group.membership_index <= group.committed
                && !self.0.values().filter_map(|groups| groups.get(partition)).any(is_newer)
        });
        latest
    }

    /// The present members of all groups. `None` unless all groups are [settled](Self::settled).
    #[must_use]
    pub fn settled_members(&self, count: PartitionCount) -> Option<BTreeSet<NodeId>> {
        let settled = self.settled();
        let is_complete =
            count.all_and_metadata().all(|partition| settled.contains_key(&partition));
        is_complete.then(|| settled.values().flat_map(GroupReport::members).collect())
    }

    /// All nodes that some replica lists as a member. A replica that was removed from its group keeps its last
    /// membership, so these include nodes that left long ago.
    #[must_use]
    pub fn members(&self) -> BTreeSet<NodeId> {
        let groups = self.0.values().flat_map(BTreeMap::values);
        groups.flat_map(|group| group.voters.iter().chain(&group.learners)).copied().collect()
    }
}

impl ReportCollector {
    /// Creates a collector.
    #[must_use]
    pub fn new(
        rpc: RpcClient,
        liveness: LivenessTable,
        level: watch::Receiver<FormatLevel>,
    ) -> Self {
        Self { rpc, liveness, level }
    }

    /// How long a node may take to report.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.rpc.round_trip().extend(REPORT_TIMEOUT, REQUEST_ROUND_TRIPS)
    }

    /// Collects the groups of all alive nodes.
    pub async fn groups(&self) -> GroupReports {
        let nodes = self.liveness.alive();
        let reports = self.rpc.call_all(nodes, &GroupStatuses, self.timeout()).await;
        let by_partition = reports.into_iter().map(|(node, groups)| {
            (node, groups.into_iter().collect::<BTreeMap<PartitionId, GroupStatus>>())
        });
        GroupReports(by_partition.collect())
    }

    /// The cluster's format level, as far as this node knows.
    #[must_use]
    pub fn level(&self) -> FormatLevel {
        *self.level.borrow()
    }

    /// Collects the health of all alive nodes.
    pub async fn health(&self) -> BTreeMap<NodeId, NodeHealth> {
        let nodes = self.liveness.alive();
        if self.level() < NodeDetails::LEVEL {
            return self.rpc.call_all(nodes, &node_health::NodeHealth, self.timeout()).await;
        }
        let reports = self.rpc.call_all(nodes, &NodeDetails, self.timeout()).await.into_iter();
        reports
            .map(|(node, (health, details))| {
                (node, NodeHealth { details: Some(details), ..health })
            })
            .collect()
    }

    /// Collects the regions and round trips of some nodes. Below `FormatLevel::REGIONS`, only this node answers.
    pub async fn regions(&self, nodes: BTreeSet<NodeId>) -> BTreeMap<NodeId, RegionReport> {
        self.rpc.call_all(nodes, &NodeRegion, self.timeout()).await
    }

    /// What this node's transport has measured.
    #[must_use]
    pub fn links(&self) -> LinkReport {
        self.rpc.links()
    }

    /// Collects the counters of all alive nodes. `None` if a node doesn't respond.
    pub async fn counters(&self) -> BTreeMap<NodeId, Option<NodeCounters>> {
        let nodes = self.liveness.alive();
        let request = node_counters::NodeCounters;
        let mut counters = self.rpc.call_all(nodes.clone(), &request, self.timeout()).await;
        nodes.into_iter().map(|node| (node, counters.remove(&node))).collect()
    }
}
