//! The plan: the next steps of all partitions, within the limits on simultaneous moves.

use std::collections::BTreeMap;

use stead_model::{NodeId, PartitionId};

use crate::{
    cluster::Cluster,
    leader_balance::LeaderBalancer,
    partition_plan::{Blocker, PartitionPlan, PlanStatus, Reason, Replica, Role},
    partition_planner::{Decision, PartitionPlanner},
    settings::Settings,
    step::Step,
    target::Target,
    view::{Change, ClusterView},
};

type Planners<'a> = BTreeMap<PartitionId, PartitionPlanner<'a>>;
type Decisions = BTreeMap<PartitionId, Decision>;

/// The next steps, with the reasons.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// Where the replicas should be. Pass the target to the next plan.
    pub target: Target,
    /// The steps to carry out now, the most urgent first, at most one for each partition. There
    /// are none if all partitions have reached their target or must wait.
    pub steps: Vec<Step>,
    partitions: BTreeMap<PartitionId, PartitionPlan>,
}

impl Plan {
    /// The plan for one partition, if the partition was observed.
    #[must_use]
    pub fn partition(&self, partition: PartitionId) -> Option<&PartitionPlan> {
        self.partitions.get(&partition)
    }

    /// The plans for all observed partitions.
    pub fn partitions(&self) -> impl Iterator<Item = &PartitionPlan> {
        self.partitions.values()
    }
}

/// Plans the next steps.
///
/// `previous` is the target of the previous plan. A new metadata leader has none: then moves in
/// progress are finished too, though another replica may be removed in the end.
///
/// The time grows with the number of partitions, and, when a new target is computed, with the
/// number of partitions × nodes.
#[must_use]
pub fn plan(settings: &Settings, view: &ClusterView, previous: Option<&Target>) -> Plan {
    let cluster = Cluster::new(view, settings);
    let target = Target::compute(&cluster, previous);
    let planners: Planners<'_> = cluster
        .partitions()
        .iter()
        .map(|(&partition, view)| {
            let target = target.replicas(partition);
            (partition, PartitionPlanner { cluster: &cluster, partition, view, target })
        })
        .collect();
    let mut decisions: Decisions =
        planners.iter().map(|(&partition, planner)| (partition, planner.decide())).collect();
    limit_moves(&cluster, &planners, &mut decisions);
    let leaders = balance_leaders(&cluster, &planners, &mut decisions);

    let partitions: BTreeMap<_, _> = decisions
        .into_iter()
        .filter_map(|(partition, decision)| {
            let planner = planners.get(&partition)?;
            let target_leader = leaders.get(&partition).copied();
            Some((partition, partition_plan(planner, decision, target_leader)))
        })
        .collect();
    let mut steps: Vec<_> = partitions
        .values()
        .filter_map(|plan| match &plan.status {
            PlanStatus::Step(step) => Some((priority(step, plan.reason), step.clone())),
            PlanStatus::Settled
            | PlanStatus::ChangeInProgress
            | PlanStatus::CatchingUp(_)
            | PlanStatus::Blocked(_) => None,
        })
        .collect();
    steps.sort();
    let steps = steps.into_iter().map(|(_, step)| step).collect();
    Plan { target, steps, partitions }
}

/// The order of steps: first the transfers of leaders that must leave their node, then changes
/// that complete a move, then new moves, then transfers for balance.
fn priority(step: &Step, reason: Option<Reason>) -> (u8, Option<Reason>) {
    let rank = match step {
        Step::TransferLeader { .. } if reason.is_some() => 0,
        Step::ChangeVoters { .. } | Step::RemoveLearner { .. } => 1,
        Step::AddLearner { .. } => 2,
        Step::TransferLeader { .. } => 3,
    };
    (rank, reason)
}

/// Turns decisions to add a learner into steps, the most urgent first, until the limits on
/// simultaneous moves are reached.
fn limit_moves(cluster: &Cluster<'_>, planners: &Planners<'_>, decisions: &mut Decisions) {
    let settings = cluster.settings();
    let mut moves_left = usize::from(settings.moves_max.get());
    let mut moves_to: BTreeMap<NodeId, usize> = BTreeMap::new();
    for (partition, planner) in planners {
        // A move without a quorum makes no progress. It must not block the other moves.
        if !cluster.can_commit(planner.view) {
            continue;
        }
        let learners = &planner.view.learners;
        let may_be_adding = planner.view.change == Some(Change::Membership) && learners.is_empty();
        moves_left = moves_left.saturating_sub(usize::from(may_be_adding));
        // Nothing is copied to a learner that waits for other learners, or whose region is away.
        let is_waiting = matches!(
            decisions.get(partition),
            Some(
                Decision::AddLearner { .. }
                    | Decision::Final(PlanStatus::CatchingUp(_) | PlanStatus::Blocked(_))
            )
        );
        let is_idle =
            |node| is_waiting && (planner.has_caught_up(node) || cluster.is_overdue(node));
        for &node in learners.keys().filter(|&&node| !is_idle(node)) {
            moves_left = moves_left.saturating_sub(1);
            *moves_to.entry(node).or_default() += 1;
        }
    }

    let mut waiting: Vec<_> = decisions
        .iter()
        .filter(|(_, decision)| matches!(decision, Decision::AddLearner { .. }))
        .filter_map(|(&partition, _)| {
            let planner = planners.get(&partition)?;
            let alive = planner.view.voters.keys().filter(|&&voter| cluster.is_alive(voter));
            Some((planner.reason(), alive.count(), partition))
        })
        .collect();
    waiting.sort_unstable();
    for (_, _, partition) in waiting {
        let Some(decision) = decisions.get_mut(&partition) else { continue };
        let Decision::AddLearner { nodes } = decision else { continue };
        let per_node_max = usize::from(settings.moves_per_node_max.get());
        let is_free = |node: &NodeId| moves_to.get(node).copied().unwrap_or(0) < per_node_max;
        let node = nodes.iter().copied().filter(|&node| cluster.accepts_new(node)).find(is_free);
        *decision = Decision::Final(match node {
            Some(node) if moves_left > 0 => {
                moves_left -= 1;
                *moves_to.entry(node).or_default() += 1;
                PlanStatus::Step(Step::AddLearner { partition, node })
            }
            Some(_) | None => PlanStatus::Blocked(Blocker::MovesLimit),
        });
    }
}

/// Turns decisions to transfer leadership into steps, and adds transfers that balance the
/// leaders, up to the limit. Returns the leader that each partition should have.
fn balance_leaders(
    cluster: &Cluster<'_>,
    planners: &Planners<'_>,
    decisions: &mut Decisions,
) -> BTreeMap<PartitionId, NodeId> {
    let mut balancer = LeaderBalancer::default();
    for node in cluster.nodes().filter(|&node| cluster.accepts_new(node)) {
        balancer.add_node(node);
    }
    for (&partition, planner) in planners {
        let leader = match planner.view.change {
            Some(Change::Leader { to }) => to,
            Some(Change::Membership) | None => planner.view.leader,
        };
        match (decisions.get(&partition), leader) {
            (Some(Decision::TransferLeader { candidates }), _) => {
                balancer.add_partition(partition, None, candidates.clone());
            }
            (Some(Decision::Final(PlanStatus::Settled)), Some(leader)) => {
                balancer.add_partition(partition, Some(leader), planner.leader_candidates());
            }
            // A move can wait long, for example for a region. The preference doesn't wait for it.
            (
                Some(Decision::Final(PlanStatus::CatchingUp(_) | PlanStatus::Blocked(_))),
                Some(leader),
            ) if planner.view.change.is_none()
                && cluster.can_commit(planner.view)
                && planner.is_outranked(leader) =>
            {
                balancer.add_partition(partition, Some(leader), planner.leader_candidates());
            }
            (_, Some(leader)) => balancer.add_fixed_leader(leader),
            (_, None) => {}
        }
    }
    let leaders = balancer.balance();

    let mut moves_left = cluster.settings().leader_moves_max.get();
    for (&partition, &to) in &leaders {
        let Some(decision) = decisions.get_mut(&partition) else { continue };
        let Some(from) = planners.get(&partition).and_then(|planner| planner.view.leader) else {
            continue;
        };
        let must_leave = matches!(decision, Decision::TransferLeader { .. });
        if from == to || !(must_leave || moves_left > 0) {
            continue;
        }
        moves_left -= u16::from(!must_leave);
        let step = Step::TransferLeader { partition, from, to };
        *decision = Decision::Final(PlanStatus::Step(step));
    }
    leaders
}

fn partition_plan(
    planner: &PartitionPlanner<'_>,
    decision: Decision,
    target_leader: Option<NodeId>,
) -> PartitionPlan {
    let PartitionPlanner { cluster, partition, view, target } = *planner;
    let replica = |node, role, progress| Replica {
        node,
        role,
        availability: cluster.availability(node),
        in_target: target.contains(&node),
        progress,
    };
    let voters = view.voters.iter().map(|(&node, &progress)| {
        let role = if view.leader == Some(node) { Role::Leader } else { Role::Voter };
        replica(node, role, progress)
    });
    let learners =
        view.learners.iter().map(|(&node, &progress)| replica(node, Role::Learner, progress));
    let status = match decision {
        Decision::Final(status) => status,
        Decision::AddLearner { .. } => PlanStatus::Blocked(Blocker::MovesLimit),
        Decision::TransferLeader { .. } => PlanStatus::Blocked(Blocker::NoLeaderCandidate),
    };
    PartitionPlan {
        partition,
        leader: view.leader,
        term: view.term,
        target_leader,
        replicas: voters.chain(learners).collect(),
        target: target.to_vec(),
        reason: planner.reason(),
        status,
    }
}
