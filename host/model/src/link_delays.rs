//! Fault injection: delays between regions, to try a cluster of several regions on one machine.

use std::{collections::BTreeMap, time::Duration};

use crate::{Random, Region};

/// By how much a timer is late on average, because it has whole milliseconds. A busy process
/// wakes up a little sooner, an idle process a little later.
const TIMER_LATENESS: Duration = Duration::from_micros(700);

/// The shortest time between two random values of the jitter.
const JITTER_PERIOD_MIN: Duration = Duration::from_millis(10);

/// The delays between one node and the nodes of other regions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkDelays {
    /// The node's own region.
    pub own: Region,
    /// The round trips to some regions.
    pub round_trips: BTreeMap<Region, Duration>,
    /// The round trip to all further regions.
    pub default_round_trip: Duration,
    /// The most by which a round trip is longer or shorter.
    pub jitter: Duration,
}

/// The delay between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkDelay {
    round_trip: Duration,
    jitter: Duration,
}

impl LinkDelays {
    /// The delay to the nodes of a region, if there is one.
    #[must_use]
    pub fn to(&self, region: &Region) -> Option<LinkDelay> {
        let round_trip = self.round_trips.get(region).copied().unwrap_or(self.default_round_trip);
        let delay = LinkDelay { round_trip, jitter: self.jitter.min(round_trip) };
        (*region != self.own && !round_trip.is_zero()).then_some(delay)
    }
}

impl LinkDelay {
    /// The mean round trip.
    #[must_use]
    pub fn round_trip(self) -> Duration {
        self.round_trip
    }

    /// How long a timer must hold back what is sent at the time `at`, which counts from any fixed moment.
    ///
    /// The jitter changes gradually, so later data never overtakes earlier data. With independent
    /// values, data on a connection would wait for its slowest predecessor, and the mean would grow with the load.
    #[must_use]
    pub fn one_way(self, at: Duration) -> Duration {
        let periods = at.div_duration_f64(JITTER_PERIOD_MIN.max(self.jitter * 2));
        let value = |period| Random::new(period).duration(Duration::ZERO, self.jitter);
        let (period, share) = (periods as u64, periods.fract());
        let jitter = value(period).mul_f64(1.0 - share) + value(period + 1).mul_f64(share);
        ((self.round_trip - self.jitter) / 2 + jitter).saturating_sub(TIMER_LATENESS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn region(name: &str) -> Region {
        name.parse().expect("a region")
    }

    fn delays() -> LinkDelays {
        LinkDelays {
            own: region("eu"),
            round_trips: [(region("us"), 80 * MS), (region("ch"), Duration::ZERO)].into(),
            default_round_trip: 150 * MS,
            jitter: 20 * MS,
        }
    }

    #[test]
    fn only_links_to_other_regions_are_delayed() {
        let round_trip = |name| delays().to(&region(name)).map(LinkDelay::round_trip);
        let expected = [None, None, Some(80 * MS), Some(150 * MS)];
        assert_eq!(["eu", "ch", "us", "asia"].map(round_trip), expected);
    }

    #[test]
    fn jitter_keeps_the_mean_and_the_order() {
        let delay = delays().to(&region("us")).expect("a delay");
        let sent: Vec<_> = (0..100_000).map(|step| step * MS).collect();
        assert!(sent.iter().map(|at| *at + delay.one_way(*at)).is_sorted());
        let mut delays: Vec<_> =
            sent.iter().map(|at| delay.one_way(*at) + TIMER_LATENESS).collect();
        let mean = delays.iter().sum::<Duration>() / 100_000;
        assert!(mean.abs_diff(40 * MS) < MS / 2, "{mean:?}");
        delays.sort();
        assert!(delays.first().is_some_and(|least| (30 * MS..32 * MS).contains(least)));
        assert!(delays.last().is_some_and(|most| (48 * MS..=50 * MS).contains(most)));
    }
}
