//! What a leaving node sees of the cluster, and what follows from that. No I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use stead_model::{NodeId, PartitionCount, PartitionId};

use super::options::{HandoverMode, HandoverOptions};
use crate::operations::{
    group_reports::{GroupReport, GroupReports},
    node_details::Phase,
    node_health::NodeHealth,
};

/// How many entries a voter may lack, and still count for a quorum without this node.
const LAG_ENTRIES_MAX: u64 = 100;

/// The cluster, as a leaving node sees it at one moment.
pub struct Observation {
    pub own_id: NodeId,
    pub count: PartitionCount,
    /// Must be read before the reports. Otherwise the node could have got a replica in between.
    pub draining: BTreeSet<NodeId>,
    pub reports: GroupReports,
    pub health: BTreeMap<NodeId, NodeHealth>,
}

/// Whether a leaving node may exit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// These many groups need the node.
    NeededByGroups(usize),
    /// No other node is ready for callers.
    NeededByCallers,
    /// The node may exit when it has failed its readiness check for this long.
    ExitAfter(Duration),
}

impl Observation {
    pub fn verdict(&self, options: &HandoverOptions) -> Verdict {
        let groups = self.reports.settled();
        let is_safe = |partition: &PartitionId| {
            groups.get(partition).is_some_and(|report| match options.mode {
                HandoverMode::Replicas => self.has_handed_over(*partition, report),
                HandoverMode::AsNeeded => self.keeps_quorum(*partition, report),
                HandoverMode::Leaderships => true,
            })
        };
        match self.count.all_and_metadata().filter(|partition| !is_safe(partition)).count() {
            0 => self.verdict_for_callers(options.propagation_time()),
            groups => Verdict::NeededByGroups(groups),
        }
    }

    fn has_handed_over(&self, partition: PartitionId, report: &GroupReport) -> bool {
        // Every node follows the metadata, and needs it as long as it serves callers.
        let is_learner =
            partition != self.count.metadata() && report.group.learners.contains(&self.own_id);
        self.is_draining() && !is_learner && !report.group.voters.contains(&self.own_id)
    }

    fn keeps_quorum(&self, partition: PartitionId, report: &GroupReport) -> bool {
        let remains = |(node, health): &(&NodeId, &NodeHealth)| {
            report.group.voters.contains(node)
                && health.phase() != Phase::Exiting
                && health.disk_problem.is_none()
                && !health.stopped_replicas.contains(&partition)
                && report.lag(**node).is_some_and(|lag| lag <= LAG_ENTRIES_MAX)
        };
        !report.group.voters.contains(&self.own_id)
            || self.others().filter(remains).count() * 2 > report.group.voters.len()
    }

    fn verdict_for_callers(&self, propagation_time: Duration) -> Verdict {
        let has_ready = |phase: Phase, time: Duration| {
            self.others().any(|(_, health)| {
                // Below `FormatLevel::HANDOVER`, nodes don't report their readiness.
                let ready_ms = health.details.as_ref().map_or(Some(u64::MAX), |d| d.ready_ms);
                health.phase() == phase
                    && ready_ms.is_some_and(|ms| Duration::from_millis(ms) >= time)
            })
        };
        // If no staying node is ready, load balancers send requests to leaving nodes. A node that seems to stay
        // may be terminating, too, and have no signal yet. So even then this node withdraws first.
        if has_ready(Phase::Staying, propagation_time) {
            Verdict::ExitAfter(propagation_time * 3 / 5)
        } else if has_ready(Phase::Leaving, Duration::ZERO) {
            Verdict::ExitAfter(propagation_time)
        } else {
            Verdict::NeededByCallers
        }
    }

    pub fn is_draining(&self) -> bool {
        self.draining.contains(&self.own_id)
    }

    /// Whether this node is the only one of its cluster. Then it has nobody to wait for.
    pub fn is_alone(&self) -> bool {
        self.others().next().is_none() && self.reports.members() == BTreeSet::from([self.own_id])
    }

    /// Whether this node is the next to leave although no node replaces it. Nodes do so one at a time, because
    /// each exit may make room for a new node. If no node stays, only one goes: the others keep the data
    /// for the nodes to come.
    pub fn is_next_to_shrink(&self, replicas: usize) -> bool {
        self.undrained(Phase::Leaving).all(|node| node > self.own_id)
            && (self.has_staying_node() || self.undrained(Phase::Leaving).count() + 1 >= replicas)
    }

    /// Whether some other node stays, and takes replicas.
    pub fn has_staying_node(&self) -> bool {
        self.undrained(Phase::Staying).next().is_some()
    }

    fn undrained(&self, phase: Phase) -> impl Iterator<Item = NodeId> {
        let in_phase = self.others().filter(move |(_, health)| health.phase() == phase);
        in_phase.map(|(node, _)| *node).filter(|node| !self.draining.contains(node))
    }

    /// The nodes that respond, and whether each is draining.
    pub fn nodes(&self) -> Vec<(NodeId, bool)> {
        self.health.keys().map(|node| (*node, self.draining.contains(node))).collect()
    }

    fn others(&self) -> impl Iterator<Item = (&NodeId, &NodeHealth)> {
        self.health.iter().filter(|(node, _)| **node != self.own_id)
    }
}

#[cfg(test)]
mod tests {
    use stead_consensus::GroupStatus;
    use stead_model::{EntryId, LogIndex, Term};

    use super::*;
    use crate::operations::node_details::NodeDetails;

    const EXIT: Verdict = Verdict::ExitAfter(Duration::from_secs(6));
    const STAYING: (Phase, Option<u64>) = (Phase::Staying, Some(60_000));
    const JUST_READY: (Phase, Option<u64>) = (Phase::Staying, Some(500));
    const LEAVING: (Phase, Option<u64>) = (Phase::Leaving, Some(60_000));
    const EXITING: (Phase, Option<u64>) = (Phase::Exiting, Some(60_000));

    /// What node 1 sees of nodes 2, 3, … Node 2 leads one partition and the metadata.
    fn observation(others: &[(Phase, Option<u64>)], voters: &[u128]) -> Observation {
        let count = PartitionCount::new(1).expect("a valid count");
        let group = GroupStatus {
            leader: Some(NodeId(2)),
            voters: voters.iter().copied().map(NodeId).collect(),
            last_entry: EntryId { term: Term(1), index: LogIndex(500) },
            committed: LogIndex(500),
            match_index: voters.iter().map(|voter| (NodeId(*voter), LogIndex(500))).collect(),
            ..GroupStatus::default()
        };
        let groups = count.all_and_metadata().map(|partition| (partition, group.clone())).collect();
        let health = others.iter().map(|&(phase, ready_ms)| NodeHealth {
            details: Some(NodeDetails { phase, ready_ms, ..NodeDetails::default() }),
            ..NodeHealth::default()
        });
        Observation {
            own_id: NodeId(1),
            count,
            draining: [NodeId(1)].into(),
            reports: GroupReports([(NodeId(2), groups)].into()),
            health: (2..).map(NodeId).zip(health).collect(),
        }
    }

    fn verdict(mode: HandoverMode, observation: &Observation) -> Verdict {
        let timeout = Duration::from_secs(300);
        observation.verdict(&HandoverOptions { mode, timeout, transfer_rate: 1 })
    }

    fn first_group(observation: &mut Observation) -> &mut GroupStatus {
        let groups = observation.reports.0.get_mut(&NodeId(2)).expect("the leader's report");
        groups.get_mut(&PartitionId(0)).expect("the partition")
    }

    #[test]
    fn node_without_a_disk_stays_until_its_removal_is_committed() {
        let check = |change: fn(&mut Observation), expected| {
            let mut observation = observation(&[STAYING; 3], &[2, 3, 4]);
            change(&mut observation);
            assert_eq!(verdict(HandoverMode::Replicas, &observation), expected);
        };
        let needed = Verdict::NeededByGroups(1);
        check(|_| (), EXIT);
        check(|seen| _ = first_group(seen).voters.insert(NodeId(1)), needed);
        check(|seen| _ = first_group(seen).learners.insert(NodeId(1)), needed);
        check(|seen| first_group(seen).membership_index = LogIndex(501), needed);
        check(|seen| first_group(seen).is_joint = true, needed);
        check(|seen| first_group(seen).leader = None, needed);
        check(|seen| seen.draining.clear(), Verdict::NeededByGroups(2));
    }

    #[test]
    fn report_of_a_deposed_leader_releases_no_node() {
        let mut seen = observation(&[STAYING; 3], &[2, 3, 4]);
        let last_entry = EntryId { term: Term(2), index: LogIndex(400) };
        let newer = GroupStatus { last_entry, ..GroupStatus::default() };
        seen.reports.0.insert(NodeId(1), [(PartitionId(0), newer)].into());
        assert_eq!(verdict(HandoverMode::Replicas, &seen), Verdict::NeededByGroups(1));
    }

    #[test]
    fn node_with_a_disk_stays_while_a_quorum_needs_it() {
        let check =
            |others: &[_]| verdict(HandoverMode::AsNeeded, &observation(others, &[1, 2, 3]));
        assert_eq!(check(&[STAYING, STAYING]), EXIT);
        assert_eq!(check(&[STAYING, LEAVING]), EXIT);
        assert_eq!(check(&[STAYING, EXITING]), Verdict::NeededByGroups(2));
        assert_eq!(check(&[STAYING]), Verdict::NeededByGroups(2));
        let mut lagging = observation(&[STAYING; 2], &[1, 2, 3]);
        first_group(&mut lagging).match_index.insert(NodeId(3), LogIndex(1));
        assert_eq!(verdict(HandoverMode::AsNeeded, &lagging), Verdict::NeededByGroups(1));
    }

    #[test]
    fn last_ready_node_stays_for_the_callers() {
        let check = |others: &[_]| verdict(HandoverMode::Replicas, &observation(others, &[2]));
        assert_eq!(check(&[JUST_READY, EXITING]), Verdict::NeededByCallers);
        assert_eq!(check(&[(Phase::Staying, None)]), Verdict::NeededByCallers);
        assert_eq!(check(&[JUST_READY, LEAVING]), Verdict::ExitAfter(Duration::from_secs(10)));
        assert_eq!(check(&[STAYING, LEAVING]), EXIT);
    }

    #[test]
    fn groups_shrink_by_one_node_if_no_node_stays() {
        let is_next = |others: &[_], own| {
            let seen = Observation { own_id: NodeId(own), ..observation(others, &[]) };
            seen.is_next_to_shrink(3)
        };
        assert!(is_next(&[STAYING, LEAVING], 1));
        assert!(!is_next(&[STAYING, LEAVING], 9), "the lower id goes first");
        assert!(is_next(&[LEAVING, LEAVING], 1));
        assert!(!is_next(&[LEAVING], 1));
    }
}
