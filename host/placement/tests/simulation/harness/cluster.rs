//! The simulated cluster.

use std::collections::{BTreeMap, BTreeSet};

use stead_model::{NodeId, PartitionId, Random, Term, TimestampMs};
use stead_placement::{
    Change, ClusterView, NodeState, NodeView, PartitionView, Plan, PlanStatus, Progress, Settings,
    Step, Target, next_metadata_step, plan,
};

use super::check;

/// The group that follows the rule of the metadata partition, if the cluster has it.
pub const METADATA: PartitionId = PartitionId(u16::MAX);

const TICK_MS: u64 = 1_000;
/// How many entries a new replica lacks, and how many it gets per tick at most.
const COPY_ENTRIES: u64 = 20_000;
const COPIED_PER_TICK: u64 = 9_000;

/// The actual state of a partition's consensus group.
#[derive(Debug, Clone, Default)]
pub struct Group {
    pub voters: BTreeSet<NodeId>,
    pub learners: BTreeSet<NodeId>,
    pub leader: Option<NodeId>,
    pub term: u64,
    lag: BTreeMap<NodeId, u64>,
    /// The step in progress, and the ticks until it takes effect.
    step: Option<(Step, u64)>,
    /// The new voters during joint consensus.
    joint: Option<BTreeSet<NodeId>>,
}

/// A cluster that runs in ticks.
#[derive(Debug, Clone)]
pub struct Cluster {
    pub settings: Settings,
    pub nodes: BTreeMap<NodeId, NodeView>,
    pub groups: BTreeMap<PartitionId, Group>,
    pub now: TimestampMs,
    pub target: Option<Target>,
    pub random: Random,
    /// Delays steps and loses some of them.
    pub is_unreliable: bool,
    /// Never passes the previous target to the planner.
    pub forgets_targets: bool,
    /// The number of learners added since the last reset.
    pub copies: usize,
    /// The view of the last tick, and all its steps.
    pub last: (ClusterView, Vec<Step>),
    next_node: u128,
}

impl Cluster {
    /// A cluster of one node that holds all partitions.
    pub fn new(settings: Settings, partitions: u16, seed: u64) -> Self {
        let first = NodeId(1 << 96);
        let groups = (0..partitions).map(PartitionId).map(|partition| {
            let group =
                Group { voters: [first].into(), leader: Some(first), term: 1, ..Group::default() };
            (partition, group)
        });
        let groups = groups.collect();
        let mut cluster = Self {
            settings,
            nodes: BTreeMap::new(),
            groups,
            now: TimestampMs(1_000_000),
            target: None,
            random: Random::new(seed),
            is_unreliable: false,
            forgets_targets: false,
            copies: 0,
            last: Default::default(),
            next_node: 1,
        };
        assert_eq!(cluster.join(None), first);
        cluster
    }

    pub fn join(&mut self, zone: Option<&str>) -> NodeId {
        let node = NodeId(self.next_node << 96);
        self.next_node += 1;
        let zone = zone.map(str::to_owned);
        self.nodes.insert(node, NodeView::new(NodeState::Alive, zone));
        node
    }

    /// A cluster with a metadata partition, and a node at each of the `places`.
    pub fn at(settings: Settings, partitions: u16, places: &[&str], seed: u64) -> Self {
        let mut cluster = Self::new(settings, partitions, seed);
        cluster.groups.insert(METADATA, cluster.groups[&PartitionId(0)].clone());
        cluster.nodes.clear();
        cluster.next_node = 1;
        places.iter().for_each(|place| _ = cluster.join_at(place));
        cluster
    }

    /// Adds a node at `region/zone/machine`. Any part may be empty or missing.
    pub fn join_at(&mut self, place: &str) -> NodeId {
        let part = |position| place.split('/').nth(position).filter(|name| !name.is_empty());
        let node = self.join(part(1));
        let view = self.nodes.get_mut(&node).expect("the new node");
        view.region = part(0).map(|name| name.parse().expect("a region"));
        view.machine = part(2).map(str::to_owned);
        node
    }

    /// A node's region, or an empty text.
    pub fn region(&self, node: NodeId) -> &str {
        self.nodes[&node].region.as_ref().map_or("", |region| region.as_str())
    }

    pub fn nodes_in(&self, region: &str) -> Vec<NodeId> {
        self.nodes.keys().copied().filter(|&node| self.region(node) == region).collect()
    }

    pub fn set_state(&mut self, node: NodeId, state: NodeState) {
        self.nodes.get_mut(&node).expect("a node").state = state;
    }

    pub fn kill(&mut self, node: NodeId) {
        self.set_state(node, NodeState::Unreachable { since: self.now });
    }

    fn state(&self, node: NodeId) -> NodeState {
        self.nodes.get(&node).map_or(NodeState::Removed, |view| view.state)
    }

    pub fn nodes_with(&self, has_state: fn(NodeState) -> bool) -> Vec<NodeId> {
        let nodes = self.nodes.iter().filter(|(_, view)| has_state(view.state));
        nodes.map(|(&node, _)| node).collect()
    }

    fn is_alive(&self, node: NodeId) -> bool {
        self.state(node).is_alive()
    }

    fn is_quorum_alive(&self, voters: &BTreeSet<NodeId>) -> bool {
        voters.iter().filter(|&&voter| self.is_alive(voter)).count() * 2 > voters.len()
    }

    pub fn voters_on(&self, node: NodeId) -> usize {
        self.groups.values().filter(|group| group.voters.contains(&node)).count()
    }

    pub fn led_by(&self, node: NodeId) -> usize {
        self.groups.values().filter(|group| group.leader == Some(node)).count()
    }

    pub fn view(&self) -> ClusterView {
        let view = |group: &Group| {
            let progress = |nodes: &BTreeSet<NodeId>| {
                let lag = |node| Progress::Behind(group.lag.get(&node).copied().unwrap_or(0));
                nodes.iter().map(|&node| (node, lag(node))).collect::<BTreeMap<_, _>>()
            };
            let joint = group.joint.clone().unwrap_or_default();
            let voters: BTreeSet<_> = group.voters.union(&joint).copied().collect();
            let learners = group.learners.difference(&voters).copied().collect();
            PartitionView {
                voters: progress(&voters),
                learners: progress(&learners),
                leader: group.leader,
                term: Term(group.term),
                change: match (&group.step, &group.joint) {
                    (Some((Step::TransferLeader { to, .. }, _)), None) => {
                        Some(Change::Leader { to: Some(*to) })
                    }
                    (None, None) => None,
                    (Some(_), _) | (_, Some(_)) => Some(Change::Membership),
                },
                has_quorum: group.leader.is_some() && self.is_quorum_alive(&group.voters),
            }
        };
        ClusterView {
            nodes: self.nodes.clone(),
            partitions: self.groups.iter().map(|(&id, group)| (id, view(group))).collect(),
            now: self.now,
        }
    }

    /// Makes and checks a plan, and carries it out for one tick.
    pub fn tick(&mut self) -> Plan {
        self.now = self.now.plus_ms(TICK_MS);
        self.elect();
        self.copy();
        let mut view = self.view();
        let metadata = view.partitions.remove(&METADATA);
        let previous = self.target.take().filter(|_| !self.forgets_targets);
        let plan = plan(&self.settings, &view, previous.as_ref());
        check(&self.settings, &view, &plan.steps).expect("the plan is valid");
        self.target = Some(plan.target.clone());
        let mut steps = plan.steps.clone();
        if let Some(group) = metadata {
            steps.extend(next_metadata_step(&self.settings, &view, METADATA, &group));
            view.partitions.insert(METADATA, group);
        }
        for step in &steps {
            self.begin(step);
        }
        self.last = (view, steps);
        self.carry_out();
        self.assert_invariants();
        plan
    }

    fn assert_invariants(&self) {
        for (partition, group) in &self.groups {
            assert!(!group.voters.is_empty(), "partition {partition} has no voters");
            if let Some(leader) = group.leader {
                let votes = group.voters.contains(&leader);
                assert!(votes, "partition {partition} is led by a node without a vote");
            }
            assert!(group.voters.is_disjoint(&group.learners), "partition {partition}");
        }
    }

    fn elect(&mut self) {
        let live: BTreeSet<_> =
            self.nodes.keys().copied().filter(|&node| self.is_alive(node)).collect();
        for group in self.groups.values_mut() {
            let up: Vec<_> = group.voters.intersection(&live).copied().collect();
            let is_quorum =
                |voters: &BTreeSet<NodeId>| voters.intersection(&live).count() * 2 > voters.len();
            let quorum = is_quorum(&group.voters) && group.joint.as_ref().is_none_or(is_quorum);
            if group.leader.is_some_and(|leader| live.contains(&leader)) && quorum {
                continue;
            }
            group.leader = None;
            if quorum && self.random.per_mille(700) {
                let lag = |node: &NodeId| group.lag.get(node).copied().unwrap_or(0);
                let least = up.iter().map(lag).min().unwrap_or(0);
                let best: Vec<_> = up.iter().copied().filter(|node| lag(node) == least).collect();
                group.leader = self.random.choose(&best).copied();
                group.term += 1;
                group.lag.retain(|&node, _| Some(node) != group.leader);
            }
        }
    }

    fn copy(&mut self) {
        for group in self.groups.values_mut() {
            let replicas: Vec<_> = group.voters.union(&group.learners).copied().collect();
            for node in replicas {
                let state = self.nodes.get(&node).map(|view| view.state);
                let lag = group.lag.entry(node).or_default();
                if Some(node) == group.leader {
                    *lag = 0;
                }
                if group.leader.is_none() || Some(node) == group.leader {
                    continue;
                }
                if state.is_some_and(NodeState::is_alive) {
                    *lag = lag.saturating_sub(self.random.below(COPIED_PER_TICK));
                } else {
                    *lag += 500;
                }
            }
        }
    }

    fn begin(&mut self, step: &Step) {
        let (lost, ticks) = if self.is_unreliable {
            (self.random.per_mille(100), self.random.below(4))
        } else {
            (false, 0)
        };
        self.copies +=
            usize::from(matches!(step, Step::AddLearner { .. }) && step.partition() != METADATA);
        if !lost {
            let group = self.groups.get_mut(&step.partition()).expect("a group");
            group.step = Some((step.clone(), ticks));
        }
    }

    fn carry_out(&mut self) {
        let partitions: Vec<_> = self.groups.keys().copied().collect();
        for partition in partitions {
            let mut group = self.groups.remove(&partition).expect("a group");
            self.carry_out_one(&mut group);
            self.groups.insert(partition, group);
        }
    }

    fn carry_out_one(&self, group: &mut Group) {
        if let Some(joint) = &group.joint
            && group.leader.is_some()
            && self.is_quorum_alive(&group.voters)
            && self.is_quorum_alive(joint)
        {
            group.voters = group.joint.take().expect("it is joint");
            group.learners.retain(|node| !group.voters.contains(node));
            if !group.leader.is_some_and(|leader| group.voters.contains(&leader)) {
                group.leader = None;
            }
        }
        let Some((step, ticks)) = group.step.take() else { return };
        if ticks > 0 {
            group.step = Some((step, ticks - 1));
            return;
        }
        // Without a quorum, the step is lost.
        if group.leader.is_none() || !self.is_quorum_alive(&group.voters) {
            return;
        }
        match step {
            Step::AddLearner { node, .. } => {
                group.learners.insert(node);
                group.lag.insert(node, COPY_ENTRIES);
            }
            Step::RemoveLearner { node, .. } => {
                group.learners.remove(&node);
            }
            Step::ChangeVoters { voters, .. } => {
                let known = |node| group.voters.contains(node) || group.learners.contains(node);
                assert!(voters.iter().all(known), "a voter that was no replica");
                group.joint = Some(voters);
            }
            Step::TransferLeader { to, .. } => {
                if self.is_alive(to) {
                    group.leader = Some(to);
                    group.term += 1;
                }
            }
        }
    }

    /// Whether any disk can be lost without a partition losing its quorum.
    pub fn can_lose_disk(&self) -> bool {
        self.groups.values().all(|group| {
            group.voters.len() >= 3
                && group.voters.iter().all(|&voter| self.is_alive(voter))
                && group.step.is_none()
                && group.joint.is_none()
        })
    }

    /// Whether all partitions have reached their target and all alive replicas have caught up.
    pub fn is_settled(&self, plan: &Plan) -> bool {
        let lags = |group: &Group| {
            let mut replicas =
                group.voters.union(&group.learners).filter(|&&node| self.is_alive(node));
            replicas.any(|node| group.lag.get(node).is_some_and(|&lag| lag > 0))
        };
        plan.partitions().all(|partition| partition.status == PlanStatus::Settled)
            && self.last.1.is_empty()
            && self.groups.get(&METADATA).is_none_or(|group| {
                self.last.0.partitions[&METADATA].change.is_none() && group.leader.is_some()
            })
            && !self
                .groups
                .values()
                .any(|group| group.step.is_some() || group.joint.is_some() || lags(group))
    }

    /// Runs until all partitions have reached their target, which must then stay the same.
    pub fn settle(&mut self, ticks_max: usize) {
        for _ in 0..ticks_max {
            let plan = self.tick();
            if self.is_settled(&plan) {
                for _ in 0..20 {
                    self.tick();
                    assert!(self.last.1.is_empty(), "not stable: {:?}", self.last.1);
                }
                return;
            }
        }
        let plan = self.tick();
        let plans: Vec<_> = plan.partitions().map(ToString::to_string).collect();
        panic!("not settled after {ticks_max} ticks: {:#?}\n{}", self.last.1, plans.join("\n"));
    }

    /// Asserts that every partition has all replicas, and that nodes are balanced.
    pub fn assert_balanced(&self) {
        let available = self.nodes_with(|state| state == NodeState::Alive);
        let count = self.settings.replicas.get().min(available.len());
        for (partition, group) in &self.groups {
            assert_eq!(group.voters.len(), count, "partition {partition}");
            assert!(
                group.voters.iter().all(|voter| available.contains(voter)),
                "partition {partition}"
            );
        }
        let assert_even = |loads: Vec<usize>, what: &str| {
            let (least, most) = (loads.iter().min(), loads.iter().max());
            let (least, most) = (least.expect("a node"), most.expect("a node"));
            assert!(most - least <= 1, "{what} are unbalanced: {loads:?}");
        };
        // The rule for zones goes before the balance between them.
        let zones: BTreeSet<_> = available.iter().map(|node| &self.nodes[node].zone).collect();
        for zone in &zones {
            let nodes = available.iter().filter(|node| self.nodes[node].zone == **zone);
            assert_even(nodes.map(|&node| self.voters_on(node)).collect(), "replicas");
        }
        let loads: BTreeSet<_> = available.iter().map(|&node| self.voters_on(node)).collect();
        if loads.last().zip(loads.first()).is_some_and(|(most, least)| most - least <= 1) {
            assert_even(available.iter().map(|&node| self.led_by(node)).collect(), "leaders");
        }
    }
}
