//! Measures the round trips of a connection with its pings.
//!
//! A ping carries the time at which it was sent, and the pong repeats it. So several pings can be on
//! their way, and one pong can answer all of them. Nodes of older releases answer with zero.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// Three seconds of the control channel's pings.
const SAMPLES_MAX: usize = 30;

/// The latest round trips of a connection.
#[derive(Debug)]
pub(super) struct RoundTrips {
    started: Instant,
    samples: VecDeque<Duration>,
}

impl RoundTrips {
    pub(super) fn new(now: Instant) -> Self {
        Self { started: now, samples: VecDeque::new() }
    }

    /// The stamp for a ping; never zero.
    pub(super) fn stamp(&self, now: Instant) -> u64 {
        u64::try_from((now - self.started).as_micros() + 1).unwrap_or(u64::MAX)
    }

    /// Records a pong.
    pub(super) fn record(&mut self, stamp: u64, now: Instant) {
        if let Some(micros) = self.stamp(now).checked_sub(stamp).filter(|_| stamp != 0) {
            self.samples.push_front(Duration::from_micros(micros));
            self.samples.truncate(SAMPLES_MAX);
        }
    }

    /// The median, on which a short pause of either process has no effect.
    pub(super) fn median(&self) -> Option<Duration> {
        let mut sorted: Vec<_> = self.samples.iter().copied().collect();
        sorted.sort_unstable();
        sorted.get(sorted.len() / 2).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn median_follows_the_latest_pongs() {
        let now = Instant::now();
        let mut measured = RoundTrips::new(now);
        measured.record(0, now + MS);
        measured.record(u64::MAX, now + MS);
        assert_eq!(measured.median(), None, "an old node, and a stamp that was never sent");
        for (ms, count, median) in [(80, 100, 80), (900, 3, 80), (30, 16, 30)] {
            (0..count).for_each(|_| measured.record(measured.stamp(now), now + ms * MS));
            assert_eq!(measured.median(), Some(median * MS));
        }
    }
}
