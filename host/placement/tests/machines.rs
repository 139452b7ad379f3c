//! No machine has a majority of a partition's replicas, unless there are too few machines.

use std::collections::BTreeMap;

use stead_model::{NodeId, PartitionId, Random};
use stead_placement::{
    ClusterView, NodeState, NodeView, PartitionView, Progress, Replicas, Settings, plan,
};

const PARTITIONS: u16 = 12;

/// Nodes 0, 1, … on these machines. The first nodes have all replicas.
fn cluster(machines: &[u64], replicas: usize) -> ClusterView {
    let node = |machine: &u64| NodeView {
        machine: Some(machine.to_string()),
        ..NodeView::new(NodeState::Alive, None)
    };
    let group = PartitionView {
        voters: (0..).map(|id| (NodeId(id), Progress::Behind(0))).take(replicas).collect(),
        leader: Some(NodeId(0)),
        has_quorum: true,
        ..PartitionView::default()
    };
    ClusterView {
        nodes: (0..).map(NodeId).zip(machines.iter().map(node)).collect(),
        partitions: (0..PARTITIONS).map(|id| (PartitionId(id), group.clone())).collect(),
        ..ClusterView::default()
    }
}

fn targets(view: &ClusterView, replicas: Replicas) -> Vec<Vec<NodeId>> {
    let plan = plan(&Settings { replicas, ..Settings::default() }, view, None);
    plan.partitions().map(|partition| partition.target.clone()).collect()
}

fn counts<T: Ord>(items: impl Iterator<Item = T>) -> Vec<usize> {
    let mut counts = BTreeMap::new();
    items.for_each(|item| *counts.entry(item).or_default() += 1);
    counts.into_values().collect()
}

#[test]
fn nodes_on_one_machine_share_its_replicas() {
    let loads =
        |machines| counts(targets(&cluster(machines, 3), Replicas::Three).into_iter().flatten());
    assert_eq!(loads(&[1, 1, 2, 3]), [6, 6, 12, 12]);
    assert_eq!(loads(&[1, 1, 1, 2, 3]), [4, 4, 4, 12, 12]);
    assert_eq!(loads(&[1, 1, 2]), [12, 12, 12], "too few machines cost no replica");
}

#[test]
fn no_machine_has_a_majority_that_can_be_avoided() {
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let replicas = if random.one_in(2) { Replicas::Three } else { Replicas::Five };
        let nodes = random.within(5..12);
        let machines: Vec<u64> = (0..nodes).map(|_| random.below(4)).collect();
        let mut view = cluster(&machines, replicas.get());
        for node in view.nodes.values_mut() {
            node.zone = random.one_in(2).then(|| random.below(2).to_string());
        }
        let minority = replicas.get() / 2;
        let within_minority =
            |counts: Vec<usize>| counts.into_iter().map(|count| count.min(minority)).sum::<usize>();
        let possible = within_minority(counts(machines.iter())).min(replicas.get());
        for target in targets(&view, replicas) {
            let by_machine = counts(target.iter().map(|node| &view.nodes[node].machine));
            assert_eq!(target.len(), replicas.get(), "seed {seed}");
            assert_eq!(within_minority(by_machine), possible, "seed {seed}: {target:?}");
        }
    }
}
