//! The rules that decide a partition's next step.
//!
//! A decision never leaves fewer than a majority of the voters alive, and never removes the
//! leader: leadership is transferred first.

use std::collections::BTreeSet;

use stead_model::{NodeId, PartitionId};

use crate::{
    cluster::{Availability, Cluster, quorum},
    partition_plan::{Blocker, PlanStatus, Reason},
    step::Step,
    view::{NodeState, PartitionView},
    voter_change::VoterChange,
};

/// The decision for one partition, made without regard to the other partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The other partitions make no difference.
    Final(PlanStatus),
    /// Add a learner on one of these nodes, as far as the limits on moves allow.
    AddLearner { nodes: Vec<NodeId> },
    /// Transfer the leadership to the candidate that leads the fewest partitions.
    TransferLeader { candidates: Vec<NodeId> },
}

impl Decision {
    const fn blocked(blocker: Blocker) -> Self {
        Self::Final(PlanStatus::Blocked(blocker))
    }

    const fn step(step: Step) -> Self {
        Self::Final(PlanStatus::Step(step))
    }
}

/// Decides the next step of one partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PartitionPlanner<'a> {
    pub(crate) cluster: &'a Cluster<'a>,
    pub(crate) partition: PartitionId,
    pub(crate) view: &'a PartitionView,
    /// The nodes that should hold the partition's replicas.
    pub(crate) target: &'a [NodeId],
}

impl PartitionPlanner<'_> {
    pub(crate) fn decide(&self) -> Decision {
        if !self.cluster.is_quorum_alive(self.view.voters.keys().copied()) {
            return Decision::blocked(Blocker::QuorumLost);
        }
        let Some(leader) = self.view.leader.filter(|_| self.cluster.can_commit(self.view)) else {
            return Decision::blocked(Blocker::NoLeader);
        };
        if self.view.change.is_some() {
            return Decision::Final(PlanStatus::ChangeInProgress);
        }
        let leader_must_leave = self.cluster.availability(leader) == Availability::Draining
            || !self.cluster.can_lead(leader)
            || !self.cluster.can_serve(leader, self.partition);
        if leader_must_leave {
            let candidates = self.leader_candidates();
            if !candidates.is_empty() {
                return Decision::TransferLeader { candidates };
            }
        }
        if let Some(&node) = self.view.learners.keys().find(|&&node| !self.is_in_target(node)) {
            return Decision::step(Step::RemoveLearner { partition: self.partition, node });
        }
        if self.target.is_empty() {
            return Decision::blocked(Blocker::NoNode);
        }
        match self.decide_membership(leader) {
            Decision::Final(PlanStatus::Settled) if leader_must_leave => {
                Decision::blocked(Blocker::NoLeaderCandidate)
            }
            decision => decision,
        }
    }

    /// Why the partition's replicas change, if they do.
    pub(crate) fn reason(&self) -> Option<Reason> {
        let voters = || self.view.voters.keys().map(|&voter| self.cluster.availability(voter));
        let remaining = voters().filter(|&voter| voter != Availability::Lost).count();
        let surplus = self.surplus_voters();
        let is_replaced = |&voter: &NodeId| {
            matches!(self.cluster.availability(voter), Availability::Lost | Availability::Needed)
        };
        if remaining < self.target.len() || surplus.iter().any(is_replaced) {
            Some(Reason::Repair)
        } else if voters().any(|voter| voter == Availability::Draining) {
            Some(Reason::Drain)
        } else if self.missing_voters().is_empty() && surplus.is_empty() {
            None
        } else if self.cluster.excess(self.view.voters.keys()) > self.cluster.excess(self.target) {
            Some(Reason::Majority)
        } else {
            Some(Reason::Balance)
        }
    }

    /// The voters that may become leader: caught up, on available nodes with disk space and memory.
    /// Voters that stay in the partition go first, and among them those of the most preferred region.
    pub(crate) fn leader_candidates(&self) -> Vec<NodeId> {
        let lag_max = self.cluster.settings().lag_entries_max;
        let able = self.view.voters.iter().filter(|&(&node, progress)| {
            self.cluster.accepts_new(node) && (self.leads(node) || progress.is_within(lag_max))
        });
        let able = able.map(|(&node, _)| node);
        let (with_memory, without_memory): (Vec<_>, Vec<_>) = able.partition(|&node| {
            let leads_and_serves = self.leads(node) && self.cluster.can_serve(node, self.partition);
            leads_and_serves || self.cluster.has_memory(node)
        });
        // Lack of memory must not stop a drain: the node may have room for these entities.
        let leader = self.view.leader;
        let is_leader_available = leader.is_some_and(|leader| self.cluster.accepts_new(leader));
        let able = if with_memory.is_empty() && !is_leader_available {
            without_memory
        } else {
            with_memory
        };
        let (staying, leaving): (Vec<_>, Vec<_>) =
            able.into_iter().partition(|&node| self.is_in_target(node));
        let mut candidates = if staying.is_empty() { leaving } else { staying };
        let rank = |node: &NodeId| self.cluster.domains.leader_rank(*node);
        let best = candidates.iter().map(rank).min();
        candidates.retain(|node| Some(rank(node)) == best);
        candidates
    }

    /// Whether a voter of a more preferred region could lead instead of `leader`.
    pub(crate) fn is_outranked(&self, leader: NodeId) -> bool {
        let rank = |node| self.cluster.domains.leader_rank(node);
        self.leader_candidates().into_iter().any(|node| rank(node) < rank(leader))
    }

    /// Whether a learner has enough of the log to become a voter.
    pub(crate) fn has_caught_up(&self, learner: NodeId) -> bool {
        let progress = self.view.learners.get(&learner).copied().unwrap_or_default();
        self.cluster.is_available(learner)
            && progress.is_within(self.cluster.settings().lag_entries_max)
    }

    fn leads(&self, node: NodeId) -> bool {
        self.view.leader == Some(node)
    }

    fn is_in_target(&self, node: NodeId) -> bool {
        self.target.contains(&node)
    }

    fn missing_voters(&self) -> Vec<NodeId> {
        let voters = &self.view.voters;
        self.target.iter().copied().filter(|node| !voters.contains_key(node)).collect()
    }

    /// The voters to remove, the least useful first.
    fn surplus_voters(&self) -> Vec<NodeId> {
        let voters = self.view.voters.keys().copied();
        let mut surplus: Vec<_> = voters.filter(|&node| !self.is_in_target(node)).collect();
        surplus.sort_by_key(|&node| match self.cluster.availability(node) {
            Availability::Lost | Availability::Needed => 0,
            Availability::Awaited => 1,
            Availability::Draining => 2,
            Availability::Available => 3,
        });
        surplus
    }

    fn count_alive(&self, voters: &BTreeSet<NodeId>) -> usize {
        voters.iter().filter(|&&voter| self.cluster.is_alive(voter)).count()
    }

    /// Decides the next change of voters and learners.
    fn decide_membership(&self, leader: NodeId) -> Decision {
        let missing = self.missing_voters();
        let (learners, absent): (Vec<_>, Vec<_>) =
            missing.iter().copied().partition(|node| self.view.learners.contains_key(node));
        let ready: Vec<_> =
            learners.iter().copied().filter(|&node| self.has_caught_up(node)).collect();
        if (!ready.is_empty() || missing.is_empty())
            && let Some(decision) = self.change_voters(leader, &ready, missing.len() == ready.len())
        {
            return decision;
        }
        if absent.is_empty() {
            return Decision::Final(PlanStatus::CatchingUp(learners.into_iter().collect()));
        }
        let are_all_alive = self.view.voters.keys().all(|&voter| self.cluster.is_alive(voter));
        if matches!(self.reason(), Some(Reason::Majority | Reason::Balance)) && !are_all_alive {
            return Decision::blocked(Blocker::VoterUnreachable);
        }
        Decision::AddLearner { nodes: absent }
    }

    /// Adds the learners that are `ready` to the voters, and removes surplus voters. Lost voters
    /// are removed at once. Other voters are removed while there are more voters than targets,
    /// or when the new voters are `complete`. Returns nothing if the learners must wait for further ones.
    fn change_voters(&self, leader: NodeId, ready: &[NodeId], complete: bool) -> Option<Decision> {
        let before: BTreeSet<_> = self.view.voters.keys().copied().collect();
        let mut after = before.clone();
        after.extend(ready);
        let surplus = self.surplus_voters();
        let may_remove = |node: NodeId, after: &BTreeSet<NodeId>| {
            complete
                || self.cluster.availability(node) == Availability::Lost
                || after.len() > self.target.len()
        };
        let mut is_unsafe = false;
        for &node in surplus.iter().filter(|&&node| node != leader) {
            if !may_remove(node, &after) || ready.is_empty() && self.is_worth_keeping(node) {
                continue;
            }
            let mut fewer = after.clone();
            fewer.remove(&node);
            if self.is_safe(&before, &fewer) {
                after = fewer;
            } else {
                is_unsafe = true;
            }
        }
        if surplus.contains(&leader) && may_remove(leader, &after) {
            let candidates = self.leader_candidates();
            if candidates.iter().any(|&node| self.is_in_target(node)) {
                return Some(Decision::TransferLeader { candidates });
            }
        }
        let change = VoterChange { cluster: self.cluster, before: &before, target: self.target };
        if change.worsens(&after) {
            let is_safe = |voters: &BTreeSet<NodeId>| self.is_safe(&before, voters);
            match change.find_harmless(ready, &surplus, is_safe) {
                Some(voters) => after = voters,
                None if !complete => return None,
                None if surplus.contains(&leader) && self.has_successor() => {
                    return Some(Decision::blocked(Blocker::NoLeaderCandidate));
                }
                // Only a new voter can take over from the leader.
                None => {}
            }
        }
        Some(if after != before {
            assert!(self.is_safe(&before, &after), "partition {} stays safe", self.partition);
            Decision::step(Step::ChangeVoters { partition: self.partition, voters: after })
        } else if is_unsafe {
            Decision::blocked(Blocker::TooFewAlive)
        } else if surplus.contains(&leader) {
            Decision::blocked(Blocker::NoLeaderCandidate)
        } else {
            Decision::Final(PlanStatus::Settled)
        })
    }

    /// Whether a voter that stays can lead, once it has caught up.
    fn has_successor(&self) -> bool {
        let mut staying = self.view.voters.keys().filter(|&&voter| self.is_in_target(voter));
        staying.any(|&voter| self.cluster.accepts_new(voter) && self.cluster.has_memory(voter))
    }

    /// Whether one set of voters may replace another in one change:
    /// - the leader and an alive majority are among the new voters;
    /// - as many voters are alive as before, or as many as the partition should have;
    /// - while an unreachable voter may return, no alive voter is removed without replacement.
    ///   Otherwise the group would tolerate fewer failures until that voter is back.
    fn is_safe(&self, before: &BTreeSet<NodeId>, after: &BTreeSet<NodeId>) -> bool {
        let (alive_before, alive) = (self.count_alive(before), self.count_alive(after));
        let is_awaited =
            |&node: &NodeId| self.cluster.keeps_replicas(node) && !self.cluster.is_alive(node);
        alive >= alive_before.min(self.cluster.replica_count())
            && alive >= quorum(after.len())
            && (alive >= alive_before || !after.iter().any(is_awaited))
            && self.view.leader.is_some_and(|leader| after.contains(&leader))
    }

    /// Whether a lost voter without a replacement should stay a voter. It should if the group
    /// tolerates no fewer failures with it: when the node returns, it has most entries already.
    /// A removed node never returns.
    fn is_worth_keeping(&self, node: NodeId) -> bool {
        let may_return = |node: NodeId| {
            self.cluster.availability(node) == Availability::Lost
                && matches!(self.cluster.state(node), NodeState::Unreachable { .. })
        };
        if !may_return(node) || self.target.len() >= self.cluster.settings().replicas.get() {
            return false;
        }
        let lost = self.view.voters.keys().filter(|&&voter| may_return(voter)).count();
        let kept = self.view.voters.len() - self.surplus_voters().len() + lost;
        quorum(kept) == quorum(kept - lost)
    }
}
