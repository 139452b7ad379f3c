//! The placement controller. On the metadata leader it regularly observes all groups, plans,
//! and sends the next steps to the partitions' leaders.
//!
//! It stores nothing: the next metadata leader observes the same groups and continues.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use stead_api::TargetPlacement;
use stead_consensus::Consensus;
use stead_model::{FormatLevel, NodeId, PartitionCount, PartitionId, Region};
use stead_node::Clock;
use stead_placement::{
    ClusterView, NodeState, NodeView, PartitionPlan, Plan, PlanStatus, Progress, Settings, Target,
    next_metadata_step, plan,
};
use tokio::{task::JoinHandle, time::Instant};

use super::{
    cluster_view::{node_views, partition_view},
    region_sync::RegionSync,
    returning_nodes::ReturningNodes,
    step_tracker::StepTracker,
    unwritable_disks::UnwritableDisks,
};
use crate::{
    membership::liveness::LivenessTable,
    metadata::{
        log::{MetadataError, MetadataLog},
        node_decisions::{Decision, NodeDecisionLog, NodeDecisions},
    },
    operations::{
        group_reports::{GroupReports, ReportCollector},
        node_details::Phase,
    },
};

/// How often the controller plans while something changes.
const PLAN_INTERVAL: Duration = Duration::from_millis(200);
/// How often it plans when nothing has changed for [`IDLE_ROUNDS`]. Every round costs every
/// node a request.
const IDLE_PLAN_INTERVAL: Duration = Duration::from_millis(800);
const IDLE_ROUNDS: u32 = 10;
/// How long the first node of a new cluster waits for the format level at which nodes report their regions.
const REGIONS_TIMEOUT: Duration = Duration::from_secs(5);

/// Plans placement while this node is the metadata leader.
pub struct PlacementController {
    pub(crate) settings: Settings,
    pub(crate) consensus: Consensus,
    pub(crate) count: PartitionCount,
    pub(crate) clock: Clock,
    pub(crate) liveness: LivenessTable,
    pub(crate) reports: ReportCollector,
    pub(crate) log: MetadataLog,
    pub(crate) decisions: Arc<NodeDecisionLog>,
    pub(crate) regions: Arc<RegionSync>,
    pub(crate) steps: StepTracker,
    /// The last plan; `None` while another node is the metadata leader.
    pub(crate) plan: Mutex<Option<Plan>>,
}

/// What the controller remembers between the rounds of one term.
struct Rounds {
    target: Option<Target>,
    unwritable_disks: UnwritableDisks,
    returning: ReturningNodes,
    /// The last reported machine of each node. A missed report must not change the target.
    machines: BTreeMap<NodeId, Option<String>>,
    /// The number of rounds in a row without any change.
    idle: u32,
    last: Instant,
    /// The alive nodes, the decisions and the preferred regions in the last round.
    observed: (BTreeSet<NodeId>, NodeDecisions, Vec<Region>),
    /// The task that records the end of drains.
    ending_drains: Option<JoinHandle<()>>,
}

impl PlacementController {
    /// Plans for as long as the node runs.
    pub async fn run(&self) {
        let leading_term = self.consensus.leading_term(self.count.metadata());
        let mut rounds: Option<Rounds> = None;
        loop {
            tokio::time::sleep(PLAN_INTERVAL).await;
            if leading_term.borrow().is_none() {
                rounds = None;
                self.set_plan(None);
                continue;
            }
            if rounds.is_none() {
                self.wait_for_regions().await;
            }
            let rounds = rounds.get_or_insert_with(|| Rounds {
                target: None,
                unwritable_disks: UnwritableDisks::default(),
                returning: ReturningNodes::default(),
                machines: BTreeMap::new(),
                idle: 0,
                last: Instant::now(),
                observed: Default::default(),
                ending_drains: None,
            });
            if self.is_round_due(rounds) {
                self.run_round(rounds).await;
            }
        }
    }

    /// Reads the recorded regions. A new cluster begins at the first format level: if it placed its replicas before
    /// it knows the regions, it would move them again.
    async fn wait_for_regions(&self) {
        if self.liveness.own_region().is_some()
            && self.consensus.group_status(self.count.metadata()).await.voters.len() == 1
        {
            let deadline = Instant::now() + REGIONS_TIMEOUT;
            while self.reports.level() < FormatLevel::REGIONS && Instant::now() < deadline {
                tokio::time::sleep(PLAN_INTERVAL).await;
            }
        }
        self.regions.recorded.refresh().await;
    }

    fn is_round_due(&self, rounds: &mut Rounds) -> bool {
        let liveness = &self.liveness;
        let observed =
            (liveness.alive_peers(), self.decisions.current(), liveness.preferred_regions());
        if observed != rounds.observed {
            rounds.observed = observed;
            rounds.idle = 0;
        }
        rounds.idle < IDLE_ROUNDS || rounds.last.elapsed() >= IDLE_PLAN_INTERVAL
    }

    async fn run_round(&self, rounds: &mut Rounds) {
        // A step that ends while the reports travel may be missing from them.
        let in_progress = self.steps.in_progress();
        let (reports, health, ()) = futures::future::join3(
            self.reports.groups(),
            self.reports.health(),
            self.regions.ask_new_nodes(),
        )
        .await;
        let preferred_regions = self.liveness.preferred_regions();
        let settings = Settings { preferred_regions, ..self.settings.clone() };
        let decisions = self.decisions.current();
        rounds.unwritable_disks.update(&health, Instant::now());
        let unwritable_disks = rounds.unwritable_disks.nodes();
        let mut nodes = node_views(&self.liveness, &reports, &decisions);
        rounds.machines.retain(|node, _| nodes.contains_key(node));
        for (node, view) in &mut nodes {
            view.can_lead = !unwritable_disks.contains(node) && !self.regions.is_unknown(*node);
            if let Some(health) = health.get(node) {
                view.can_lead &= !health.is_stopping;
                view.partitions_without_memory.clone_from(&health.partitions_without_memory);
            }
            if let Some(details) = health.get(node).and_then(|health| health.details.as_ref()) {
                rounds.machines.insert(*node, details.machine.clone());
                // No change may count on the vote of a node that is about to exit with its replicas.
                if details.phase == Phase::Exiting && view.state == NodeState::Alive {
                    view.state = NodeState::Unreachable { since: self.clock.now() };
                }
            }
            view.machine = rounds.machines.get(node).cloned().flatten();
        }
        rounds.returning.update(&nodes, Instant::now());
        let latest = reports.latest();
        let mut partitions: BTreeMap<_, _> = latest
            .iter()
            .map(|(partition, report)| {
                let mut view = partition_view(*partition, report, &nodes, &health);
                for node in rounds.returning.nodes().chain(self.steps.failed_leader(*partition)) {
                    // Prefer other candidates for a while.
                    view.voters.entry(node).and_modify(|progress| *progress = Progress::Unknown);
                }
                view.change = in_progress.get(partition).copied().or(view.change);
                (*partition, view)
            })
            .collect();
        let metadata = partitions.remove(&self.count.metadata());
        let view = ClusterView { nodes, partitions, now: self.clock.now() };
        let plan = plan(&settings, &view, rounds.target.as_ref());
        for step in &plan.steps {
            let leader = view.partitions.get(&step.partition()).and_then(|view| view.leader);
            if let Some(leader) = leader {
                self.steps.start(leader, step.clone());
            }
        }
        if let Some(group) = metadata
            && let Some(leader) = group.leader
        {
            let partitions = &view.partitions;
            let has_quorum =
                |partition| partitions.get(&partition).is_some_and(|view| view.has_quorum);
            let view = metadata_view(&view, &decisions, self.count.all().all(has_quorum));
            let partition = self.count.metadata();
            if let Some(step) = next_metadata_step(&settings, &view, partition, &group) {
                self.steps.start(leader, step);
            }
        }
        let is_settled = plan.partitions().all(|plan| plan.status == PlanStatus::Settled);
        let is_idle = is_settled && self.steps.is_idle();
        rounds.idle = if is_idle { rounds.idle.saturating_add(1) } else { 0 };
        rounds.last = Instant::now();
        rounds.target = Some(plan.target.clone());
        self.set_plan(Some(plan));
        if rounds.ending_drains.as_ref().is_none_or(JoinHandle::is_finished) {
            rounds.ending_drains = self.end_finished_drains(&view.nodes, &reports, &decisions);
        }
    }

    /// Ends the drain of unreachable nodes without replicas: they have departed. If such a node returns, it can get
    /// replicas again. Returns the task that records this: another change of the metadata may
    /// take long, and placement must not wait for it.
    fn end_finished_drains(
        &self,
        nodes: &BTreeMap<NodeId, NodeView>,
        reports: &GroupReports,
        decisions: &NodeDecisions,
    ) -> Option<JoinHandle<()>> {
        let is_alive = |node: &NodeId| nodes.get(node).is_some_and(|view| view.state.is_alive());
        let has_left = |node: &&NodeId| {
            !is_alive(node)
                && reports
                    .settled_members(self.count)
                    .is_some_and(|members| !members.contains(node))
        };
        let end = match self.reports.level() >= FormatLevel::HANDOVER {
            true => Decision::Depart,
            false => Decision::CancelDrain,
        };
        let left = decisions.draining.iter().filter(has_left).map(|node| (*node, end));
        let returned = decisions.departed.iter().filter(|node| is_alive(node));
        let finished: Vec<_> =
            left.chain(returned.map(|node| (*node, Decision::CancelDrain))).collect();
        if finished.is_empty() {
            return None;
        }
        let (log, observed) = (self.log.clone(), decisions.clone());
        let decisions = Arc::clone(&self.decisions);
        Some(tokio::spawn(async move {
            // A node may have returned or begun another drain meanwhile. Then the next round decides.
            let record = |change| async move {
                decisions.refresh().await;
                if decisions.current() == observed {
                    decisions.record(&change, &finished).await?;
                    for (node, _) in finished.iter().filter(|(_, end)| *end == Decision::Depart) {
                        tracing::info!(node = %node.short(), "recorded the departure of a node");
                    }
                }
                Ok::<_, MetadataError>(())
            };
            if let Ok(Err(error)) = log.change(record).await {
                tracing::info!(%error, "could not record that drains have ended");
            }
        }))
    }

    fn set_plan(&self, plan: Option<Plan>) {
        *self.plan.lock() = plan;
    }

    /// Where placement wants each partition; `None` if this node is not the metadata leader.
    #[must_use]
    pub fn target_placements(&self) -> Option<Vec<(PartitionId, TargetPlacement)>> {
        let plan = self.plan.lock();
        let targets = plan.as_ref()?.partitions().map(|plan| (plan.partition, target(plan)));
        Some(targets.collect())
    }
}

fn target(plan: &PartitionPlan) -> TargetPlacement {
    TargetPlacement {
        leader: plan.target_leader.map(|node| node.to_string()),
        nodes: plan.target.iter().map(NodeId::to_string).collect(),
        reason: plan.reason.map(|reason| reason.to_string()),
        progress: (plan.status != PlanStatus::Settled).then(|| plan.status.to_string()),
    }
}

/// The view for planning the metadata partition. A node that became unreachable while draining
/// counts as removed: its return is not awaited.
///
/// While some partition lacks a quorum, unreachable nodes stay members of the metadata partition.
/// They may have the partition's newest data, and a quorum recovery must know of them.
fn metadata_view(
    view: &ClusterView,
    decisions: &NodeDecisions,
    has_all_quorums: bool,
) -> ClusterView {
    let (mut nodes, now) = (view.nodes.clone(), view.now);
    for (node, view) in &mut nodes {
        match &mut view.state {
            NodeState::Unreachable { since } if !has_all_quorums => *since = now,
            state @ NodeState::Unreachable { .. } if decisions.draining.contains(node) => {
                *state = NodeState::Removed;
            }
            NodeState::Unreachable { .. }
            | NodeState::Alive
            | NodeState::Draining
            | NodeState::Removed => {}
        }
    }
    ClusterView { nodes, partitions: BTreeMap::new(), now }
}
