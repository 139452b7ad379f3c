//! Decides how much of a replica's log is retained for other replicas.
//!
//! This replica itself needs no entry that its store's last checkpoint covers. The others may: a
//! replica that returns after an outage continues from the log, and needs a whole snapshot only if
//! the log no longer reaches back far enough. A leader knows every follower's match index. A
//! follower only knows which nodes are alive, and may become leader itself. So a follower purges
//! entries only after all nodes were alive for a while. The log's size and age are limited.
//!
//! An incremental backup and a standby continue from the log, too, within the same limits.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use stead_journal::JournalOptions;
use stead_model::{LogIndex, PartitionId};
use tokio::time::Instant;

/// How long all nodes must be alive before a follower purges checkpointed entries. This is longer
/// than it takes to detect an unreachable node.
const FOLLOWER_PURGE_DELAY: Duration = Duration::from_secs(10);

/// Limits of the log that is retained for other replicas.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LogRetentionLimits {
    /// The maximum size for all partitions together.
    pub(crate) bytes_max: u64,
    pub(crate) age_max: Duration,
}

impl LogRetentionLimits {
    pub(crate) fn new(options: &JournalOptions) -> Self {
        Self {
            bytes_max: options.log_retention_bytes,
            age_max: Duration::from_millis(options.log_retention_ms),
        }
    }
}

/// A reader of the logs that is not a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogReader {
    /// The next incremental backup.
    Backup,
    /// The nodes of a standby.
    Standby,
}

/// The last index that a reader has copied. A partition that is missing here needs its whole log.
pub(crate) type CopiedIndexes = BTreeMap<PartitionId, LogIndex>;

/// Where each reader continues, and when it said so.
#[derive(Default)]
pub(crate) struct LogReaders(Mutex<BTreeMap<LogReader, (CopiedIndexes, Instant)>>);

impl LogReaders {
    pub(crate) fn record(&self, reader: LogReader, copied: CopiedIndexes) {
        self.0.lock().insert(reader, (copied, Instant::now()));
    }

    /// The last index that all readers have copied. `None` if their last reports were too long ago.
    pub(crate) fn purge_limit(
        &self,
        partition: PartitionId,
        age_max: Duration,
    ) -> Option<LogIndex> {
        let readers = self.0.lock();
        let recent = readers.values().filter(|(_, reported_at)| reported_at.elapsed() < age_max);
        recent.map(|(copied, _)| copied.get(&partition).copied().unwrap_or_default()).min()
    }
}

/// What this replica knows of the group's other replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OtherReplicas {
    /// This replica is the only one.
    None,
    /// This replica leads. All others have the log up to this index.
    Matched(LogIndex),
    /// This replica follows, and all nodes are alive.
    Alive,
    /// This replica follows, and some nodes are not alive.
    Unreachable,
}

/// The retention state of one replica's log.
#[derive(Debug, Default)]
pub(crate) struct LogRetention {
    checkpointed: LogIndex,
    /// On a follower: what is purged next, and since when all nodes are alive.
    purge_next: Option<(LogIndex, Instant)>,
    /// Since when checkpointed entries are retained for other replicas.
    retained_since: Option<Instant>,
}

impl LogRetention {
    /// Records that the store's checkpoint covers the log up to this index.
    pub(crate) fn record_checkpoint(&mut self, through: LogIndex) {
        self.checkpointed = self.checkpointed.max(through);
    }

    /// Whether checkpointed entries remain.
    pub(crate) fn has_purgeable_entries(&self, purged: LogIndex) -> bool {
        self.checkpointed > purged
    }

    /// Returns the index up to which the log is to be purged, if there is anything to purge.
    /// `purged` is the index up to which it was purged before. `size_limit_target` is the index up to
    /// which it must be purged because the log has exceeded its size limit.
    pub(crate) fn purge_target(
        &mut self,
        others: OtherReplicas,
        purged: LogIndex,
        size_limit_target: LogIndex,
        age_max: Duration,
        now: Instant,
    ) -> Option<LogIndex> {
        if !self.has_purgeable_entries(purged) {
            self.retained_since = None;
            return None;
        }
        let unneeded = match others {
            OtherReplicas::None => self.checkpointed,
            OtherReplicas::Matched(index) => index.min(self.checkpointed),
            OtherReplicas::Alive => self.follower_target(purged, now),
            OtherReplicas::Unreachable => {
                self.purge_next = None;
                purged
            }
        };
        let is_retained = unneeded < self.checkpointed && others != OtherReplicas::Alive;
        if !is_retained {
            self.retained_since = None;
        } else if now - *self.retained_since.get_or_insert(now) >= age_max {
            return Some(self.checkpointed);
        }
        let target = unneeded.max(size_limit_target.min(self.checkpointed));
        (target > purged).then_some(target)
    }

    fn follower_target(&mut self, purged: LogIndex, now: Instant) -> LogIndex {
        let (target, alive_since) = *self.purge_next.get_or_insert((self.checkpointed, now));
        if now - alive_since < FOLLOWER_PURGE_DELAY {
            return purged;
        }
        self.purge_next = Some((self.checkpointed, now));
        target
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ZERO: LogIndex = LogIndex(0);
    const HOUR: Duration = Duration::from_secs(3_600);

    struct Log {
        retention: LogRetention,
        purged: LogIndex,
        start: Instant,
    }

    impl Log {
        fn checkpointed(through: u64) -> Self {
            let mut retention = LogRetention::default();
            retention.record_checkpoint(LogIndex(through));
            Self { retention, purged: ZERO, start: Instant::now() }
        }

        /// Purges the log at this second. Returns the purge target.
        fn purge(
            &mut self,
            others: OtherReplicas,
            size_limit_target: u64,
            second: u64,
        ) -> Option<u64> {
            let now = self.start + Duration::from_secs(second);
            let size_limit_target = LogIndex(size_limit_target);
            let target =
                self.retention.purge_target(others, self.purged, size_limit_target, HOUR, now);
            self.purged = target.unwrap_or(self.purged);
            target.map(LogIndex::get)
        }
    }

    fn matched(index: u64) -> OtherReplicas {
        OtherReplicas::Matched(LogIndex(index))
    }

    #[test]
    fn single_replica_retains_nothing() {
        let mut log = Log::checkpointed(7);
        assert_eq!(log.purge(OtherReplicas::None, 0, 0), Some(7));
        assert_eq!(log.purge(OtherReplicas::None, 0, 1), None);
        log.retention.record_checkpoint(LogIndex(3));
        assert_eq!(log.purge(OtherReplicas::None, 0, 2), None, "targets never go back");
    }

    #[test]
    fn leader_retains_what_a_follower_lacks() {
        let mut log = Log::checkpointed(100);
        assert_eq!(log.purge(matched(0), 0, 0), None);
        assert_eq!(log.purge(matched(40), 0, 1), Some(40));
        assert_eq!(log.purge(matched(40), 0, 2), None);
        assert_eq!(log.purge(matched(500), 0, 3), Some(100), "not beyond the checkpoint");
    }

    #[test]
    fn follower_purges_after_all_were_alive_for_the_delay() {
        let mut log = Log::checkpointed(100);
        assert_eq!(log.purge(OtherReplicas::Alive, 0, 0), None);
        log.retention.record_checkpoint(LogIndex(200));
        assert_eq!(log.purge(OtherReplicas::Alive, 0, 9), None);
        assert_eq!(log.purge(OtherReplicas::Alive, 0, 10), Some(100));
        assert_eq!(log.purge(OtherReplicas::Unreachable, 0, 19), None);
        assert_eq!(log.purge(OtherReplicas::Alive, 0, 25), None, "the delay starts over");
        assert_eq!(log.purge(OtherReplicas::Alive, 0, 35), Some(200));
    }

    #[test]
    fn failed_purge_is_repeated() {
        let mut log = Log::checkpointed(100);
        for second in 0..3 {
            assert_eq!(log.purge(matched(60), 0, second), Some(60));
            log.purged = ZERO;
        }
    }

    #[test]
    fn retained_log_is_limited_by_size_and_age() {
        for others in [OtherReplicas::Unreachable, matched(10)] {
            let mut log = Log::checkpointed(100);
            assert!(log.purge(others, 0, 0).is_none_or(|target| target == 10));
            assert_eq!(log.purge(others, 60, 5), Some(60));
            assert_eq!(log.purge(others, 500, 6), Some(100));
            log.retention.record_checkpoint(LogIndex(200));
            assert_eq!(log.purge(others, 0, 7), None);
            assert_eq!(log.purge(others, 0, 3_599), None);
            assert_eq!(log.purge(others, 0, 3_600), Some(200));
            // The other replica needs a snapshot by now, so nothing more is retained for it.
            log.retention.record_checkpoint(LogIndex(300));
            assert_eq!(log.purge(others, 0, 3_601), Some(300));
        }
    }
}
