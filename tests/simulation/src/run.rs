//! A run of one seed: create a cluster, inject faults, let the cluster recover, and report.

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
};

use stead_model::Random;

use crate::{
    faults::Fault, layout::Scenario, nemesis::Nemesis, planted_bug::PlantedBug, trace::Trace,
    world::World,
};

/// How a run is started.
#[derive(Debug, Clone, Copy)]
pub struct RunOptions {
    /// The source of all randomness.
    pub seed: u64,
    /// The kind of run. By default, the planted bug or the seed decides.
    pub scenario: Option<Scenario>,
    /// A deliberate bug.
    pub planted_bug: Option<PlantedBug>,
    /// Whether the report has the whole trace, and not only the end.
    pub keep_trace: bool,
}

/// The result of a run.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The simulated time, in milliseconds.
    pub simulated_ms: u64,
    /// How often each fault happened.
    pub faults: BTreeMap<Fault, u64>,
    /// Operations with a result.
    pub operations: u64,
    /// How many of them were local reads that a replica answered.
    pub local_reads: u64,
    /// Attempts without a response.
    pub retries: u64,
    /// Deployments and drains.
    pub metadata_changes: u64,
    /// Log entries that were checked.
    pub entries: u64,
    /// Stores that were compared.
    pub stores: u64,
    /// Checks of properties.
    pub checks: u64,
    /// The first violated property, and how it is violated.
    pub violation: Option<(&'static str, String)>,
    /// A hash of the trace.
    pub trace_hash: u64,
    /// The number of lines of the trace.
    pub trace_lines: u64,
    /// The trace, or its end.
    pub log: Vec<String>,
}

/// Runs a seed. A panic anywhere is a violation.
#[must_use]
pub fn run(options: RunOptions) -> Report {
    let trace = Trace::new(options.keep_trace);
    let result = catch_unwind(AssertUnwindSafe(|| run_traced(options, trace.clone())));
    result.unwrap_or_else(|panic| {
        let message = panic.downcast_ref::<String>().cloned();
        let message = message.or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string));
        let message = message.unwrap_or_else(|| "a panic without a message".into());
        trace.note(format_args!("panic: {message}"));
        Report {
            seed: options.seed,
            violation: Some(("nothing panics", message)),
            trace_hash: trace.hash(),
            trace_lines: trace.lines(),
            log: trace.recent(),
            ..Report::default()
        }
    })
}

fn run_traced(options: RunOptions, trace: Trace) -> Report {
    stead_consensus::seed_rng(options.seed);
    let mut random = Random::new(options.seed);
    let scenario = options.scenario.or(options.planted_bug.map(PlantedBug::scenario));
    let scenario = scenario.unwrap_or(Scenario::of_seed(options.seed));
    let mut world = World::new(scenario, options.planted_bug, trace, &mut random);
    let (seed, count) = (options.seed, world.count.get());
    world.trace.note(format_args!("seed {seed}: {count} partitions, {:?}", world.layout));
    world.create_cluster(&mut random);
    let mut nemesis = Nemesis::new(random.fork(), scenario, options.planted_bug);
    let faults_end_at = random.within(8_000..20_000);
    while world.now < faults_end_at && !world.has_violation() {
        nemesis.tick(&mut world);
        world.tick();
    }
    if !world.has_violation() {
        world.recover(&mut random);
    }
    if let Some((property, violation)) = &world.properties.violation {
        world.trace.note(format_args!("violated: {property}: {violation}"));
    }
    Report {
        seed: options.seed,
        simulated_ms: world.now,
        faults: world.faults.counts(),
        operations: world.clients.completed,
        local_reads: world.clients.local_reads,
        retries: world.clients.retries,
        metadata_changes: world.operator.changes(),
        entries: world.observer.entries,
        stores: world.observer.stores_compared,
        checks: world.properties.checks,
        violation: world.properties.violation.clone(),
        trace_hash: world.trace.hash(),
        trace_lines: world.trace.lines(),
        log: if options.keep_trace { world.trace.all() } else { world.trace.recent() },
    }
}
