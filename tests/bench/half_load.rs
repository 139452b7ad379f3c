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
}

impl HalfLoad {
    /// Sends commands at a fixed rate.
    pub async fn run(node: &Node, extent: Extent, highest_rate: f64) -> Self {
        let (rate, seconds) = (highest_rate / 2.0, duration(extent).as_secs());
        let arguments = format!(
            "--rate {rate:.0} --duration {seconds}s --entities {ENTITIES} --id-prefix {ID_PREFIX}"
        );
        let result = record(node, &arguments.split(' ').collect::<Vec<_>>()).await;
        Self { highest_rate, result }
    }

    /// Compares the lags that were measured under this load with the budget, and with the latency of commands.
    pub fn figure(&self, what: &str, mut lags: Vec<Duration>) -> Figure {
        let measured = format!("{} ({} events)", quantiles(&mut lags), lags.len());
        let reference = format!(
            "beside {:.0} commands a second (highest rate {:.0}), whose p99 is {:.0} ms",
            number(&self.result, "/bench/per-second"),
            self.highest_rate,
            number(&self.result, "/bench/latency/p99-us") / 1e3,
        );
        let budget = format!("p99 ≤ {} ms", LAG_P99_MAX.as_millis());
        Figure::new(what, measured)
            .reference(reference)
            .budget(budget, quantile(&lags, 99) <= LAG_P99_MAX)
    }
}
