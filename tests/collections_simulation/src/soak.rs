//! Runs many seeds, and adds up the reports.

use std::{collections::BTreeMap, fmt, ops::Range};

use parking_lot::Mutex;
use stead_collections::PlantedBug;

use crate::{Fault, RunOptions, run};

/// The deliberate bugs, with their names on the command line.
pub const PLANTED_BUGS: [(PlantedBug, &str); 6] = [
    (PlantedBug::DotReused, "dot-reused"),
    (PlantedBug::EpochClosedEarly, "epoch-closed-early"),
    (PlantedBug::DeltaAppliedTwice, "delta-applied-twice"),
    (PlantedBug::SourceSkipsMajority, "source-skips-majority"),
    (PlantedBug::DrainSkipped, "drain-skipped"),
    (PlantedBug::TakeoverKeepsEpoch, "takeover-keeps-epoch"),
];

/// From this number of seeds on, a fault that never happened is a problem.
const ALL_FAULTS_SEEDS_MIN: u64 = 40;

/// The sum of many runs.
#[derive(Debug, Default)]
pub struct Totals {
    runs: u64,
    updates: u64,
    epochs: u64,
    faults: BTreeMap<Fault, u64>,
    /// By seed.
    violations: BTreeMap<u64, String>,
}

impl Totals {
    /// All violations, and the faults that never happened.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let violations =
            self.violations.iter().map(|(seed, violation)| format!("seed {seed}: {violation}"));
        let missing = Fault::ALL
            .into_iter()
            .filter(|fault| self.runs >= ALL_FAULTS_SEEDS_MIN && !self.faults.contains_key(fault));
        violations
            .chain(missing.map(|fault| format!("a fault never happened: {fault:?}")))
            .collect()
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = |name: &str, count| writeln!(f, "{name:<32} {count:>12}");
        line("seeds", self.runs)?;
        line("seeds with a violation", self.violations.len() as u64)?;
        line("acknowledged updates", self.updates)?;
        line("epochs", self.epochs)?;
        self.faults.iter().try_for_each(|(fault, count)| line(&format!("{fault:?}"), *count))
    }
}

/// Runs seeds on several threads.
#[must_use]
pub fn soak(seeds: Range<u64>, threads: usize) -> Totals {
    let (seeds, totals) = (Mutex::new(seeds), Mutex::<Totals>::default());
    let work = || {
        for seed in std::iter::from_fn(|| seeds.lock().next()) {
            let report = run(RunOptions { seed, planted_bug: None, keep_trace: false });
            let totals = &mut *totals.lock();
            totals.runs += 1;
            totals.updates += report.updates;
            totals.epochs += report.epochs;
            report
                .faults
                .iter()
                .for_each(|(fault, count)| *totals.faults.entry(*fault).or_default() += count);
            totals.violations.extend(report.violation.map(|violation| (seed, violation)));
        }
    };
    std::thread::scope(|scope| (0..threads.max(1)).for_each(|_| drop(scope.spawn(work))));
    totals.into_inner()
}

/// The first seed that has a violation with a deliberate bug, and that violation.
#[must_use]
pub fn find_bug(bug: PlantedBug, mut seeds: Range<u64>) -> Option<(u64, String)> {
    seeds.find_map(|seed| {
        Some((seed, run(RunOptions { seed, planted_bug: Some(bug), keep_trace: false }).violation?))
    })
}
