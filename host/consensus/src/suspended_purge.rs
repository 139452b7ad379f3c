//! Purges the logs of suspended groups.

use std::collections::BTreeMap;

use stead_model::{EntryId, LogIndex, PartitionCount, PartitionId};
use tokio::time::Instant;

use crate::{
    log_retention::{LogRetention, LogRetentionLimits, OtherReplicas},
    node_context::NodeContext,
};

/// Purges like a follower, and retains what the other nodes of a standby lack.
#[derive(Default)]
pub(crate) struct SuspendedPurge(BTreeMap<PartitionId, LogRetention>);

impl SuspendedPurge {
    pub(crate) fn purge(
        &mut self,
        context: &NodeContext,
        count: PartitionCount,
        LogRetentionLimits { bytes_max, age_max }: LogRetentionLimits,
    ) {
        let over_limit = context.journal.log(count.metadata()).deletion_targets(bytes_max);
        for partition in count.all_and_metadata() {
            let (log, retention) =
                (context.journal.log(partition), self.0.entry(partition).or_default());
            let purged = log.state().purged_through.index;
            let over_limit = over_limit.get(&partition).copied().unwrap_or_default();
            retention.record_checkpoint(log.checkpointed().index);
            let target = retention.purge_target(
                OtherReplicas::Alive,
                purged,
                over_limit,
                age_max,
                Instant::now(),
            );
            let copied = context.log_readers.purge_limit(partition, age_max);
            let limit = copied.map_or(LogIndex(u64::MAX), |copied| copied.max(over_limit));
            // A log that can't be read has failed, and the journal reports that.
            if let Some(index) =
                target.map(|target| target.min(limit)).filter(|index| *index > purged)
                && let Ok(Some(term)) = log.term_of(index)
            {
                log.release(EntryId { term, index });
            }
        }
    }
}
