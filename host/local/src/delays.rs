//! The delays of the links between the local cluster's regions.

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};
use stead_config::{RoundTrips, duration};
use stead_model::Region;
use stead_terminal::CliError;

/// The highest value of `cluster.round-trip`.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// How much the nodes delay their traffic with other regions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Delays {
    /// The round trips, as in `chaos.round-trips`.
    pub round_trips: String,
    /// By how much a round trip may be shorter or longer.
    pub jitter_ms: u64,
}

impl Delays {
    /// Applies `--round-trip` and `--jitter` to the saved delays. Returns `None` if no link is delayed.
    pub fn update(
        saved: Option<Self>,
        round_trips: Option<String>,
        jitter: Option<Duration>,
    ) -> Result<Option<Self>, CliError> {
        let jitter_ms = jitter.map(duration::as_ms).or(saved.as_ref().map(|saved| saved.jitter_ms));
        let delays = Self {
            round_trips: round_trips.or(saved.map(|saved| saved.round_trips)).unwrap_or_default(),
            jitter_ms: jitter_ms.unwrap_or_default(),
        };
        if !longest(&delays.parse()?).is_zero() {
            return Ok(Some(delays));
        }
        match jitter.is_some_and(|jitter| !jitter.is_zero()) {
            true => Err(CliError::usage("--jitter needs a round trip that it can vary")
                .hint("example: `stead up --regions eu,us,asia --round-trip 80ms --jitter 5ms`")),
            false => Ok(None),
        }
    }

    /// Fails unless each pair of these regions has a round trip, and no other pair.
    pub fn check(&self, regions: &BTreeSet<&Region>) -> Result<(), CliError> {
        if regions.len() < 2 {
            return Err(CliError::usage(
                "--round-trip delays the links between regions, but there are no two regions",
            )
            .hint("example: `stead up --regions eu,us,asia --round-trip 80ms`"));
        }
        let RoundTrips { pairs, default } = self.parse()?;
        if let Some(unknown) = pairs.keys().flatten().find(|region| !regions.contains(region)) {
            let known: Vec<&str> = regions.iter().map(|region| region.as_str()).collect();
            return Err(CliError::usage(format!(
                "--round-trip names the region {unknown}, which has no node"
            ))
            .hint(format!("the regions are {}", known.join(", "))));
        }
        let mut all_pairs = regions.iter().flat_map(|&a| regions.iter().map(move |&b| (a, b)));
        let is_missing =
            |&(a, b): &(&Region, &Region)| a < b && !pairs.contains_key(&[a.clone(), b.clone()]);
        if let Some((a, b)) = all_pairs.find(is_missing).filter(|_| default.is_none()) {
            return Err(CliError::usage(format!("--round-trip has no time for {a}:{b}")).hint(
                format!("add {a}:{b}=80ms to the list, or just 80ms for all further pairs"),
            ));
        }
        if self.longest_with_jitter()? > ROUND_TRIP_MAX {
            return Err(CliError::usage(format!(
                "the longest round trip and the jitter are together more than {}",
                duration::format(ROUND_TRIP_MAX)
            ))
            .hint("lower --round-trip or --jitter"));
        }
        Ok(())
    }

    /// The settings that delay a node's links, and fit its time-outs to the delays.
    pub fn settings(&self) -> Result<[String; 3], CliError> {
        Ok([
            format!("chaos.round-trips={}", self.round_trips),
            format!("chaos.jitter={}ms", self.jitter_ms),
            format!("cluster.round-trip={}", duration::format(self.longest_with_jitter()?)),
        ])
    }

    fn longest_with_jitter(&self) -> Result<Duration, CliError> {
        Ok(longest(&self.parse()?).saturating_add(Duration::from_millis(self.jitter_ms)))
    }

    fn parse(&self) -> Result<RoundTrips, CliError> {
        RoundTrips::parse(&self.round_trips).map_err(|error| {
            CliError::usage(format!("invalid --round-trip: {error}"))
                .hint("examples: 80ms, or eu:us=80ms,eu:asia=150ms,us:asia=120ms")
        })
    }
}

fn longest(round_trips: &RoundTrips) -> Duration {
    round_trips.pairs.values().copied().chain(round_trips.default).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(saved: Option<Delays>, text: Option<&str>, jitter_ms: Option<u64>) -> Option<Delays> {
        Delays::update(saved, text.map(str::to_owned), jitter_ms.map(Duration::from_millis))
            .expect("valid delays")
    }

    #[test]
    fn time_outs_follow_the_longest_round_trip() {
        let delays = update(None, Some("30ms,eu:us=150ms"), Some(5)).expect("delays");
        assert_eq!(
            delays.settings().expect("valid delays"),
            ["chaos.round-trips=30ms,eu:us=150ms", "chaos.jitter=5ms", "cluster.round-trip=155ms"]
        );
    }

    #[test]
    fn saved_delays_stay_until_a_flag_changes_them() {
        let saved = update(None, Some("80ms"), Some(5));
        assert_eq!(update(saved.clone(), None, None), saved);
        assert_eq!(update(saved.clone(), Some("9ms"), None), update(None, Some("9ms"), Some(5)));
        assert_eq!(update(saved.clone(), None, Some(0)), update(None, Some("80ms"), None));
        assert_eq!(update(saved, Some("0ms"), None), None);
    }
}
