//! A limit on repeated warnings.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Lets one warning through per [`WARNING_INTERVAL`]. Other hosts cause these warnings, and
/// could otherwise fill the log.
#[derive(Debug, Default)]
pub(crate) struct LogLimiter(Mutex<Warnings>);

#[derive(Debug, Default)]
struct Warnings {
    last: Option<Instant>,
    suppressed: u64,
}

impl LogLimiter {
    /// Permits a warning and returns how many were suppressed since the last one; `None` if
    /// this one is to be suppressed too.
    pub(crate) fn permit(&self, now: Instant) -> Option<u64> {
        let warnings = &mut *self.0.lock();
        if warnings.last.is_some_and(|last| now.saturating_duration_since(last) < WARNING_INTERVAL)
        {
            warnings.suppressed += 1;
            return None;
        }
        warnings.last = Some(now);
        Some(std::mem::take(&mut warnings.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_limited_and_suppressed_ones_counted() {
        let (limiter, now) = (LogLimiter::default(), Instant::now());
        assert_eq!(limiter.permit(now), Some(0));
        assert_eq!(limiter.permit(now), None);
        assert_eq!(limiter.permit(now + WARNING_INTERVAL / 2), None);
        assert_eq!(limiter.permit(now + WARNING_INTERVAL), Some(2));
        assert_eq!(limiter.permit(now + WARNING_INTERVAL * 2), Some(0));
    }
}
