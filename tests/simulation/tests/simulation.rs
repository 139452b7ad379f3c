//! Tests of the simulation: a bounded number of seeds, the planted bugs, and determinism.

use std::ops::Range;

use stead_cluster::HandoverMode;
use stead_model::Random;
use stead_simulation::{
    PlantedBug, RunOptions, check_engine_crash, find_bug, run, run_departures, soak,
};

/// The seeds that are run to find a bug.
const BUG_SEEDS: Range<u64> = 1..301;

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

#[test]
fn simulated_cluster_violates_no_property() {
    let seeds = match variable("STEAD_SEED") {
        Some(seed) => seed..seed + 1,
        None => 1..1 + variable("STEAD_SIMULATION_SEEDS").unwrap_or(40),
    };
    let totals = soak(seeds, None, 2, |_, _| ());
    println!("{totals}");
    for line in totals.violations.iter().flat_map(|report| &report.log) {
        println!("{line}");
    }
    let problems = totals.problems();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// `STEAD_DEPARTURE_SEEDS` sets the number of seeds.
#[test]
fn simulated_cluster_survives_nodes_that_leave_at_once() {
    let seeds = match variable("STEAD_SEED") {
        Some(seed) => seed..=seed,
        None => 1..=variable("STEAD_DEPARTURE_SEEDS").unwrap_or(4),
    };
    let (mut exits, mut simultaneous_max, mut all_left) = (0, 0, 0);
    for seed in seeds.clone() {
        let has_volumes = seed.is_multiple_of(4);
        let mode = if has_volumes { HandoverMode::AsNeeded } else { HandoverMode::Replicas };
        let run = run_departures(seed, mode, has_volumes);
        if let Some((property, violation)) = run.violation {
            panic!("{}\nseed {seed}: {property}: {violation}", run.log.join("\n"));
        }
        exits += run.exits;
        simultaneous_max = simultaneous_max.max(run.simultaneous_max);
        all_left += run.all_left;
    }
    println!("{exits} nodes left, up to {simultaneous_max} at once; {all_left} times all of them");
    assert!(seeds.count() == 1 || simultaneous_max >= 3 && all_left > 0, "the seeds are too tame");
}

/// Proves that the departures need the handover.
#[test]
fn simulated_cluster_stops_if_nodes_leave_without_handover() {
    for has_volumes in [false, true] {
        let stops = |seed| {
            let run = run_departures(seed, HandoverMode::Leaderships, has_volumes);
            run.violation.is_some_and(|(property, _)| property == "no exit stops a partition")
        };
        assert!((1..=8).any(stops), "with volumes: {has_volumes}");
    }
}

/// The router sent the request to each next leader, until the partition had stopped on all nodes.
#[test]
fn request_that_crashes_engines_spares_the_third() {
    (1..=4).for_each(check_engine_crash);
}

/// Proves that the properties can fail.
#[test]
fn planted_bugs_in_simulated_cluster_are_found() {
    let mut missed = Vec::new();
    for bug in PlantedBug::all() {
        match find_bug(bug, BUG_SEEDS, 2) {
            Some((seed, property, _)) => println!("{bug}: found by seed {seed}: {property}"),
            None => missed.push(bug.to_string()),
        }
    }
    assert!(missed.is_empty(), "not found: {missed:?}");
}

/// `STEAD_DETERMINISM_SEEDS` sets the number of seeds.
#[test]
fn simulated_cluster_repeats_run_of_equal_seed() {
    for seed in 1..=variable("STEAD_DETERMINISM_SEEDS").unwrap_or(12) {
        let options = RunOptions { seed, scenario: None, planted_bug: None, keep_trace: true };
        // On different threads, so that nothing depends on thread-local state.
        let [first, second] =
            [(); 2].map(|()| std::thread::spawn(move || run(options)).join().expect("a report"));
        let difference = first.log.iter().zip(&second.log).position(|(a, b)| a != b);
        if let Some(line) = difference {
            panic!(
                "seed {seed}: line {line} is\n  {:?}\nand in the second run\n  {:?}",
                first.log.get(line.saturating_sub(3)..=line),
                second.log.get(line)
            );
        }
        assert_eq!(first.log.len(), second.log.len(), "seed {seed}");
        assert_eq!(first.trace_hash, second.trace_hash, "seed {seed}");
    }
}

#[test]
fn simulated_cluster_differs_with_other_seed() {
    let seed = Random::new(1).below(1 << 20) + 1;
    let hash = |seed| {
        run(RunOptions { seed, scenario: None, planted_bug: None, keep_trace: false }).trace_hash
    };
    assert_ne!(hash(seed), hash(seed + 1));
}
