//! Decides whether and how often a node asks for the read index of a partition.

use std::time::Duration;

use tokio::time::Instant;

/// How long a node goes on asking after a local read.
const DEMAND_LIFETIME: Duration = Duration::from_secs(30);
const INTERVAL_MIN: Duration = Duration::from_millis(25);
const INTERVAL_MAX: Duration = Duration::from_millis(500);
/// The interval takes this part of a bound on staleness. The rest is for the messages and for the store.
const INTERVALS_PER_BOUND: u32 = 4;

/// The recent local reads of one partition.
#[derive(Debug, Default)]
pub(crate) struct Demand {
    last_read: Option<Instant>,
    /// The shortest interval that a recent read needs, and the time of that read.
    strictest: Option<(Duration, Instant)>,
}

impl Demand {
    /// Counts a read. Returns whether the node must ask sooner than planned.
    pub fn add_read(&mut self, staleness_max: Option<Duration>, now: Instant) -> bool {
        let needed = staleness_max.map_or(INTERVAL_MAX, |bound| {
            (bound / INTERVALS_PER_BOUND).clamp(INTERVAL_MIN, INTERVAL_MAX)
        });
        let before = self.interval(now);
        self.last_read = Some(now);
        if before.is_none_or(|interval| needed <= interval) {
            self.strictest = Some((needed, now));
        }
        before.is_none_or(|interval| needed < interval)
    }

    /// The time between two requests for a read index. `None` if no read is recent.
    pub fn interval(&self, now: Instant) -> Option<Duration> {
        let is_recent = |read: &Instant| now.saturating_duration_since(*read) < DEMAND_LIFETIME;
        self.last_read.filter(is_recent)?;
        let strictest = self.strictest.filter(|(_, read)| is_recent(read));
        Some(strictest.map_or(INTERVAL_MAX, |(interval, _)| interval))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_follows_the_strictest_recent_read() {
        let (mut demand, start) = (Demand::default(), Instant::now());
        let (at, ms) = (|s| start + Duration::from_secs(s), Duration::from_millis);
        assert_eq!(demand.interval(at(0)), None, "an idle node asks nothing");
        assert!(demand.add_read(None, at(0)));
        assert!(demand.add_read(Some(ms(400)), at(1)));
        assert!(!demand.add_read(Some(ms(60_000)), at(20)));
        assert_eq!(demand.interval(at(30)), Some(ms(100)));
        assert_eq!(demand.interval(at(31)), Some(INTERVAL_MAX));
        assert_eq!(demand.interval(at(50)), None);
        assert!(demand.add_read(Some(ms(1)), at(60)));
        assert_eq!(demand.interval(at(60)), Some(INTERVAL_MIN));
    }
}
