//! Tests of the simulation: a bounded number of seeds, the planted bugs, and determinism.

use std::ops::Range;

use stead_model::Random;
use stead_simulation::{PlantedBug, RunOptions, check_engine_crash, find_bug, run, soak};

/// The seeds that are run to find a bug.
const BUG_SEEDS: Range<u64> = 1..301;
/// Seeds that have found a bug. They are tried first, because these bugs need a long search from seed 1.
const FINDING_SEEDS: [(&str, u64); 6] = [
    ("durable-before-sync", 56),
    ("failed-replica-keeps-running", 152),
    ("proposal-term-ignored", 155),
    ("read-index-without-quorum", 75),
    ("unservable-leadership-kept", 77),
    ("vote-not-durable", 354),
];

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

#[test]
fn simulated_cluster_violates_no_property() {
    let seeds = match variable("STEAD_SEED") {
        Some(seed) => seed..seed + 1,
        None => 1..1 + variable("STEAD_SIMULATION_SEEDS").unwrap_or(40),
    };
    let totals = soak(seeds, 2, |_, _| ());
    println!("{totals}");
    for line in totals.violations.iter().flat_map(|report| &report.log) {
        println!("{line}");
    }
    let problems = totals.problems();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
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
        let known = FINDING_SEEDS.iter().find(|(name, _)| *name == bug.to_string());
        let found = known.and_then(|(_, seed)| find_bug(bug, *seed..seed + 1, 1));
        match found.or_else(|| find_bug(bug, BUG_SEEDS, 2)) {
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
        let options = RunOptions { seed, planted_bug: None, keep_trace: true };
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
    let hash = |seed| run(RunOptions { seed, planted_bug: None, keep_trace: false }).trace_hash;
    assert_ne!(hash(seed), hash(seed + 1));
}
