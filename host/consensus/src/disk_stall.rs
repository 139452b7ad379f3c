//! Detects that the disk of the log has stopped responding.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long one write of the log may take.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
/// Checks are more frequent than this. After a longer pause, the node itself was suspended, and the
/// disk gets another chance.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Whether the disk of the log responds.
#[derive(Debug, Default)]
pub(crate) struct DiskStall {
    is_stalled: AtomicBool,
    pending: Mutex<Option<PendingWrite>>,
}

/// A write that has not returned yet.
#[derive(Debug, Clone, Copy)]
struct PendingWrite {
    write: u64,
    since: Instant,
    checked: Instant,
}

impl DiskStall {
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::Acquire)
    }

    /// Checks the log's present write, if there is one.
    pub(crate) fn check(&self, write: Option<u64>, now: Instant) {
        let mut pending = self.pending.lock();
        let is_same = |pending: &PendingWrite| {
            Some(pending.write) == write && now - pending.checked <= CHECK_INTERVAL_MAX
        };
        let since = pending.filter(is_same).map_or(now, |pending| pending.since);
        *pending = write.map(|write| PendingWrite { write, since, checked: now });
        let is_stalled = now - since >= WRITE_TIMEOUT;
        if self.is_stalled.swap(is_stalled, Ordering::AcqRel) != is_stalled {
            match is_stalled {
                true => tracing::error!(
                    "the disk of the log has not responded for {WRITE_TIMEOUT:?}: this node gives \
                     up its leaderships until the disk responds"
                ),
                false => tracing::info!("the disk of the log responds again"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_is_stalled_while_one_write_takes_too_long() {
        let (disk, start) = (DiskStall::default(), Instant::now());
        let is_stalled = |write, ms| {
            disk.check(write, start + Duration::from_millis(ms));
            disk.is_stalled()
        };
        for ms in (0..3_000).step_by(250) {
            assert!(!is_stalled(Some(1), ms));
        }
        assert!(is_stalled(Some(1), 3_000));
        assert!(is_stalled(Some(1), 3_250));
        assert!(!is_stalled(Some(2), 3_500), "the write has returned");
        for ms in (3_500..6_500).step_by(500) {
            assert!(!is_stalled(Some(2), ms));
        }
        assert!(!is_stalled(Some(2), 60_000), "the node was suspended");
        assert!(!is_stalled(None, 60_100));
    }
}
