//! The table of results.

use std::time::Duration;

/// The bytes of a mebibyte.
pub const MIB: f64 = (1 << 20) as f64;

/// A row of the table.
#[derive(Debug)]
pub struct Figure {
    /// What was measured.
    pub what: String,
    /// The result, with its unit.
    pub measured: String,
    /// A reference that was measured in the same run; may be empty.
    pub reference: String,
    /// The budget as text; empty if there is none.
    pub budget: String,
    /// Whether the result meets the budget.
    pub meets_budget: Option<bool>,
}

impl Figure {
    /// A result without a reference and a budget.
    pub fn new(what: impl Into<String>, measured: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            measured: measured.into(),
            reference: String::new(),
            budget: String::new(),
            meets_budget: None,
        }
    }

    /// Adds a reference.
    #[must_use]
    pub fn reference(mut self, reference: impl Into<String>) -> Self {
        self.reference = reference.into();
        self
    }

    /// Adds a budget.
    #[must_use]
    pub fn budget(mut self, budget: impl Into<String>, is_met: bool) -> Self {
        self.budget = budget.into();
        self.meets_budget = Some(is_met);
        self
    }
}

/// Prints the header of the table in Markdown.
pub fn print_header() {
    println!("| what | measured | reference | budget | |");
    println!("|---|---|---|---|---|");
}

/// Prints rows of the table.
pub fn print_rows(figures: &[Figure]) {
    for figure in figures {
        let verdict = match figure.meets_budget {
            Some(true) => "met",
            Some(false) => "**missed**",
            None => "",
        };
        let Figure { what, measured, reference, budget, .. } = figure;
        println!("| {what} | {measured} | {reference} | {budget} | {verdict} |");
    }
}

/// The median.
///
/// # Panics
/// If there are none.
pub fn median(numbers: &[f64]) -> f64 {
    let mut sorted = numbers.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[sorted.len() / 2]
}

/// The smallest and the largest number, as text.
pub fn range(numbers: &[f64]) -> String {
    let least = numbers.iter().copied().fold(f64::INFINITY, f64::min);
    let greatest = numbers.iter().copied().fold(0.0, f64::max);
    format!("{least:.2} to {greatest:.2}")
}

/// A quantile of sorted durations.
///
/// # Panics
/// If there are none.
pub fn quantile(sorted: &[Duration], percent: usize) -> Duration {
    sorted[(sorted.len() - 1) * percent / 100]
}

/// Sorts durations, and returns their quantiles as text.
///
/// # Panics
/// If there are none.
pub fn quantiles(durations: &mut [Duration]) -> String {
    durations.sort_unstable();
    let [p50, p99, max] = [50, 99, 100].map(|percent| {
        let milliseconds = quantile(durations, percent).as_secs_f64() * 1e3;
        let decimals = usize::from(milliseconds < 10.0);
        format!("{milliseconds:.decimals$} ms")
    });
    format!("p50 {p50}, p99 {p99}, at most {max}")
}
