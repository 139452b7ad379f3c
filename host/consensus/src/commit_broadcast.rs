//! Decides when a leader sends its commit index to the followers in a heartbeat.
//!
//! Appends carry the commit index too. So a heartbeat is needed only after the last append. The
//! heartbeat is repeated, because it can be lost.

use stead_model::{Backoff, LogIndex};
use tokio::time::Instant;

/// The delays between the repetitions.
const REPEAT_DELAYS: Backoff = Backoff::from_millis(500, 30_000);

/// The commit broadcast of one leader.
#[derive(Debug, Default)]
pub(crate) struct CommitBroadcast {
    /// The commit index at the last check.
    last_seen: LogIndex,
    last_sent: LogIndex,
    next_repeat: Option<Instant>,
    repeats: u32,
}

impl CommitBroadcast {
    /// Repeats the broadcast at the next check, because a node is alive again.
    pub(crate) fn restart(&mut self) {
        self.next_repeat = None;
    }

    /// Whether the commit index has advanced since the last check.
    pub(crate) fn is_advancing(&self, committed: LogIndex) -> bool {
        committed != self.last_seen
    }

    /// Whether the leader must send a heartbeat now.
    pub(crate) fn is_due(&mut self, committed: LogIndex, now: Instant) -> bool {
        if self.is_advancing(committed) {
            self.last_seen = committed;
            return false;
        }
        let is_new = committed != self.last_sent || self.next_repeat.is_none();
        if !is_new && self.next_repeat.is_some_and(|next| now < next) {
            return false;
        }
        self.repeats = if is_new { 0 } else { self.repeats.saturating_add(1) };
        self.last_sent = committed;
        self.next_repeat = Some(now + REPEAT_DELAYS.delay(self.repeats));
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn commit_index_is_sent_once_stable_then_repeated_rarely() {
        let (mut broadcast, start) = (CommitBroadcast::default(), Instant::now());
        let mut is_due =
            |index, ms| broadcast.is_due(LogIndex(index), start + Duration::from_millis(ms));
        assert!(!is_due(5, 0), "appends carry an advancing commit index");
        assert!(is_due(5, 40));
        assert!(!is_due(5, 80));
        assert!(is_due(5, 540));
        assert!(!is_due(5, 1_040), "the delay has doubled");
        assert!(is_due(5, 1_540));
        assert!(!is_due(6, 1_580));
        assert!(is_due(6, 1_620));
        broadcast.restart();
        assert!(broadcast.is_due(LogIndex(6), start + Duration::from_millis(1_660)));
    }
}
