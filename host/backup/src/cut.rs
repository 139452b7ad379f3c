//! Determines a consistent cut of all partitions.
//!
//! All leaders pause their deliveries. Then they report their commit indexes. A message that is handled before the cut
//! belongs to a delivery that started before the pause, so its sender's entry was committed by then. A message that is
//! completed before the cut had its result before the pause, so its receiver's entry was committed by then. Commands of
//! clients are not paused.

use std::collections::{BTreeMap, BTreeSet};

use stead_api::CallError;
use stead_model::{EntryId, LogIndex, NodeId, PartitionCount, PartitionId};

/// The leader and the last committed entry of each partition.
type Commits = BTreeMap<PartitionId, (NodeId, EntryId)>;
type Nodes = BTreeSet<NodeId>;

/// What a cut asks of the nodes. Each method asks several at once, and leaves out those that don't respond in time.
pub trait CutNodes {
    /// Retains the log that the backup has not copied yet. Returns the nodes that do.
    fn retain_log(
        &self,
        nodes: Nodes,
        copied_through: BTreeMap<PartitionId, LogIndex>,
    ) -> impl Future<Output = Nodes> + Send;

    /// Pauses deliveries. Returns the nodes whose pause begins.
    fn pause(&self, nodes: Nodes, id: u64) -> impl Future<Output = Nodes> + Send;

    /// Resumes deliveries. Returns the nodes whose pause has lasted until now.
    fn resume(&self, nodes: Nodes, id: u64) -> impl Future<Output = Nodes> + Send;

    /// Returns the commits of the partitions that the nodes lead.
    fn commits(&self, nodes: Nodes) -> impl Future<Output = Commits> + Send;
}

/// Determines a cut. `id` is random, and `copied_through` is where the backup or the standby continues.
///
/// # Errors
/// If a partition has no leader, or its leader changes.
pub async fn determine_cut(
    cluster: &impl CutNodes,
    id: u64,
    nodes: Nodes,
    count: PartitionCount,
    copied_through: BTreeMap<PartitionId, LogIndex>,
) -> Result<Commits, CallError> {
    // Any replica may be the leader at the next backup.
    let before = cluster.commits(cluster.retain_log(nodes, copied_through).await).await;
    if let Some(partition) =
        count.all_and_metadata().find(|partition| !before.contains_key(partition))
    {
        return Err(CallError::unavailable(format!("partition {partition} has no leader")));
    }
    let paused = cluster.pause(before.values().map(|(leader, _)| *leader).collect(), id).await;
    let cut = cluster.commits(paused.clone()).await;
    let after = cluster.commits(cluster.resume(paused, id).await).await;
    // Equal terms prove that only paused nodes were leaders.
    let terms =
        |commits: &Commits| commits.values().map(|(_, entry)| entry.term).collect::<Vec<_>>();
    if terms(&before) == terms(&cut) && terms(&cut) == terms(&after) {
        return Ok(cut);
    }
    Err(CallError::unavailable(
        "a leader changed or responded late, or another cut was in progress",
    ))
}
