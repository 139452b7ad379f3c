//! When nodes create a cluster, and when they wait.

use stead_bootstrap::WaitingFor;
use stead_model::ClusterId;

use crate::{
    harness::{Faults, Simulation},
    seeds,
};

/// How long a majority waits for the remaining nodes.
const GRACE_MS: u64 = 30_000;

const QUIET: Faults = Faults {
    loss_percent: 0,
    delay_ms: 10,
    crash_permille: 0,
    grace_ms: GRACE_MS,
    isolates_creator: false,
    forgets_promises: false,
};

#[test]
fn nodes_that_start_together_need_no_grace_period() {
    for seed in seeds(50) {
        for count in [1, 2, 3, 4, 5, 7] {
            let mut simulation = Simulation::new(seed, count, QUIET);
            for id in simulation.ids() {
                simulation.start(id);
            }
            simulation.run(GRACE_MS / 2);
            assert!(
                simulation.ids().iter().all(|id| simulation.disk(*id).cluster.is_some()),
                "seed {seed}"
            );
            assert_eq!(simulation.created.len(), 1, "seed {seed}, {count} nodes");
        }
    }
}

#[test]
fn majority_waits_for_the_last_node() {
    for seed in seeds(20) {
        let mut simulation = Simulation::new(seed, 3, QUIET);
        let ids = simulation.ids();
        simulation.start(ids[1]);
        simulation.run(3 * GRACE_MS);
        assert!(matches!(
            simulation.waiting_for(ids[1]),
            Some(WaitingFor::Majority { responding: 1 })
        ));
        simulation.start(ids[2]);
        simulation.run(GRACE_MS / 2);
        assert!(simulation.created.is_empty(), "the grace period begins with the majority");
        assert!(matches!(
            simulation.waiting_for(ids[1]),
            Some(WaitingFor::AllNodes { responding: 2, .. })
        ));
        simulation.start(ids[0]);
        simulation.run(GRACE_MS / 2);
        assert_eq!(simulation.created.len(), 1, "seed {seed}");
        assert!(ids.iter().all(|id| simulation.disk(*id).cluster.is_some()), "seed {seed}");
    }
}

#[test]
fn only_a_majority_creates_a_cluster_after_the_grace_period() {
    for seed in seeds(20) {
        let mut simulation = Simulation::new(seed, 5, QUIET);
        let ids = simulation.ids();
        for id in &ids[..2] {
            simulation.start(*id);
        }
        simulation.run(10 * GRACE_MS);
        assert!(simulation.created.is_empty(), "seed {seed}: two of five");
        simulation.start(ids[4]);
        simulation.run(2 * GRACE_MS);
        assert_eq!(simulation.created.len(), 1, "seed {seed}: three of five");
        for id in &ids[2..4] {
            simulation.start(*id);
        }
        simulation.run(5_000);
        assert!(ids.iter().all(|id| simulation.disk(*id).cluster.is_some()), "seed {seed}");
    }
}

#[test]
fn empty_majority_joins_a_node_with_data_within_grace_period() {
    for seed in seeds(20) {
        let mut simulation = Simulation::new(seed, 3, QUIET);
        let ids = simulation.ids();
        let old = ClusterId(77);
        simulation.set_cluster(ids[1], old);
        for other in [ids[0], ids[2]] {
            simulation.blocked.extend([(ids[1], other), (other, ids[1])]);
            simulation.start(other);
        }
        simulation.start(ids[1]);
        simulation.run(GRACE_MS - 2_000);
        assert!(simulation.created.is_empty(), "seed {seed}");
        simulation.blocked.clear();
        simulation.run(GRACE_MS);
        assert!(simulation.created.is_empty(), "seed {seed}");
        assert!(ids.iter().all(|id| simulation.disk(*id).cluster == Some(old)), "seed {seed}");
    }
}

#[test]
fn nodes_that_may_not_create_never_propose() {
    for seed in seeds(20) {
        let mut simulation = Simulation::new(seed, 3, QUIET);
        let ids = simulation.ids();
        for id in &ids {
            simulation.forbid_creation(*id);
            simulation.start(*id);
        }
        simulation.run(20 * GRACE_MS);
        assert!(simulation.created.is_empty(), "seed {seed}");
        assert_eq!(simulation.waiting_for(ids[0]), Some(WaitingFor::ClusterToJoin));
        // They accept the proposal of another node.
        let mut mixed = Simulation::new(seed, 3, QUIET);
        let ids = mixed.ids();
        for id in &ids[..2] {
            mixed.forbid_creation(*id);
        }
        for id in &ids {
            mixed.start(*id);
        }
        mixed.run(20 * GRACE_MS);
        assert_eq!(mixed.created.len(), 1, "seed {seed}");
        assert!(ids.iter().all(|id| mixed.disk(*id).cluster.is_some()), "seed {seed}");
    }
}

#[test]
fn nodes_with_different_expected_nodes_create_nothing() {
    for seed in seeds(20) {
        let mut simulation = Simulation::new(seed, 3, QUIET);
        let ids = simulation.ids();
        simulation.set_expected_nodes(ids[1], 5);
        simulation.set_expected_nodes(ids[2], 4);
        for id in &ids {
            simulation.start(*id);
        }
        simulation.run(5 * GRACE_MS);
        assert!(simulation.created.is_empty(), "seed {seed}");
        assert!(
            ids.iter().any(|id| matches!(
                simulation.waiting_for(*id),
                Some(WaitingFor::EqualSettings { .. })
            )),
            "seed {seed}"
        );
    }
}

#[test]
fn nodes_wait_for_the_chosen_creator_to_return() {
    let mut seen = 0;
    for seed in seeds(400) {
        let faults = Faults { crash_permille: 120, ..QUIET };
        let mut simulation = Simulation::new(seed, 3, faults);
        let ids = simulation.ids();
        for id in &ids {
            simulation.start(*id);
        }
        simulation.run(5_000);
        let accepted: Vec<_> = ids
            .iter()
            .filter_map(|id| simulation.disk(*id).acceptor.accepted.map(|(_, c)| c))
            .collect();
        let Some(value) = accepted.first().copied() else { continue };
        let chosen = accepted.iter().filter(|accepted| **accepted == value).count() >= 2;
        if !chosen || !simulation.created.is_empty() || simulation.is_running(value.creator) {
            continue;
        }
        seen += 1;
        simulation.faults = QUIET;
        for id in ids.iter().filter(|id| **id != value.creator) {
            if !simulation.is_running(*id) {
                simulation.start(*id);
            }
        }
        simulation.run(20 * GRACE_MS);
        assert!(simulation.created.is_empty(), "seed {seed}: the creator may have created it");
        let waits: Vec<_> = ids.iter().filter_map(|id| simulation.waiting_for(*id)).collect();
        assert!(waits.contains(&WaitingFor::Creator(value.creator)), "seed {seed}: {waits:?}");
        simulation.start(value.creator);
        simulation.run(30_000);
        assert_eq!(simulation.created.first(), Some(&(value.id, value.creator)), "seed {seed}");
        assert!(ids.iter().all(|id| simulation.disk(*id).cluster == Some(value.id)));
    }
    assert!(
        seen > 0 || std::env::var("STEAD_SEED").is_ok(),
        "no seed stops the creator at that moment"
    );
}
