//! Recovers partitions whose quorum is lost for good: an operator names the lost nodes, and each
//! partition continues from its newest remaining replica.
//!
//! A partition without a quorum waits while a known node is neither present, nor departed, nor named as
//! lost. That node may have the newest replica, even if no present replica lists it as a member: the present
//! replica may be one that was replaced, on a node that has returned.
//!
//! The order matters, and every step can be repeated if the recovery is interrupted:
//!
//! 1. All alive nodes stop communicating with the lost nodes.
//! 2. The metadata partition continues, if it lost its quorum, too.
//! 3. The removal of the lost nodes is recorded in the metadata.
//! 4. The other partitions continue.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use stead_api::{
    ClusterChangeError, QuorumRecoveryReport, QuorumRecoveryRequest, RecoveredPartition,
    ReplicaLog, SkippedPartition,
};
use stead_consensus::GroupStatus;
use stead_model::{NodeId, PartitionCount, PartitionId, Term};
use tokio::time::Instant;

use crate::{
    membership::{liveness::LivenessTable, node_blocklist::NodeBlocklist},
    metadata::{
        leader::MetadataLeader,
        node_decisions::{DECISIONS_MAX, NodeDecisionLog, NodeDecisions},
    },
    operations::{
        group_reports::{GroupReports, ReportCollector},
        node_health::NodeHealth,
    },
    requests::{
        bootstrap_group::BootstrapGroup, force_single_voter::ForceSingleVoter,
        reject_messages_of::RejectMessagesOf, remove_nodes::RemoveNodes,
    },
    router::LeaderDirectory,
    rpc::client::RpcClient,
};

/// How long each step may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What a recovery does with one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Action {
    /// Change nothing: the partition has a quorum.
    None,
    /// Wait: these nodes may restore the quorum or have a newer replica.
    Wait(BTreeSet<NodeId>),
    /// Make this node the only voter, because it has the newest remaining replica.
    ContinueFrom { survivor: NodeId, lost: NodeId, above: Term },
    /// Create the partition anew, empty: all nodes that may have had a replica are lost.
    CreateAnew,
}

/// The known nodes that have not reported their replicas.
#[derive(Debug, Clone, Default)]
struct AbsentNodes {
    /// The nodes that an operator named as lost, now or in an earlier recovery.
    lost: BTreeSet<NodeId>,
    /// The nodes that handed their replicas over before they left.
    departed: BTreeSet<NodeId>,
    /// All others. They may return with their data.
    awaited: BTreeSet<NodeId>,
}

/// Recovers partitions without a quorum.
pub struct QuorumRecovery {
    pub(crate) own_id: NodeId,
    pub(crate) count: PartitionCount,
    pub(crate) leaders: Arc<dyn LeaderDirectory>,
    pub(crate) liveness: LivenessTable,
    pub(crate) removed: NodeBlocklist,
    pub(crate) reports: ReportCollector,
    pub(crate) decisions: Arc<NodeDecisionLog>,
    pub(crate) metadata: MetadataLeader,
    pub(crate) rpc: RpcClient,
}

impl QuorumRecovery {
    /// Carries out a recovery, or reports what it would do.
    ///
    /// # Errors
    /// If the request is refused, or a step failed. The request can be repeated then.
    pub async fn recover(
        &self,
        request: QuorumRecoveryRequest,
    ) -> Result<QuorumRecoveryReport, ClusterChangeError> {
        let reports = self.reports.groups().await;
        let health = self.reports.health().await;
        let has_reported =
            |node: &NodeId| reports.0.contains_key(node) && health.contains_key(node);
        if let Some(silent) = self.liveness.alive().iter().find(|node| !has_reported(node)) {
            // The node may have the newest replica of a partition.
            return Err(ClusterChangeError::Unavailable(format!(
                "node {} is alive, but did not report its replicas; try again in a moment",
                silent.short()
            )));
        }
        let absent = self.absent_nodes(request.lost_nodes, &reports)?;
        let actions = self.actions(&reports, &health, &absent);
        let mut report = self.report(&reports, &actions);
        if request.accept_data_loss {
            self.execute(&reports, absent.lost, &actions).await?;
            report.done = true;
        }
        Ok(report)
    }

    async fn execute(
        &self,
        reports: &GroupReports,
        lost: BTreeSet<NodeId>,
        actions: &BTreeMap<PartitionId, Action>,
    ) -> Result<(), ClusterChangeError> {
        let metadata = self.count.metadata();
        if let Some(Action::Wait(nodes)) = actions.get(&metadata) {
            return Err(ClusterChangeError::Refused(format!(
                "the metadata partition waits for node {}, and no change is possible without it; \
                 restart what can be restarted, and name the rest as lost, too",
                nodes.iter().map(|node| node.short()).collect::<Vec<_>>().join(", ")
            )));
        }
        self.reject_messages_of(reports, &lost).await?;
        if let Some(action) = actions.get(&metadata) {
            self.execute_action(metadata, action).await?;
            self.wait_for_leaders(BTreeSet::from([metadata])).await?;
        }
        let request = RemoveNodes(lost);
        self.metadata.change(&request, STEP_TIMEOUT).await?;
        let others = || actions.iter().filter(|(partition, _)| **partition != metadata);
        let steps = others().map(|(partition, action)| self.execute_action(*partition, action));
        for result in futures::future::join_all(steps).await {
            result?;
        }
        let is_recovered = |(_, action): &(&PartitionId, &Action)| {
            matches!(action, Action::ContinueFrom { .. } | Action::CreateAnew)
        };
        let recovered = others().filter(is_recovered).map(|(partition, _)| *partition);
        self.wait_for_leaders(recovered.collect()).await
    }

    /// Checks the nodes that an operator named as lost, and returns all absent nodes.
    fn absent_nodes(
        &self,
        named: BTreeSet<NodeId>,
        reports: &GroupReports,
    ) -> Result<AbsentNodes, ClusterChangeError> {
        if named.is_empty() || named.len() > DECISIONS_MAX {
            return Err(ClusterChangeError::Refused(format!(
                "name the nodes that are lost for good: 1 to {DECISIONS_MAX}"
            )));
        }
        let NodeDecisions { removed, departed, .. } = self.decisions.current();
        let (alive, known, members) =
            (self.liveness.alive(), self.liveness.known(), reports.members());
        for node in &named {
            let short = node.short();
            if reports.0.contains_key(node) || alive.contains(node) {
                return Err(ClusterChangeError::Refused(format!(
                    "node {short} is alive: only unreachable nodes can be removed"
                )));
            }
            let has_left = removed.contains(node) || departed.contains(node);
            if !known.contains_key(node) && !members.contains(node) && !has_left {
                return Err(ClusterChangeError::UnknownNode(format!(
                    "no alive node knows of a node {short}; `stead cluster status` lists the \
                     unreachable nodes"
                )));
            }
        }
        let lost: BTreeSet<NodeId> = named.union(&removed).copied().collect();
        let is_awaited = |node: &NodeId| !reports.0.contains_key(node) && !lost.contains(node);
        let absent = known.into_keys().chain(members).filter(is_awaited);
        // Entries that are not known to be committed may end a departure: the node has returned, and is a member again.
        let metadata = replicas(reports, self.count.metadata());
        let may_have_returned = |node: &NodeId| {
            let mut unsettled =
                metadata.values().filter(|group| group.last_entry.index > group.committed);
            unsettled.any(|group| group.voters.contains(node) || group.learners.contains(node))
        };
        let (departed, awaited) =
            absent.partition(|node| departed.contains(node) && !may_have_returned(node));
        Ok(AbsentNodes { lost, departed, awaited })
    }

    fn actions(
        &self,
        reports: &GroupReports,
        health: &BTreeMap<NodeId, NodeHealth>,
        absent: &AbsentNodes,
    ) -> BTreeMap<PartitionId, Action> {
        let action_of = |partition: PartitionId| {
            let has_stopped =
                |(_, health): &(&NodeId, &NodeHealth)| health.stopped_replicas.contains(&partition);
            let stopped = health.iter().filter(has_stopped).map(|(node, _)| *node).collect();
            (partition, action(replicas(reports, partition), &stopped, absent))
        };
        self.count.all_and_metadata().map(action_of).collect()
    }

    fn report(
        &self,
        reports: &GroupReports,
        actions: &BTreeMap<PartitionId, Action>,
    ) -> QuorumRecoveryReport {
        let mut report = QuorumRecoveryReport::default();
        for (partition, action) in actions {
            let survivor = match action {
                Action::None => {
                    report.healthy += 1;
                    continue;
                }
                Action::Wait(nodes) => {
                    report.skipped.push(SkippedPartition {
                        partition: partition.get(),
                        awaited_nodes: nodes.iter().map(NodeId::to_string).collect(),
                    });
                    continue;
                }
                Action::ContinueFrom { survivor, .. } => Some(*survivor),
                Action::CreateAnew => None,
            };
            let replicas = replicas(reports, *partition);
            let newest = survivor.and_then(|survivor| replicas.get(&survivor));
            let commit_index = replicas.values().map(|group| group.committed.get()).max();
            report.recovered.push(RecoveredPartition {
                partition: partition.get(),
                is_metadata: *partition == self.count.metadata(),
                survivor: survivor.map(|survivor| survivor.to_string()),
                last_index: newest.map_or(0, |group| group.last_entry.index.get()),
                commit_index: commit_index.unwrap_or(0),
                replicas: newest.map(|group| replica_logs(group, &replicas)).unwrap_or_default(),
            });
        }
        report
    }

    async fn reject_messages_of(
        &self,
        reports: &GroupReports,
        lost: &BTreeSet<NodeId>,
    ) -> Result<(), ClusterChangeError> {
        self.removed.extend(lost.iter().copied());
        let request = RejectMessagesOf(lost.clone());
        let nodes = reports.0.keys().copied();
        let confirmed = self.rpc.call_all(nodes, &request, STEP_TIMEOUT).await;
        match reports.0.keys().find(|node| !confirmed.contains_key(node)) {
            Some(node) => Err(ClusterChangeError::Unavailable(format!(
                "node {} did not confirm that it rejects messages of the lost nodes; try again",
                node.short()
            ))),
            None => Ok(()),
        }
    }

    async fn execute_action(
        &self,
        partition: PartitionId,
        action: &Action,
    ) -> Result<(), ClusterChangeError> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        let result = match *action {
            Action::None | Action::Wait(_) => return Ok(()),
            Action::ContinueFrom { survivor, lost, above } => {
                self.rpc.call(survivor, ForceSingleVoter { partition, lost, above }, deadline).await
            }
            Action::CreateAnew => {
                tracing::warn!(%partition, "no replica remains: the partition starts empty");
                self.rpc.call(self.own_id, BootstrapGroup { partition }, deadline).await
            }
        };
        result.map_err(|error| error.to_string()).flatten().map_err(|reason| {
            ClusterChangeError::Unavailable(format!(
                "partition {partition} is not recovered yet: {reason}; try again"
            ))
        })
    }

    async fn wait_for_leaders(
        &self,
        mut partitions: BTreeSet<PartitionId>,
    ) -> Result<(), ClusterChangeError> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            partitions.retain(|partition| self.leaders.leader(*partition).is_none());
            let Some(partition) = partitions.first() else { return Ok(()) };
            if Instant::now() >= deadline {
                return Err(ClusterChangeError::Unavailable(format!(
                    "partition {partition} is recovered, but has no leader yet; `stead cluster \
                     status` shows when it has one"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// The remaining replicas of a partition.
fn replicas(reports: &GroupReports, partition: PartitionId) -> BTreeMap<NodeId, &GroupStatus> {
    let groups = reports.0.iter();
    groups.filter_map(|(node, groups)| Some((*node, groups.get(&partition)?))).collect()
}

/// The replica that would win an election: it has every entry that a remaining replica knows to
/// be committed.
fn newest<'a>(replicas: &BTreeMap<NodeId, &'a GroupStatus>) -> Option<(NodeId, &'a GroupStatus)> {
    let newest = replicas
        .iter()
        .max_by_key(|(node, group)| (group.last_entry.term, group.last_entry.index, **node));
    newest.map(|(node, group)| (*node, *group))
}

/// Decides about one partition. A replica that has `stopped` may have newer entries than the
/// others. So it is neither used nor ignored, until its node is named as lost.
fn action(
    mut replicas: BTreeMap<NodeId, &GroupStatus>,
    stopped: &BTreeSet<NodeId>,
    absent: &AbsentNodes,
) -> Action {
    replicas.retain(|node, _| !stopped.contains(node));
    let has_majority = |voters: &BTreeSet<NodeId>| {
        voters.iter().filter(|node| replicas.contains_key(node)).count() * 2 > voters.len()
    };
    let newest = newest(&replicas);
    if newest.is_some_and(|(_, group)| group.joint_config.iter().all(has_majority)) {
        return Action::None;
    }
    let awaited: BTreeSet<NodeId> = absent.awaited.union(stopped).copied().collect();
    if !awaited.is_empty() {
        return Action::Wait(awaited);
    }
    let Some((survivor, group)) = newest else { return Action::CreateAnew };
    let above = replicas.values().map(|group| group.term).max().unwrap_or(group.term);
    let mut gone =
        group.voters.intersection(&absent.lost).chain(group.voters.intersection(&absent.departed));
    match gone.next() {
        Some(lost) => Action::ContinueFrom { survivor, lost: *lost, above },
        // All voters are present, so the missing replicas will be created.
        None => Action::None,
    }
}

fn replica_logs(group: &GroupStatus, replicas: &BTreeMap<NodeId, &GroupStatus>) -> Vec<ReplicaLog> {
    let members = group.voters.iter().chain(&group.learners);
    let log = |node: &NodeId| ReplicaLog {
        node: node.to_string(),
        is_reachable: replicas.contains_key(node),
        last_index: match replicas.get(node) {
            Some(replica) => Some(replica.last_entry.index.get()),
            None => group.match_index.get(node).map(|index| index.get()),
        },
    };
    members.map(log).collect()
}

#[cfg(test)]
mod tests {
    use stead_model::{EntryId, LogIndex};

    use super::*;

    fn ids(nodes: &[u128]) -> BTreeSet<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    fn group(voters: &[u128], last_term: u64, last: u64) -> GroupStatus {
        GroupStatus {
            term: Term(last_term),
            voters: ids(voters),
            joint_config: vec![ids(voters)],
            last_entry: EntryId { term: Term(last_term), index: LogIndex(last) },
            ..GroupStatus::default()
        }
    }

    #[track_caller]
    fn check(
        replicas: &[(u128, GroupStatus)],
        stopped: &[u128],
        absent: &AbsentNodes,
        expected: &Action,
    ) {
        let replicas = replicas.iter().map(|(node, group)| (NodeId(*node), group)).collect();
        assert_eq!(action(replicas, &ids(stopped), absent), *expected);
    }

    fn absent(lost: &[u128], awaited: &[u128]) -> AbsentNodes {
        AbsentNodes { lost: ids(lost), departed: ids(&[]), awaited: ids(awaited) }
    }

    fn continue_from(survivor: u128, lost: u128, above: u64) -> Action {
        Action::ContinueFrom { survivor: NodeId(survivor), lost: NodeId(lost), above: Term(above) }
    }

    fn wait(nodes: &[u128]) -> Action {
        Action::Wait(ids(nodes))
    }

    #[test]
    fn partition_with_quorum_is_not_changed() {
        let three = || group(&[1, 2, 3], 2, 10);
        check(&[(1, three()), (2, three())], &[], &absent(&[3], &[]), &Action::None);
        // Unreachable nodes don't matter then.
        check(&[(1, three()), (2, three())], &[], &absent(&[3], &[4]), &Action::None);
    }

    #[test]
    fn partition_waits_for_nodes_not_named_as_lost() {
        let one = |voters| [(1, group(voters, 2, 10))];
        check(&one(&[1, 2, 3]), &[], &absent(&[3], &[2]), &wait(&[2]));
        // Node 2 may have newer entries than node 1.
        check(&one(&[1, 2, 3, 4, 5]), &[], &absent(&[3, 4, 5], &[2]), &wait(&[2]));
    }

    /// Node 1 was replaced by node 4, and has returned with its old replica. Node 4 has intact
    /// data, but is down. Recovery continued from node 1, and dropped what was recorded since.
    #[test]
    fn replaced_replica_is_not_preferred_to_an_absent_one() {
        let replaced = [(1, group(&[1, 2, 3], 2, 10))];
        check(&replaced, &[], &absent(&[2, 3], &[4]), &wait(&[4]));
        let both = [(1, group(&[1, 2, 3], 2, 10)), (4, group(&[2, 3, 4], 5, 90))];
        check(&both, &[], &absent(&[2, 3], &[]), &continue_from(4, 2, 5));
        // If node 4 is lost, too, the old replica is the best one.
        check(&replaced, &[], &absent(&[2, 3, 4], &[]), &continue_from(1, 2, 2));
    }

    #[test]
    fn outdated_replica_continues_without_its_departed_voters() {
        let absent = AbsentNodes { departed: ids(&[2, 3]), ..absent(&[4, 5, 6], &[]) };
        check(&[(1, group(&[1, 2, 3], 2, 10))], &[], &absent, &continue_from(1, 2, 2));
    }

    #[test]
    fn newest_replica_continues_above_all_terms() {
        let one = [(1, group(&[1, 2, 3], 2, 10))];
        check(&one, &[], &absent(&[2, 3], &[]), &continue_from(1, 2, 2));
        let five = |term, last| group(&[1, 2, 3, 4, 5], term, last);
        let voted = GroupStatus { term: Term(9), ..five(2, 90) };
        let two = absent(&[3, 4, 5], &[]);
        check(&[(1, voted.clone()), (2, five(3, 10))], &[], &two, &continue_from(2, 3, 9));
        check(&[(1, voted), (2, five(2, 91))], &[], &two, &continue_from(2, 3, 9));
    }

    #[test]
    fn membership_change_needs_both_majorities() {
        let joint = GroupStatus {
            joint_config: vec![ids(&[1, 2, 3]), ids(&[1, 4, 5])],
            ..group(&[1, 2, 3, 4, 5], 2, 10)
        };
        let replicas = [1, 2, 3].map(|node| (node, joint.clone()));
        check(&replicas, &[], &absent(&[4, 5], &[]), &continue_from(3, 4, 2));
        check(&replicas, &[], &absent(&[4], &[5]), &wait(&[5]));
    }

    /// Nodes 2, 3 and 4 had all replicas. Recovery created the partition anew as soon as no present
    /// node had one.
    #[test]
    fn partition_is_created_anew_only_if_all_absent_nodes_are_lost() {
        check(&[], &[], &absent(&[2, 3], &[4]), &wait(&[4]));
        check(&[], &[], &absent(&[2, 3, 4], &[]), &Action::CreateAnew);
        // Not even the members of a stopped replica may be readable.
        check(&[], &[1], &absent(&[2, 3, 4], &[]), &wait(&[1]));
    }

    #[test]
    fn stopped_replica_is_neither_used_nor_ignored() {
        let replicas = [(1, group(&[1, 2, 3], 2, 10)), (2, group(&[1, 2, 3], 3, 90))];
        let two = absent(&[3], &[]);
        check(&replicas, &[], &two, &Action::None);
        check(&replicas, &[2], &two, &wait(&[2]));
        check(&replicas, &[1, 2], &two, &wait(&[1, 2]));
        check(&replicas[..1], &[], &absent(&[2, 3], &[]), &continue_from(1, 2, 2));
    }
}
