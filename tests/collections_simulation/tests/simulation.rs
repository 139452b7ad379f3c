//! Tests of the simulation: a bounded number of seeds, the planted bugs, determinism, and the size after churn.

use std::time::Duration;

use stead_collections_simulation::{
    Footprint, PLANTED_BUGS, Return, RunOptions, churn, find_bug, return_after_absence, run, soak,
};

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

#[test]
fn simulated_cluster_keeps_its_collections_exact() {
    let totals = soak(1..41, 1);
    println!("{totals}");
    assert_eq!(totals.problems(), [""; 0]);
}

/// Proves that the properties can fail.
#[test]
fn simulated_cluster_reveals_planted_collection_bugs() {
    for (bug, name) in PLANTED_BUGS {
        let (seed, violation) =
            find_bug(bug, 1..201).unwrap_or_else(|| panic!("{name} is not found"));
        println!("{name}: found by seed {seed}: {violation}");
        let sound = run(RunOptions { seed, planted_bug: None, keep_trace: false });
        assert_eq!(sound.violation, None, "the seed passes without the bug");
    }
}

#[test]
fn simulated_cluster_repeats_a_run_of_collections() {
    let run = |seed| run(RunOptions { seed, planted_bug: None, keep_trace: true });
    let first = run(7);
    assert!(first == run(7) && first != run(8));
}

#[test]
fn simulated_cluster_waits_for_an_absent_copy_up_to_a_limit() {
    let (short, long) = (Duration::from_secs(10), Duration::from_secs(100));
    let in_time =
        Return { keys: vec!["2".into(), "3".into()], lost_updates: 0, unsent_keys: Vec::new() };
    let too_late =
        Return { keys: vec!["2".into()], lost_updates: 1, unsent_keys: vec!["3".into()] };
    assert_eq!(return_after_absence(long, false), in_time);
    assert_eq!(return_after_absence(short, false), too_late);
    assert_eq!(return_after_absence(long, true), too_late);
}

/// `STEAD_REPLACEMENTS=1000` is the long form, with a million deleted keys.
#[test]
fn simulated_cluster_forgets_old_nodes_and_deleted_keys() {
    let (replacements, keys) =
        variable("STEAD_REPLACEMENTS").map_or((100, 100), |count| (count, 1_000));
    let (few, many) = (churn(10, keys), churn(replacements, keys));
    println!("10 replacements: {few:?}\n{replacements} replacements: {many:?}");
    // Larger numbers take more bytes: the counters' values, the epoch, and the ids of simulated nodes.
    assert!(
        many.stored_bytes <= few.stored_bytes + 64 && many.context_bytes <= few.context_bytes + 2
    );
    assert_eq!(
        Footprint { stored_bytes: few.stored_bytes, context_bytes: few.context_bytes, ..many },
        few
    );
    assert_eq!((many.writers, many.members), (0, 3));
}
