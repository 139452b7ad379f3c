//! The command line of the simulation.

use std::{process::ExitCode, time::Instant};

use clap::Parser;
use stead_simulation::{PlantedBug, RunOptions, Scenario, find_bug, run as run_seed, soak};

/// Simulates whole clusters with faults, from seeds.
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
    /// Run a single seed, and print the end of its trace.
    #[arg(long, env = "STEAD_SEED")]
    seed: Option<u64>,
    /// Give all seeds this scenario.
    #[arg(long)]
    scenario: Option<Scenario>,
    /// Print the whole trace.
    #[arg(long)]
    trace: bool,
    /// Run with a deliberate bug until it is found: a name, or `all`.
    #[arg(long, value_name = "NAME")]
    planted_bug: Option<String>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.seed.is_some() {
        // `RUST_LOG=info` shows the nodes' logs.
        let _ = tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .without_time()
            .with_ansi(false)
            .with_writer(std::io::stderr)
            .try_init();
    }
    let bugs: Vec<PlantedBug> = match arguments.planted_bug.as_deref() {
        None => Vec::new(),
        Some("all") => PlantedBug::all().collect(),
        Some(name) => match PlantedBug::named(name) {
            Some(bug) => vec![bug],
            None => {
                let names: Vec<_> = PlantedBug::ALL.iter().map(|(_, name)| *name).collect();
                eprintln!("unknown bug {name}; use `all` or one of {}", names.join(", "));
                return ExitCode::from(2);
            }
        },
    };
    match arguments.seed {
        Some(seed) => single(seed, bugs.first().copied(), &arguments),
        None if bugs.is_empty() => many(&arguments),
        None => find_bugs(&bugs, &arguments),
    }
}

fn single(seed: u64, planted_bug: Option<PlantedBug>, arguments: &Arguments) -> ExitCode {
    let (scenario, keep_trace) = (arguments.scenario, arguments.trace);
    let report = run_seed(RunOptions { seed, scenario, planted_bug, keep_trace });
    for line in &report.log {
        println!("{line}");
    }
    println!(
        "seed {seed}: {} ms simulated, {} operations, trace {:016x} with {} lines",
        report.simulated_ms, report.operations, report.trace_hash, report.trace_lines
    );
    match report.violation {
        Some((property, violation)) => {
            println!("violated: {property}: {violation}");
            ExitCode::FAILURE
        }
        None => ExitCode::SUCCESS,
    }
}

fn many(arguments: &Arguments) -> ExitCode {
    let started_at = Instant::now();
    let seeds = arguments.from..arguments.from.saturating_add(arguments.seeds);
    let totals = soak(seeds, arguments.scenario, arguments.threads, |report, totals| {
        if let Some((property, violation)) = &report.violation {
            println!("seed {}: {property}: {violation}", report.seed);
        }
        if totals.runs % 50 == 49 {
            println!(
                "{} seeds, {:.2} simulated hours, {} operations, {} s",
                totals.runs + 1,
                totals.simulated_hours(),
                totals.operations,
                started_at.elapsed().as_secs()
            );
        }
    });
    println!("{totals}");
    let problems = totals.problems();
    for problem in &problems {
        println!("{problem}");
    }
    if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn find_bugs(bugs: &[PlantedBug], arguments: &Arguments) -> ExitCode {
    let (from, seeds_max) = (arguments.from, arguments.seeds);
    let mut are_all_found = true;
    for bug in bugs {
        match find_bug(*bug, from..from.saturating_add(seeds_max), arguments.threads) {
            Some((seed, property, _)) => {
                println!("{bug:<30} found by seed {seed:>4}: {property}");
            }
            None => {
                are_all_found = false;
                println!("{bug:<30} NOT found with {seeds_max} seeds");
            }
        }
    }
    if are_all_found { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
