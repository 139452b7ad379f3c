//! Decides when the next batch or leadership confirmation may start.
//!
//! In one room, a few are in flight, and the next starts when one of them ends. Between regions, that
//! wait would add up to a round trip to each request. So further ones start at a fixed pace, which
//! bounds their cost however many requests arrive.

use stead_model::{RoundTrip, TimestampMs};

/// The time between two paced starts. A request waits half of it on average.
const INTERVAL_MS: u64 = 4;
/// For how many of the longest round trips the pace is kept while nothing ends.
const ROUND_TRIPS_MAX: u64 = 2;

/// Limits how many batches or confirmations are in flight, and how often they start.
#[derive(Debug)]
pub(crate) struct Pacer {
    /// How many may be in flight without a wait.
    unpaced_max: usize,
    in_flight_max: usize,
    last_start: TimestampMs,
}

impl Pacer {
    pub(crate) fn new(unpaced_max: usize, round_trip: RoundTrip) -> Self {
        let round_trip_ms = u64::try_from(round_trip.0.as_millis()).unwrap_or(u64::MAX);
        let paced_max = round_trip_ms.saturating_mul(ROUND_TRIPS_MAX) / INTERVAL_MS;
        let in_flight_max =
            unpaced_max.saturating_add(usize::try_from(paced_max).unwrap_or(usize::MAX));
        Self { unpaced_max, in_flight_max, last_start: TimestampMs::default() }
    }

    /// Whether anything is ever paced.
    pub(crate) fn is_enabled(&self) -> bool {
        self.in_flight_max > self.unpaced_max
    }

    pub(crate) fn may_start(&self, in_flight: usize, now: TimestampMs) -> bool {
        // The clock may have been set back.
        let is_due = now.get().abs_diff(self.last_start.get()) >= INTERVAL_MS;
        in_flight < self.unpaced_max || in_flight < self.in_flight_max && is_due
    }

    pub(crate) fn record_start(&mut self, now: TimestampMs) {
        self.last_start = now;
    }

    /// When the next paced start is due. `None` if a start needs no wait, or waits for an end.
    pub(crate) fn next_start(&self, in_flight: usize) -> Option<TimestampMs> {
        let is_paced = (self.unpaced_max..self.in_flight_max).contains(&in_flight);
        is_paced.then(|| self.last_start.plus_ms(INTERVAL_MS))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn nothing_is_paced_in_one_room() {
        let pacer = Pacer::new(2, RoundTrip::default());
        assert!(pacer.may_start(1, TimestampMs(0)));
        assert!(!pacer.may_start(2, TimestampMs(1_000)));
        assert_eq!((pacer.next_start(1), pacer.next_start(2)), (None, None));
    }

    #[test]
    fn pace_is_kept_for_two_round_trips() {
        let mut pacer = Pacer::new(2, RoundTrip(Duration::from_millis(100)));
        pacer.record_start(TimestampMs(1_000));
        assert!(!pacer.may_start(2, TimestampMs(1_003)));
        assert_eq!(pacer.next_start(2), Some(TimestampMs(1_004)));
        assert!(pacer.may_start(51, TimestampMs(1_004)));
        assert!(pacer.may_start(51, TimestampMs(5)), "the clock was set back");
        assert!(!pacer.may_start(52, TimestampMs(9_000)));
        assert_eq!(pacer.next_start(52), None);
    }
}
