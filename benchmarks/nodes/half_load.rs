//! A load of half the highest rate, under which the lag of subscribers and views is measured.

use std::time::Duration;

use serde_json::Value;
use stead_tests::node::Node;

use crate::{
    Extent,
    report::{Figure, quantile, quantiles},
    stead_bench::{number, record},
};

/// The number of recorders that get the commands.
pub const ENTITIES: usize = 1_000;
/// The ids of these recorders are this prefix and a number.
pub const ID_PREFIX: &str = "half-";
const LAG_P99_MAX: Duration = Duration::from_millis(50);

/// How long the load lasts. Without `--quick`, each store has a checkpoint in this time.
pub fn duration(extent: Extent) -> Duration {
    Duration::from_secs(2 * extent.slice_s * extent.slices as u64)
}

/// The result of a run at half load.
pub struct HalfLoad {
    highest_rate: f64,
    /// The output of `stead bench`.
    result: Value,
    /// The share of the processor time that the hypervisor gave to other machines meanwhile.
    steal_share: f64,
}

/// The machine's processor time since its start.
struct ProcessorTicks {
    steal: f64,
    total: f64,
}

impl ProcessorTicks {
    fn read() -> Self {
        let text = std::fs::read_to_string("/proc/stat").unwrap_or_default();
        // The first line sums all processors. Its eighth number is the steal time.
        let numbers = text.split_whitespace().skip(1).take(8);
        let ticks: Vec<f64> = numbers.filter_map(|number| number.parse().ok()).collect();
        Self { steal: ticks.last().copied().unwrap_or_default(), total: ticks.iter().sum() }
    }
}

impl HalfLoad {
    /// Sends commands at a fixed rate.
    pub async fn run(node: &Node, extent: Extent, highest_rate: f64) -> Self {
        let (rate, seconds) = (highest_rate / 2.0, duration(extent).as_secs());
        let arguments = format!(
            "--rate {rate:.0} --duration {seconds}s --entities {ENTITIES} --id-prefix {ID_PREFIX}"
        );
        let before = ProcessorTicks::read();
        let result = record(node, &arguments.split(' ').collect::<Vec<_>>()).await;
        let after = ProcessorTicks::read();
        let steal_share = (after.steal - before.steal) / (after.total - before.total).max(1.0);
        Self { highest_rate, result, steal_share }
    }

    /// Compares the lags that were measured under this load with the budget, and with the latency of commands.
    pub fn figure(&self, what: &str, mut lags: Vec<Duration>) -> Figure {
        let measured = format!("{} ({} events)", quantiles(&mut lags), lags.len());
        let reference = format!(
            "beside {:.0} commands a second (highest rate {:.0}), whose p99 is {:.0} ms; steal time {:.1} %",
            number(&self.result, "/bench/per-second"),
            self.highest_rate,
            number(&self.result, "/bench/latency/p99-us") / 1e3,
            self.steal_share * 100.0,
        );
        let budget = format!("p99 ≤ {} ms", LAG_P99_MAX.as_millis());
        Figure::new(what, measured)
            .reference(reference)
            .budget(budget, quantile(&lags, 99) <= LAG_P99_MAX)
    }
}
