//! Exponential backoff: the delays between the attempts of anything that is retried.

use std::time::Duration;

/// Delays that double from a minimum to a maximum. A caller that needs jitter adds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    doublings: u32,
}

impl Backoff {
    /// The first delay is `min`.
    #[must_use]
    pub const fn new(min: Duration, max: Duration) -> Self {
        Self { min, max, doublings: 0 }
    }

    /// [`Self::new`] in milliseconds.
    #[must_use]
    pub const fn from_millis(min: u64, max: u64) -> Self {
        Self::new(Duration::from_millis(min), Duration::from_millis(max))
    }

    /// The delay that follows this many earlier delays, for callers that count their attempts.
    #[must_use]
    pub fn delay(&self, doublings: u32) -> Duration {
        self.min.saturating_mul(2_u32.saturating_pow(doublings)).min(self.max)
    }

    /// Returns the next delay, and doubles the one after it.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.delay(self.doublings);
        self.doublings = self.doublings.saturating_add(1);
        delay
    }

    /// Starts again with the minimum.
    pub fn reset(&mut self) {
        self.doublings = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_until_a_reset() {
        let mut backoff = Backoff::from_millis(4, 50);
        let delays = [(); 6].map(|()| backoff.next_delay().as_millis());
        assert_eq!(delays, [4, 8, 16, 32, 50, 50]);
        assert_eq!(backoff.delay(u32::MAX), Duration::from_millis(50));
        backoff.reset();
        assert_eq!(backoff.next_delay(), Duration::from_millis(4));
    }
}
