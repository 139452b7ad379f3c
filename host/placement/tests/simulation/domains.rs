//! Clusters with uneven regions, zones and machines, under random faults. No step spreads voters worse than they
//! must be, and after the faults the cluster settles in the best layout.
//!
//! `STEAD_PLACEMENT_SEEDS=1200` runs more seeds.

use std::{
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind},
};

use stead_model::{NodeId, Random};
use stead_placement::{ClusterView, NodeState, NodeView, Plan, Replicas, Settings, Step};

use crate::harness::{Cluster, METADATA};

const SEEDS: u64 = 150;
const FAILURES_MAX: usize = 10;
const REGIONS: [&str; 5] = ["a", "b", "c", "d", "e"];
const NODES_MAX: usize = 14;

/// Names a node's domain of one kind.
type Kind = fn(&NodeView) -> String;
const REGION: Kind = |node| format!("{:?}", node.region);
const ZONE: Kind = |node| format!("{:?}/{:?}", node.region, node.zone);
const MACHINE: Kind = |node| format!("{:?}", node.machine);

/// How many of the nodes can be among `size` voters, if each domain has only a minority.
fn capacity<'a>(
    view: &ClusterView,
    kind: Kind,
    nodes: impl IntoIterator<Item = &'a NodeId>,
    size: usize,
) -> usize {
    let mut counts = BTreeMap::<String, usize>::new();
    nodes.into_iter().for_each(|node| *counts.entry(kind(&view.nodes[node])).or_default() += 1);
    let minority = (size - (size / 2 + 1)).max(1);
    counts.into_values().map(|count| count.min(minority)).sum::<usize>().min(size)
}

/// Whether a quorum of at least three voters remains after the loss of any one domain.
fn survives(view: &ClusterView, kind: Kind, voters: &BTreeSet<NodeId>) -> bool {
    voters.len() >= 3
        && voters.iter().all(|lost| {
            let remaining =
                voters.iter().filter(|voter| kind(&view.nodes[voter]) != kind(&view.nodes[lost]));
            remaining.count() * 2 > voters.len()
        })
}

fn describe(cluster: &Cluster) -> String {
    let nodes = cluster
        .nodes
        .iter()
        .map(|(node, view)| format!("{} on {:?}: {:?}\n", node.short(), view.machine, view.state));
    format!("{}{:?} at {:?}", String::from_iter(nodes), cluster.settings, cluster.now)
}

/// How often the interesting situations have occurred.
#[derive(Debug, Default)]
struct Counts {
    changes_of_voters: u64,
    /// The changes before which a group survived the loss of any region, or of any zone.
    guarded_changes: u64,
    lost_regions: u64,
    layouts_that_survive: u64,
    layouts_that_cannot: u64,
}

struct Run<'a> {
    seed: u64,
    random: Random,
    regions: u64,
    cluster: Cluster,
    counts: &'a mut Counts,
}

/// A place in one of the first `regions`. Earlier regions and zones get more nodes.
fn place(random: &mut Random, regions: u64) -> String {
    let mut skewed = |count: u64| random.below(count).min(random.below(count + 1));
    let (region, zone, machine) = (REGIONS[skewed(regions) as usize], skewed(4), skewed(3));
    format!("{region}/{zone}/{region}{zone}{machine}")
}

impl<'a> Run<'a> {
    fn new(seed: u64, counts: &'a mut Counts) -> Self {
        let mut random = Random::new(seed ^ 0xd0_3a15);
        let regions = [1, 1, 2, 3, 3, 3, 4, 5][random.below(8) as usize];
        let replicas = if random.one_in(3) { Replicas::Five } else { Replicas::Three };
        let settings = Settings { replicas, region_grace_ms: 40_000, ..Settings::default() };
        let places: Vec<_> =
            (0..random.within(3..12)).map(|_| place(&mut random, regions)).collect();
        let places: Vec<_> = places.iter().map(String::as_str).collect();
        let mut cluster = Cluster::at(settings, 1 + random.below(12) as u16, &places, seed);
        cluster.is_unreliable = true;
        Self { seed, random, regions, cluster, counts }
    }

    fn inject(&mut self) {
        let (cluster, random) = (&mut self.cluster, &mut self.random);
        let alive = cluster.nodes_with(|state| state == NodeState::Alive);
        let away = cluster.nodes_with(|state| matches!(state, NodeState::Unreachable { .. }));
        let region = cluster.nodes_in(REGIONS[random.below(self.regions) as usize]);
        let (one_alive, one_away) = (random.choose(&alive).copied(), random.choose(&away).copied());
        match random.below(14) {
            0 | 1 => one_alive.into_iter().for_each(|node| cluster.kill(node)),
            2..=4 => {
                one_away.into_iter().for_each(|node| cluster.set_state(node, NodeState::Alive))
            }
            5 if away.is_empty() => {
                region
                    .iter()
                    .filter(|node| alive.contains(node))
                    .for_each(|&node| cluster.kill(node));
                self.counts.lost_regions += u64::from(!region.is_empty());
            }
            6 => away.iter().for_each(|&node| cluster.set_state(node, NodeState::Alive)),
            7 if alive.len() > 3 => {
                one_alive.into_iter().for_each(|node| cluster.set_state(node, NodeState::Draining))
            }
            8 if alive.len() > 3 && cluster.can_lose_disk() => {
                one_alive.into_iter().for_each(|node| cluster.set_state(node, NodeState::Removed));
            }
            9 | 10 if cluster.nodes.len() < NODES_MAX => {
                _ = cluster.join_at(&place(random, self.regions))
            }
            11 => {
                let mut regions: Vec<_> = REGIONS.iter().take(self.regions as usize).collect();
                regions.rotate_left(random.below(self.regions) as usize);
                let preferred = regions.iter().take(random.below(4) as usize);
                cluster.settings.preferred_regions =
                    preferred.map(|name| name.parse().expect("a region")).collect();
            }
            12 if random.one_in(3) => {
                cluster.settings.replicas =
                    if random.one_in(2) { Replicas::Five } else { Replicas::Three };
            }
            // A new metadata leader has no previous target.
            13 => cluster.target = None,
            _ => {}
        }
    }

    /// Runs a tick, and checks its target and its changes of voters.
    fn tick(&mut self) -> Plan {
        let plan = self.cluster.tick();
        let (seed, (view, steps)) = (self.seed, &self.cluster.last);
        let size = self.cluster.settings.replicas.get();
        let alive = self.cluster.nodes_with(|state| state == NodeState::Alive);
        let are_all_there =
            view.nodes.values().all(|node| !matches!(node.state, NodeState::Unreachable { .. }));
        let allows = |kind| capacity(view, kind, &alive, size) == size;
        for partition in plan.partitions().filter(|_| are_all_there) {
            for kind in [REGION, ZONE, MACHINE] {
                let (reached, possible) = (
                    capacity(view, kind, &partition.target, size),
                    capacity(view, kind, &alive, size),
                );
                assert!(alive.len() < size || reached == possible, "seed {seed}: {partition}");
            }
        }
        let staying = self
            .cluster
            .nodes_with(|state| matches!(state, NodeState::Alive | NodeState::Unreachable { .. }));
        for step in steps {
            let Step::ChangeVoters { partition, voters } = step else { continue };
            let before: BTreeSet<_> = view.partitions[partition].voters.keys().copied().collect();
            // Dead nodes never cost the rule for regions. Only an operator does, with nodes that leave or a new size.
            let is_repair =
                before.len() == size && before.iter().all(|voter| staying.contains(voter));
            let regions_hold = is_repair || are_all_there && allows(REGION);
            let zones_hold = are_all_there && allows(ZONE) && (self.regions == 1 || allows(REGION));
            for (kind, holds) in [(REGION, regions_hold), (ZONE, zones_hold)] {
                if holds && survives(view, kind, &before) {
                    assert!(
                        survives(view, kind, voters),
                        "seed {seed}: {step}, from {:?}\n{}",
                        view.partitions[partition],
                        describe(&self.cluster)
                    );
                    self.counts.guarded_changes += 1;
                }
            }
            self.counts.changes_of_voters += 1;
        }
        plan
    }

    fn run(mut self) {
        for _ in 0..400 {
            if self.random.per_mille(60) {
                self.inject();
            }
            self.tick();
        }
        for node in self.cluster.nodes_with(|state| matches!(state, NodeState::Unreachable { .. }))
        {
            self.cluster.set_state(node, NodeState::Alive);
        }
        let settles = (0..3_000).any(|_| {
            let plan = self.tick();
            self.cluster.is_settled(&plan)
        });
        assert!(
            settles,
            "seed {}: {:?}\n{}",
            self.seed,
            self.cluster.groups,
            describe(&self.cluster)
        );
        // Nothing moves any more, not even under a new metadata leader.
        self.cluster.forgets_targets = true;
        for _ in 0..5 {
            self.tick();
            assert_eq!(self.cluster.last.1, [], "seed {}", self.seed);
        }
        self.check_layout();
    }

    fn check_layout(&mut self) {
        let (seed, cluster, view) = (self.seed, &self.cluster, &self.cluster.last.0);
        let alive = cluster.nodes_with(|state| state == NodeState::Alive);
        let preferred = &cluster.settings.preferred_regions;
        let rank = |&node: &NodeId| {
            preferred
                .iter()
                .position(|region| region.as_str() == cluster.region(node))
                .unwrap_or(preferred.len())
        };
        for (partition, group) in &cluster.groups {
            let size = cluster.settings.replicas.get().min(alive.len());
            let size = if *partition == METADATA && size == 4 { 3 } else { size };
            assert_eq!(group.voters.len(), size, "seed {seed}, partition {partition}");
            assert!(group.voters.iter().all(|voter| alive.contains(voter)), "seed {seed}");
            for kind in [REGION, ZONE, MACHINE] {
                let (reached, possible) =
                    (capacity(view, kind, &group.voters, size), capacity(view, kind, &alive, size));
                assert_eq!(reached, possible, "seed {seed}, partition {partition}");
            }
            assert_eq!(
                group.leader.as_ref().map(rank),
                alive.iter().map(rank).min(),
                "seed {seed}, partition {partition}"
            );
        }
        // Nodes on the same machine are interchangeable, so their loads are balanced.
        let load = |node| {
            cluster.voters_on(node) - usize::from(cluster.groups[&METADATA].voters.contains(&node))
        };
        for (&one, &other) in
            alive.iter().flat_map(|one| alive.iter().map(move |other| (one, other)))
        {
            let are_alike = view.nodes[&one].machine == view.nodes[&other].machine;
            assert!(!are_alike || load(one) <= load(other) + 1, "seed {seed}: {one} and {other}");
        }
        match survives(
            view,
            if self.regions == 1 { ZONE } else { REGION },
            &cluster.groups[&METADATA].voters,
        ) {
            true => self.counts.layouts_that_survive += 1,
            false => self.counts.layouts_that_cannot += 1,
        }
    }
}

#[test]
fn no_domain_gets_a_majority_that_can_be_avoided() {
    let seeds = std::env::var("STEAD_PLACEMENT_SEEDS");
    let seeds = seeds.map_or(SEEDS, |seeds| seeds.parse().expect("a number of seeds"));
    let mut counts = Counts::default();
    let fails =
        |seed: &u64| catch_unwind(AssertUnwindSafe(|| Run::new(*seed, &mut counts).run())).is_err();
    let failed: Vec<u64> = (0..seeds).filter(fails).take(FAILURES_MAX).collect();
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
    println!("{seeds} seeds: {counts:?}");
    let Counts {
        changes_of_voters,
        guarded_changes,
        lost_regions,
        layouts_that_survive,
        layouts_that_cannot,
    } = counts;
    for count in [
        changes_of_voters,
        guarded_changes,
        lost_regions,
        layouts_that_survive,
        layouts_that_cannot,
    ] {
        assert!(count >= seeds / 10, "a situation is too rare: {counts:?}");
    }
}
