//! Runs many seeds, and adds up the reports.

use std::{
    collections::BTreeMap,
    fmt,
    ops::Range,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use crate::{Fault, PlantedBug, Report, RunOptions, Scenario, run};

/// From this number of seeds on, a fault that never happened is a problem.
const ALL_FAULTS_SEEDS_MIN: u64 = 40;

/// The sum of many runs.
#[derive(Debug, Default)]
pub struct Totals {
    /// The number of runs.
    pub runs: u64,
    /// The simulated time, in milliseconds.
    pub simulated_ms: u64,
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
    /// How often each fault happened.
    pub faults: BTreeMap<Fault, u64>,
    /// The runs that violated a property.
    pub violations: Vec<Report>,
    /// The scenario of all runs, if they had the same.
    pub scenario: Option<Scenario>,
}

impl Totals {
    fn add(&mut self, report: Report) {
        self.runs += 1;
        self.simulated_ms += report.simulated_ms;
        self.operations += report.operations;
        self.local_reads += report.local_reads;
        self.retries += report.retries;
        self.metadata_changes += report.metadata_changes;
        self.entries += report.entries;
        self.stores += report.stores;
        self.checks += report.checks;
        for (fault, count) in &report.faults {
            *self.faults.entry(*fault).or_default() += count;
        }
        if report.violation.is_some() {
            self.violations.push(report);
        }
    }

    /// The simulated time in hours.
    #[must_use]
    pub fn simulated_hours(&self) -> f64 {
        self.simulated_ms as f64 / 3_600_000.0
    }

    /// All violations, and the faults that never happened.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let violations = self.violations.iter().map(|report| {
            let (property, violation) = report.violation.clone().unwrap_or_default();
            let seed = report.seed;
            let repeat = match self.scenario {
                Some(scenario) => format!("--scenario {scenario} --seed {seed}"),
                None => format!("STEAD_SEED={seed}"),
            };
            format!("seed {seed}: {property}: {violation}\n  {repeat} repeats the run")
        });
        let expects_all = self.runs >= ALL_FAULTS_SEEDS_MIN && self.scenario.is_none();
        let missing =
            Fault::ALL.iter().filter(|fault| expects_all && !self.faults.contains_key(fault));
        violations.chain(missing.map(|fault| format!("a fault never happened: {fault}"))).collect()
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<32} {:>12}", "seeds", self.runs)?;
        writeln!(f, "{:<32} {:>12}", "seeds with a violation", self.violations.len())?;
        writeln!(f, "{:<32} {:>12.1}", "simulated hours", self.simulated_hours())?;
        writeln!(f, "{:<32} {:>12}", "operations checked", self.operations)?;
        writeln!(f, "{:<32} {:>12}", "local reads among them", self.local_reads)?;
        writeln!(f, "{:<32} {:>12}", "attempts without a response", self.retries)?;
        writeln!(f, "{:<32} {:>12}", "deployments and drains", self.metadata_changes)?;
        writeln!(f, "{:<32} {:>12}", "log entries checked", self.entries)?;
        writeln!(f, "{:<32} {:>12}", "stores compared", self.stores)?;
        writeln!(f, "{:<32} {:>12}", "checks of properties", self.checks)?;
        for fault in Fault::ALL {
            let count = self.faults.get(fault).copied().unwrap_or(0);
            writeln!(f, "{fault:<32} {count:>12}")?;
        }
        Ok(())
    }
}

/// Runs seeds on several threads, each with its own scenario unless one is given. `on_report` is called after each run.
pub fn soak(
    seeds: Range<u64>,
    scenario: Option<Scenario>,
    threads: usize,
    on_report: impl Fn(&Report, &Totals) + Sync,
) -> Totals {
    let next = AtomicU64::new(seeds.start);
    let totals = Mutex::new(Totals { scenario, ..Totals::default() });
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        return;
                    }
                    let report =
                        run(RunOptions { seed, scenario, planted_bug: None, keep_trace: false });
                    let mut totals = totals.lock().unwrap_or_else(PoisonError::into_inner);
                    on_report(&report, &totals);
                    totals.add(report);
                }
            });
        }
    });
    totals.into_inner().unwrap_or_else(PoisonError::into_inner)
}

/// Runs seeds with a deliberate bug, on several threads, until a property is violated. Returns the
/// first seed that finds the bug, the property and the violation; `None` if no seed finds it.
pub fn find_bug(
    bug: PlantedBug,
    seeds: Range<u64>,
    threads: usize,
) -> Option<(u64, &'static str, String)> {
    let next = AtomicU64::new(seeds.start);
    let found: Mutex<Option<(u64, &'static str, String)>> = Mutex::default();
    let first_found = || {
        let found = found.lock().unwrap_or_else(PoisonError::into_inner);
        found.as_ref().map_or(seeds.end, |(seed, ..)| *seed)
    };
    let search = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first_found() {
                return;
            }
            let report =
                run(RunOptions { seed, scenario: None, planted_bug: Some(bug), keep_trace: false });
            if let Some((property, violation)) = report.violation {
                let mut found = found.lock().unwrap_or_else(PoisonError::into_inner);
                if found.as_ref().is_none_or(|(first, ..)| seed < *first) {
                    *found = Some((seed, property, violation));
                }
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(search);
        }
    });
    found.into_inner().unwrap_or_else(PoisonError::into_inner)
}
