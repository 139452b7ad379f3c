//! Jitter for the delays between attempts to connect.

use std::time::Duration;

use stead_model::Backoff;

/// Counts a failure and returns the delay before the next attempt. It is drawn from the upper half of its
/// range, so that nodes that lost the same peer don't all reconnect at the same moment.
pub(crate) fn jittered_delay(backoff: &mut Backoff) -> Duration {
    let longest = backoff.next_delay();
    rand::random_range(longest / 2..=longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_until_reset() {
        let (min, max) = (Duration::from_millis(20), Duration::from_secs(1));
        for _ in 0..100 {
            let mut backoff = Backoff::new(min, max);
            for attempt in 0..64_u32 {
                let longest = min.saturating_mul(1 << attempt.min(10)).min(max);
                let delay = jittered_delay(&mut backoff);
                assert!(delay >= longest / 2 && delay <= longest, "attempt {attempt}: {delay:?}");
            }
            backoff.reset();
            assert!(jittered_delay(&mut backoff) <= min);
        }
    }

    #[test]
    fn nodes_retry_at_different_moments() {
        let second = Duration::from_secs(1);
        let delays: std::collections::BTreeSet<_> =
            (0..50).map(|_| jittered_delay(&mut Backoff::new(second, second))).collect();
        assert!(delays.len() > 40, "{} different delays", delays.len());
    }
}
