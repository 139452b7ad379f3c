//! The command line of the simulation.

use std::process::ExitCode;

use clap::Parser;
use stead_collections::PlantedBug;
use stead_collections_simulation::{PLANTED_BUGS, RunOptions, find_bug, run, soak};

/// Simulates the collections of clusters with faults, from seeds.
#[derive(Parser)]
struct Arguments {
    /// The number of seeds.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// The number of threads.
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// Run a single seed, and print its trace.
    #[arg(long, env = "STEAD_SEED")]
    seed: Option<u64>,
    /// Run with a deliberate bug until it is found: a name, or `all`.
    #[arg(long, value_name = "NAME")]
    planted_bug: Option<String>,
}

fn main() -> ExitCode {
    let Arguments { seeds, from, threads, seed, planted_bug } = Arguments::parse();
    let is_chosen = |(_, name): &(_, &str)| {
        planted_bug.as_deref().is_some_and(|chosen| [*name, "all"].contains(&chosen))
    };
    let bugs: Vec<_> = PLANTED_BUGS.into_iter().filter(is_chosen).collect();
    if let Some(name) = planted_bug.filter(|_| bugs.is_empty()) {
        eprintln!(
            "unknown bug {name}; use `all` or one of {}",
            PLANTED_BUGS.map(|(_, name)| name).join(", ")
        );
        return ExitCode::from(2);
    }
    let seeds = from..from.saturating_add(seeds);
    let problems = match seed {
        Some(seed) => single(seed, bugs.first().map(|(bug, _)| *bug)),
        None if bugs.is_empty() => {
            let totals = soak(seeds, threads);
            print!("{totals}");
            totals.problems()
        }
        None => Vec::from_iter(bugs.into_iter().filter_map(|(bug, name)| {
            let found = find_bug(bug, seeds.clone());
            found.iter().for_each(|(seed, violation)| {
                println!("{name}: found by seed {seed}: {violation}")
            });
            found.is_none().then(|| format!("{name}: NOT found"))
        })),
    };
    problems.iter().for_each(|problem| println!("{problem}"));
    if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn single(seed: u64, planted_bug: Option<PlantedBug>) -> Vec<String> {
    let report = run(RunOptions { seed, planted_bug, keep_trace: true });
    report.trace.iter().for_each(|line| println!("{line}"));
    Vec::from_iter(report.violation)
}
