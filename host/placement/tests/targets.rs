//! Targets are balanced over nodes, spread over zones, and stable.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU16,
};

use proptest::prelude::*;
use stead_model::{NodeId, PartitionCount, PartitionId, TimestampMs};
use stead_placement::{
    ClusterView, NodeState, NodeView, PartitionView, Plan, Progress, Replicas, Settings, plan,
};

fn node(number: usize) -> NodeId {
    NodeId((number as u128 + 1) << 96)
}

fn settings(replicas: Replicas) -> Settings {
    Settings { replicas, ..Settings::default() }
}

fn nodes(zones: &[u8]) -> BTreeMap<NodeId, NodeView> {
    let view = |zone: &u8| NodeView::new(NodeState::Alive, (*zone > 0).then(|| zone.to_string()));
    zones.iter().enumerate().map(|(number, zone)| (node(number), view(zone))).collect()
}

/// Partitions without replicas, and nodes in numbered zones. Zone 0 stands for no zone.
fn cluster(partitions: u16, zones: &[u8]) -> ClusterView {
    let partitions = (0..partitions).map(|id| (PartitionId(id), PartitionView::default()));
    ClusterView {
        nodes: nodes(zones),
        partitions: partitions.collect(),
        now: TimestampMs(1_000_000),
    }
}

/// Moves all replicas and leaders to where the planner wants them. Returns the plan that placed
/// the leaders.
fn reach_target(settings: &Settings, cluster: &mut ClusterView, first: &Plan) -> Plan {
    for partition in first.partitions() {
        let view = PartitionView {
            voters: partition.target.iter().map(|&node| (node, Progress::Behind(0))).collect(),
            leader: partition.target.first().copied(),
            has_quorum: true,
            ..PartitionView::default()
        };
        cluster.partitions.insert(partition.partition, view);
    }
    let second = plan(settings, cluster, Some(&first.target));
    for partition in second.partitions() {
        let view = cluster.partitions.get_mut(&partition.partition).expect("a partition");
        view.leader = partition.target_leader;
    }
    second
}

/// The difference between the highest and the lowest number of occurrences of a node.
fn imbalance(occurrences: impl IntoIterator<Item = NodeId>, cluster: &ClusterView) -> usize {
    let mut loads: BTreeMap<_, usize> = cluster.nodes.keys().map(|&node| (node, 0)).collect();
    for node in occurrences {
        *loads.entry(node).or_default() += 1;
    }
    loads.values().max().unwrap_or(&0) - loads.values().min().unwrap_or(&0)
}

fn replica_imbalance(plan: &Plan, cluster: &ClusterView) -> usize {
    imbalance(plan.partitions().flat_map(|partition| partition.target.iter().copied()), cluster)
}

/// Only nodes of the same zone must be balanced, or all nodes if none has a zone.
fn imbalance_in_zones(plan: &Plan, cluster: &ClusterView) -> usize {
    let mut loads = BTreeMap::<_, Vec<usize>>::new();
    for (node, view) in &cluster.nodes {
        let load = plan.partitions().filter(|partition| partition.target.contains(node)).count();
        loads.entry(&view.zone).or_default().push(load);
    }
    let imbalance =
        |loads: Vec<usize>| loads.iter().max().unwrap_or(&0) - loads.iter().min().unwrap_or(&0);
    loads.into_values().map(imbalance).max().unwrap_or(0)
}

/// The number of partitions with two replicas in one zone.
fn count_shared_zones(plan: &Plan, cluster: &ClusterView) -> usize {
    let shares_zone = |nodes: &[NodeId]| {
        let zones = nodes.iter().filter_map(|node| cluster.nodes.get(node)?.zone.as_ref());
        zones.collect::<BTreeSet<_>>().len() < nodes.len()
    };
    plan.partitions().filter(|partition| shares_zone(&partition.target)).count()
}

fn replicas() -> impl Strategy<Value = Replicas> {
    prop_oneof![Just(Replicas::One), Just(Replicas::Three), Just(Replicas::Five)]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn first_target_is_balanced_and_stable(
        replicas in replicas(),
        partitions in 1_u16..100,
        zones in prop::collection::vec(0_u8..4, 1..12),
    ) {
        let settings = settings(replicas);
        let mut cluster = cluster(partitions, &zones);
        let first = plan(&settings, &cluster, None);
        let count = replicas.get().min(zones.len());
        for partition in first.partitions() {
            let distinct: BTreeSet<_> = partition.target.iter().collect();
            prop_assert_eq!(distinct.len(), count, "{}", partition);
        }
        prop_assert!(imbalance_in_zones(&first, &cluster) <= 1);

        let second = reach_target(&settings, &mut cluster, &first);
        let leaders = second.partitions().filter_map(|partition| partition.target_leader);
        // A node with few replicas can't lead its share.
        prop_assert!(imbalance(leaders, &cluster) <= 1 || replica_imbalance(&first, &cluster) > 1);
        let last = plan(&settings, &cluster, None);
        prop_assert_eq!(&last.steps, &[]);
        prop_assert_eq!(last.target, first.target);
    }

    #[test]
    fn target_from_any_placement_is_balanced_and_stable(
        replicas in replicas(),
        zones in prop::collection::vec(0_u8..4, 1..10),
        places in prop::collection::vec(prop::collection::btree_set(0_usize..10, 1..6), 1..60),
    ) {
        let settings = settings(replicas);
        let mut cluster = cluster(0, &zones);
        for (partition, nodes) in (0..).zip(&places) {
            let voters = nodes.iter().map(|&number| (node(number), Progress::Behind(0)));
            let view = PartitionView { voters: voters.collect(), ..PartitionView::default() };
            cluster.partitions.insert(PartitionId(partition), view);
        }
        let first = plan(&settings, &cluster, None);
        prop_assert!(imbalance_in_zones(&first, &cluster) <= 1);
        prop_assert_eq!(&plan(&settings, &cluster, Some(&first.target)).target, &first.target);

        reach_target(&settings, &mut cluster, &first);
        let last = plan(&settings, &cluster, None);
        prop_assert_eq!(&last.target, &first.target);
        prop_assert_eq!(last.steps, []);
    }
}

#[test]
fn replicas_are_in_different_zones_if_zones_are_equal() {
    for zones in [&[1, 1, 2, 2, 3, 3][..], &[1, 2, 3], &[1, 2, 3, 1, 2, 3, 1, 2, 3], &[1, 2, 3, 4]]
    {
        let cluster = cluster(64, zones);
        let plan = plan(&settings(Replicas::Three), &cluster, None);
        assert_eq!(count_shared_zones(&plan, &cluster), 0, "{zones:?}");
    }
}

#[test]
fn replicas_spread_when_nodes_get_zones() {
    let settings = settings(Replicas::Three);
    let mut cluster = cluster(64, &[0; 6]);
    let before = plan(&settings, &cluster, None);
    reach_target(&settings, &mut cluster, &before);
    cluster.nodes = nodes(&[1, 1, 2, 2, 3, 3]);
    assert!(count_shared_zones(&before, &cluster) > 20, "zones are shared at first");
    let after = plan(&settings, &cluster, Some(&before.target));
    assert_eq!(count_shared_zones(&after, &cluster), 0);
    assert!(replica_imbalance(&after, &cluster) <= 1);
}

/// The only node of a zone holds a replica of each partition, and so more than the other nodes.
#[test]
fn zones_precede_balance() {
    for zones in [&[1, 2, 2, 2][..], &[1, 2, 3, 3, 3, 3]] {
        let cluster = cluster(64, zones);
        let plan = plan(&settings(Replicas::Three), &cluster, None);
        assert!(plan.partitions().all(|partition| partition.target.contains(&node(0))));
        assert!(imbalance_in_zones(&plan, &cluster) <= 1);
    }
}

#[test]
fn largest_cluster_with_uneven_zones_is_planned() {
    let zones: Vec<_> = [1, 2, 2, 3, 3, 3].repeat(10);
    let (settings, mut cluster) = (settings(Replicas::Three), cluster(PartitionCount::MAX, &zones));
    let first = plan(&settings, &cluster, None);
    reach_target(&settings, &mut cluster, &first);
    cluster.nodes.insert(node(60), NodeView::new(NodeState::Alive, Some("2".to_owned())));
    let second = plan(&settings, &cluster, Some(&first.target));
    assert_eq!(count_shared_zones(&second, &cluster), 0);
    assert!(imbalance_in_zones(&second, &cluster) <= 1);
}

#[test]
fn largest_cluster_is_planned() {
    let mut settings = settings(Replicas::Three);
    settings.moves_max = NonZeroU16::MAX;
    settings.moves_per_node_max = NonZeroU16::MAX;
    let zones: Vec<_> = (0..60).map(|number| 1 + number % 3).collect();
    let mut cluster = cluster(PartitionCount::MAX, &zones);
    let first = plan(&settings, &cluster, None);
    assert_eq!(count_shared_zones(&first, &cluster), 0);
    reach_target(&settings, &mut cluster, &first);
    cluster.nodes.insert(node(60), NodeView::new(NodeState::Alive, Some("1".to_owned())));
    let second = plan(&settings, &cluster, Some(&first.target));
    assert_eq!(second.steps.len(), 4096 / 21, "the new node gets its share of its zone");
    assert_eq!(plan(&settings, &cluster, Some(&second.target)), second);
}
