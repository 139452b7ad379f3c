//! Purges log entries that no replica needs any more.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use openraft::async_runtime::WatchReceiver;
use stead_model::{LogIndex, PartitionId};
use tokio::time::Instant;

use crate::{
    log_retention::{LogRetentionLimits, OtherReplicas},
    raft::ids::{log_index, raft_index},
    replica::Replica,
};

pub(crate) const PURGE_INTERVAL: Duration = Duration::from_secs(1);

/// Purges the logs of all groups.
pub(crate) async fn purge_logs(
    replicas: &BTreeMap<PartitionId, Arc<Replica>>,
    limits: LogRetentionLimits,
) {
    let Some(first) = replicas.values().next() else { return };
    let size_limit_target = first.log.deletion_targets(limits.bytes_max);
    for (partition, replica) in replicas {
        if !replica.context.health.is_running(*partition) {
            replica.log.stop();
            continue;
        }
        let size_limit_target = size_limit_target.get(partition).copied().unwrap_or_default();
        purge_log(replica, size_limit_target, limits.age_max).await;
    }
}

/// Purges a group's log. `size_limit_target` is the index up to which the log exceeds the size limit.
async fn purge_log(replica: &Replica, size_limit_target: LogIndex, age_max: Duration) {
    let (purged, running) = {
        let metrics = replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        (metrics.purged, metrics.running_state.clone())
    };
    if let Err(fatal) = running {
        replica.context.health.record_fatal(replica.partition(), &fatal);
    }
    let purged = purged.map_or(LogIndex(0), |id| log_index(id.index));
    if !replica.log_retention().has_purgeable_entries(purged) {
        return;
    }
    let (others, now) = (other_replicas(replica), Instant::now());
    let target =
        replica.log_retention().purge_target(others, purged, size_limit_target, age_max, now);
    let copied = replica.context.log_readers.purge_limit(replica.partition(), age_max);
    let limit = copied.map_or(LogIndex(u64::MAX), |copied| copied.max(size_limit_target));
    if let Some(target) = target.map(|target| target.min(limit)).filter(|target| *target > purged) {
        // A purge that fails is repeated at the next interval.
        let _ = replica.raft.trigger().purge_log(raft_index(target)).await;
    }
}

fn other_replicas(replica: &Replica) -> OtherReplicas {
    let (node, status) = (replica.context.node, replica.status());
    let others = || status.voters.union(&status.learners).filter(|other| **other != node);
    if others().next().is_none() {
        return OtherReplicas::None;
    }
    if status.leader == Some(node) {
        let matched = others().map(|node| status.match_index.get(node).copied());
        return OtherReplicas::Matched(
            matched.map(Option::unwrap_or_default).min().unwrap_or_default(),
        );
    }
    let alive = replica.context.liveness.alive();
    match others().all(|node| alive.contains(node)) {
        true => OtherReplicas::Alive,
        false => OtherReplicas::Unreachable,
    }
}
