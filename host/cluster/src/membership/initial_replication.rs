//! Whether a new node has received its replicas. A rollout waits for that before it deletes the next disk.

use std::{
    io,
    path::{Path, PathBuf},
};

use stead_api::ClusterStatus;

/// The first replication to a node. A file marks it as pending, so that a restart doesn't end the wait.
///
/// Later losses of replicas don't count. Otherwise all nodes would stop being ready when one node fails.
pub struct InitialReplication {
    marker: PathBuf,
}

impl InitialReplication {
    pub fn of(directory: &Path) -> Self {
        Self { marker: directory.join("awaits-replicas") }
    }

    pub fn mark_pending(&self) -> io::Result<()> {
        std::fs::write(&self.marker, "")
    }

    pub fn finish(&self) -> io::Result<()> {
        if self.is_pending() { std::fs::remove_file(&self.marker) } else { Ok(()) }
    }

    pub fn is_pending(&self) -> bool {
        self.marker.exists()
    }

    /// Returns whether the replication is finished, now or earlier.
    pub async fn finish_if_complete(&self, status: impl Future<Output = ClusterStatus>) -> bool {
        !self.is_pending() || is_complete(&status.await) && self.finish().is_ok()
    }
}

fn is_complete(status: &ClusterStatus) -> bool {
    // Placement adds each node to the metadata partition. Before that, its targets don't include the node.
    let Some(own) =
        status.nodes.iter().find(|node| node.is_self && node.voter_count + node.learner_count > 0)
    else {
        return false;
    };
    let mut targets = status.partitions.iter().filter(|partition| {
        partition.placement.as_ref().is_some_and(|target| target.nodes.contains(&own.node))
    });
    status.under_replicated + status.leaderless + status.reconfiguring == 0
        && status.moves.is_empty()
        && status.partitions.iter().any(|partition| partition.placement.is_some())
        && targets.all(|partition| {
            partition.voters.contains(&own.node) || partition.learners.contains(&own.node)
        })
}
