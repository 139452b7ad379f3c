//! Decides when a fenced sink takes over again. Two healthy instances must not fence each other in turn.

use std::time::Duration;

use tokio::time::Instant;

/// Watches the cursor that the other instance stores.
pub struct Standby {
    patience: Duration,
    /// The stored cursor, and since when events have waited after it.
    stalled: Option<(Option<String>, Instant)>,
}

impl Standby {
    /// A healthy instance stores an event within `patience`.
    pub fn new(patience: Duration) -> Self {
        Self { patience, stalled: None }
    }

    /// Takes an observation. `has_work` tells whether an event follows the cursor.
    pub fn must_take_over(&mut self, cursor: Option<String>, has_work: bool, now: Instant) -> bool {
        match &self.stalled {
            Some((known, since)) if has_work && *known == cursor => now - *since >= self.patience,
            _ => {
                self.stalled = has_work.then_some((cursor, now));
                false
            }
        }
    }

    /// Forgets the observations. While the server is down, the other instance can't write either.
    pub fn reset(&mut self) {
        self.stalled = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stalled_cursor_with_work_is_taken_over() {
        let (mut standby, start) = (Standby::new(Duration::from_secs(5)), Instant::now());
        for (second, cursor, has_work, expected) in [
            (0, "a", false, false),
            (60, "a", true, false),
            (64, "b", true, false),
            (68, "b", true, false),
            (69, "b", true, true),
        ] {
            let now = start + Duration::from_secs(second);
            assert_eq!(
                standby.must_take_over(Some(cursor.into()), has_work, now),
                expected,
                "{second}"
            );
        }
    }
}
