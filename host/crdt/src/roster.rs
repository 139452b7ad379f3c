//! The roster: which nodes may have updates that others lack, and the epoch in which they write.
//!
//! The metadata leader decides each version. It begins the next epoch when all members write in the present one, and have
//! the same dots of the previous one. That closes the previous epoch.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stead_model::NodeId;

use crate::{Dot, EPOCHS_TO_FOLD, State, VersionVector};

/// A version of the roster. The default, version 0, is that of a cluster without collections.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// Each decision has a higher version.
    pub version: u64,
    /// The epoch in which members write.
    pub epoch: u32,
    /// The [history](State::history) of the copies in that epoch.
    pub history: u128,
    /// Whether the epoch began without data, so that a member may begin with an empty copy.
    pub is_first_epoch: bool,
    /// The members, each with the milliseconds for which leaders have not heard from it.
    pub members: BTreeMap<NodeId, u64>,
}

/// What a node has on its disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The version of the node's roster.
    pub roster_version: u64,
    /// The version of its copy. The epoch is 0 unless the copy fits that roster.
    pub version: VersionVector,
    /// See [`State::next_history`].
    pub next_history: u128,
    /// The node has these dots, and the earlier ones of their writers, perhaps only as part of its state.
    pub unlogged: Vec<Dot>,
    /// Its copy, if that doesn't fit the roster.
    pub outdated: Option<OutdatedCopy>,
}

/// A copy that doesn't fit the roster. The greatest one is the most recent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OutdatedCopy {
    epoch: u32,
    /// The number of its dots in open epochs.
    dots: u64,
    final_history: u128,
}

/// What the leader knows when it decides.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// The reports of the nodes that respond, the leader included.
    pub reports: BTreeMap<NodeId, Report>,
    /// The nodes that have left the cluster for good.
    pub departed: BTreeSet<NodeId>,
    /// If a cleanup is due: the time since the last one, and the nodes that have responded since then.
    pub cleanup: Option<(u64, BTreeSet<NodeId>)>,
    /// After this time, the cleanup no longer waits for an absent member.
    pub absence_ms_max: u64,
    /// A random number.
    pub random: u128,
}

impl OutdatedCopy {
    /// Describes a state, unless that is no copy.
    #[must_use]
    pub fn of(state: &State) -> Option<Self> {
        let epoch = Some(state.version().epoch()).filter(|epoch| *epoch > 0)?;
        let dots = state.version().dots().map(|dot| dot.number).sum();
        Some(Self { epoch, dots, final_history: state.final_history() })
    }
}

impl Report {
    /// Whether the node has a copy that fits its roster.
    #[must_use]
    pub fn has_copy(&self) -> bool {
        self.version.epoch() > 0
    }
}

impl Roster {
    /// Whether a copy is in the roster's epoch, and has everything that is closed.
    #[must_use]
    pub fn fits(&self, state: &State) -> bool {
        self.epoch > 0 && (state.version().epoch(), state.history()) == (self.epoch, self.history)
    }

    /// Whether the copy with this version and history fits, at the latest after [`Self::advance`].
    #[must_use]
    pub fn admits(&self, version: &VersionVector, history: u128) -> bool {
        match self.epoch.checked_sub(version.epoch()) {
            Some(0) => self.epoch > 0 && history == self.history,
            Some(1) => version.next_history(history) == self.history,
            Some(EPOCHS_TO_FOLD..) => version.final_history(history) == self.history,
            _ => false,
        }
    }

    /// Brings a copy into the roster's epoch, if it has exactly the dots that the epoch closes. Returns whether it did.
    pub fn advance(&self, state: &mut State) -> bool {
        match self.epoch.saturating_sub(state.version().epoch()) {
            0 => return false,
            _ if !self.admits(state.version(), state.history()) => return false,
            1 => state.advance(),
            _ => state.skip_to(self.epoch),
        }
        true
    }

    /// The next version, if anything has to change.
    #[must_use]
    pub fn decide(&self, seen: &Observation) -> Option<Self> {
        // After a quorum recovery, a leader may decide again on the same version. One of the two decisions must win.
        let version = self.version + 1 + u64::from(seen.random as u16);
        let mut next = Self { version, ..self.clone() };
        let current =
            |node: &NodeId| seen.reports.get(node).filter(|r| r.roster_version == self.version);
        // A member without a copy stays: it may have loaded one since its report, and write.
        next.members
            .retain(|node, _| seen.reports.contains_key(node) || !seen.departed.contains(node));
        for node in seen.reports.keys().filter(|node| current(node).is_some_and(Report::has_copy)) {
            next.members.entry(*node).or_insert(0);
        }
        if next.members.keys().all(|node| current(node).is_some_and(|report| !report.has_copy())) {
            // A node with an earlier roster may have a copy that fits this one.
            let are_all_informed = seen.reports.keys().all(|node| current(node).is_some());
            return are_all_informed.then(|| next.begin_again(seen));
        }
        if next.members != self.members {
            return Some(next);
        }
        let (elapsed_ms, heard) = seen.cleanup.as_ref()?;
        let reports: Option<Vec<_>> = self.members.keys().map(current).collect();
        if let Some(reports @ [first, ..]) = reports.as_deref()
            && reports.iter().all(|report| report.next_history == first.next_history)
        {
            next.members.values_mut().for_each(|absent_ms| *absent_ms = 0);
            let (epoch, history) = (self.epoch + 1, first.next_history);
            return Some(Self { epoch, history, is_first_epoch: false, ..next });
        }
        for (node, absent_ms) in &mut next.members {
            *absent_ms = if heard.contains(node) { 0 } else { *absent_ms + elapsed_ms };
        }
        // Only an operator gives up the last copies.
        if next.members.keys().any(|node| current(node).is_some_and(Report::has_copy)) {
            next.members.retain(|_, absent_ms| *absent_ms < seen.absence_ms_max);
        }
        (next.members != self.members).then_some(next)
    }

    /// No copy fits the roster. So the most recent outdated copy continues, or else all nodes begin with empty ones.
    pub(crate) fn begin_again(self, seen: &Observation) -> Self {
        let best = seen.reports.values().filter_map(|report| report.outdated).max();
        let members = seen.reports.iter().filter(|(_, report)| report.outdated == best);
        Self {
            version: self.version,
            // The gap keeps the dots of earlier copies apart.
            epoch: self.epoch.max(best.map_or(0, |copy| copy.epoch)) + EPOCHS_TO_FOLD + 1,
            history: best.map_or(seen.random, |copy| copy.final_history),
            is_first_epoch: best.is_none(),
            members: members.map(|(node, _)| (*node, 0)).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn roster(members: &[u128]) -> Roster {
        let members = members.iter().map(|node| (NodeId(*node), 0)).collect();
        Roster { version: 7, epoch: 5, history: 1, is_first_epoch: false, members }
    }

    /// A cleanup is due. Each node has the roster, and reports a next history.
    fn seen(nodes: &[(u128, u128)]) -> Observation {
        let report = |next_history| Report {
            roster_version: 7,
            version: VersionVector::new(5),
            next_history,
            ..Report::default()
        };
        let reports: BTreeMap<_, _> =
            nodes.iter().map(|(node, history)| (NodeId(*node), report(*history))).collect();
        let cleanup = Some((60, reports.keys().copied().collect()));
        Observation { reports, cleanup, absence_ms_max: 100, ..Observation::default() }
    }

    #[test]
    fn epoch_is_closed_only_when_all_members_agree() {
        let epoch_after = |nodes| roster(&[1, 2]).decide(&seen(nodes)).map(|next| next.epoch);
        assert_eq!(epoch_after(&[(1, 9), (2, 9)]), Some(6));
        assert_eq!(epoch_after(&[(1, 9), (2, 8)]), None);
        assert_eq!(epoch_after(&[(1, 9)]), Some(5));
        assert_eq!(epoch_after(&[(1, 9), (2, 9), (3, 9)]), Some(5), "a new member comes first");
    }

    #[test]
    fn absent_member_is_dropped_after_the_limit_or_a_departure() {
        let waiting = roster(&[1, 2]).decide(&seen(&[(1, 9)])).expect("the absence is recorded");
        assert_eq!(waiting.members.get(&NodeId(2)), Some(&60));
        let later = Roster { version: 7, ..waiting }.decide(&seen(&[(1, 9)]));
        assert_eq!(later.map(|next| next.members), Some(roster(&[1]).members));
        let left = Observation { departed: [NodeId(2)].into(), cleanup: None, ..seen(&[(1, 9)]) };
        assert_eq!(roster(&[1, 2]).decide(&left).map(|next| next.members.len()), Some(1));
    }

    #[test]
    fn new_nodes_wait_while_a_member_may_have_a_copy() {
        let reports = [(NodeId(3), Report { roster_version: 7, ..Report::default() })].into();
        let mut seen = Observation { reports, ..Observation::default() };
        assert_eq!(roster(&[1]).decide(&seen), None);
        seen.departed.insert(NodeId(1));
        assert!(roster(&[1]).decide(&seen).is_some_and(|next| next.is_first_epoch));
        seen.reports.insert(NodeId(4), Report { roster_version: 6, ..Report::default() });
        assert_eq!(roster(&[1]).decide(&seen), None, "node 4 doesn't know the roster yet");
    }

    #[test]
    fn member_that_loads_a_copy_is_waited_for() {
        let mut seen = seen(&[(1, 9), (2, 9)]);
        seen.reports.insert(NodeId(2), Report { roster_version: 7, ..Report::default() });
        assert_eq!(roster(&[1, 2]).decide(&seen), None);
    }

    #[test]
    fn last_member_is_not_dropped_for_its_absence() {
        let reports = [(NodeId(3), Report { roster_version: 7, ..Report::default() })].into();
        let cleanup = Some((500, [NodeId(3)].into()));
        let seen = Observation { reports, cleanup, absence_ms_max: 100, ..Observation::default() };
        let next = roster(&[1]).decide(&seen).expect("the absence is recorded");
        assert_eq!(next.members, [(NodeId(1), 500)].into());
    }

    #[test]
    fn most_recent_outdated_copy_continues_if_none_fits() {
        let (mut older, mut newer) = (State::empty(2, 8), State::empty(3, 9));
        let report = |state| Report {
            roster_version: 7,
            outdated: OutdatedCopy::of(state),
            ..Report::default()
        };
        let reports = [(NodeId(1), report(&older)), (NodeId(2), report(&newer))].into();
        let next = roster(&[1, 2]).decide(&Observation { reports, ..Observation::default() });
        let next = next.expect("a decision");
        assert_eq!((&next.members, next.is_first_epoch), (&roster(&[2]).members, false));
        assert!(next.advance(&mut newer) && next.fits(&newer));
        assert!(!next.advance(&mut older));
    }
}
