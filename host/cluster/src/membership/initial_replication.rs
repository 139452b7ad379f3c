//! Whether a new node has received its replicas and built its views. A rollout waits for that before it stops
//! the next node.

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use parking_lot::Mutex;
use stead_api::{ClusterNode, ClusterStatus, NodeLiveness, ViewState, ViewStatus};
use tokio::time::Instant;

/// How long Kubernetes may take to end a pod that doesn't hand its replicas over. Until then its replicas
/// look healthy, although they are about to be lost.
const ABRUPT_EXIT_TIME: Duration = Duration::from_secs(65);
/// How long a view with a problem may apply no event, before the node is ready without it.
const VIEW_STALL_TIME: Duration = Duration::from_secs(30);

/// The first replication to a node. A file marks it as pending, so that a restart doesn't end the wait.
///
/// Later losses of replicas don't count. Otherwise all nodes would stop being ready when one node fails.
pub struct InitialReplication {
    marker: PathBuf,
    started: Instant,
    /// How many events the unfinished views have applied, and since when.
    view_progress: Mutex<(u64, Instant)>,
}

impl InitialReplication {
    /// The state of the node that has this data directory.
    #[must_use]
    pub fn of(directory: &Path) -> Self {
        let started = Instant::now();
        let view_progress = Mutex::new((0, started));
        Self { marker: directory.join("awaits-replicas"), started, view_progress }
    }

    /// Keeps the node from being ready until it has its replicas.
    pub fn mark_pending(&self) -> io::Result<()> {
        std::fs::write(&self.marker, "")
    }

    pub(crate) fn finish(&self) -> io::Result<()> {
        if self.is_pending() { std::fs::remove_file(&self.marker) } else { Ok(()) }
    }

    /// Whether the node still waits for its replicas.
    pub fn is_pending(&self) -> bool {
        self.marker.exists()
    }

    /// Finishes the replication if nothing is missing, and returns whether it has. `views` has an item for each
    /// deployed view: its copy, if that is open. `hands_over`: this node hands its replicas over when it stops.
    pub(crate) fn finish_if_complete(
        &self,
        status: &ClusterStatus,
        views: &[Option<&ViewStatus>],
        hands_over: bool,
    ) -> bool {
        let exits_abruptly = |node: &ClusterNode| {
            node.liveness != NodeLiveness::Unreachable && node.handover_timeout_ms.is_none()
        };
        let may_lose_replicas = hands_over
            && status.nodes.iter().any(exits_abruptly)
            && self.started.elapsed() < ABRUPT_EXIT_TIME;
        !self.awaits_views(views)
            && !may_lose_replicas
            && is_complete(status)
            && self.finish().is_ok()
    }

    fn awaits_views(&self, views: &[Option<&ViewStatus>]) -> bool {
        let is_unfinished =
            |view: &&Option<&ViewStatus>| view.is_none_or(|view| view.state == ViewState::Building);
        let unfinished = || views.iter().filter(is_unfinished);
        let events = unfinished().flatten().map(|view| view.events).sum();
        let mut progress = self.view_progress.lock();
        if progress.0 != events || unfinished().next().is_none() {
            *progress = (events, Instant::now());
        }
        let is_stalled = progress.1.elapsed() >= VIEW_STALL_TIME;
        unfinished().any(|view| !is_stalled || view.is_some_and(|view| view.problem.is_none()))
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
    (status.under_replicated == 0 || is_region_away(&status.nodes))
        && status.leaderless + status.reconfiguring == 0
        && status.moves.is_empty()
        // One handover after the other, so that each has the whole bandwidth.
        && !status.nodes.iter().any(|node| node.leaving && !node.is_self && node.replicas_to_drain > 0)
        && status.partitions.iter().any(|partition| partition.placement.is_some())
        && targets.all(|partition| {
            partition.voters.contains(&own.node) || partition.learners.contains(&own.node)
        })
}

/// The replicas of a region that is away aren't replaced for a long time, so new nodes elsewhere must not wait for that.
fn is_region_away(nodes: &[ClusterNode]) -> bool {
    let voters = nodes.iter().filter(|node| node.voter_count > 0);
    voters.filter_map(|node| node.region.as_ref()).any(|region| {
        let mut members = nodes.iter().filter(|node| node.region.as_ref() == Some(region));
        members.all(|node| node.liveness == NodeLiveness::Unreachable)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn new_node_waits_for_a_lost_node_but_not_for_a_region() {
        let is_ready = |others: &[(&str, &str)]| {
            let nodes = [("eu", "alive")].iter().chain(others).enumerate().map(|(n, (region, liveness))| {
                json!({
                    "node": n.to_string(), "liveness": liveness, "region": region, "is-self": n == 0,
                    "draining": false, "removed": false, "leader-count": 0, "voter-count": 1,
                    "learner-count": 0, "replicas-to-drain": 1,
                })
            });
            let partition = json!({
                "partition": 0, "term": 1, "last-index": 1, "voters": ["0"], "learners": [],
                "is-reconfiguring": false, "replica-lag": {}, "placement": {"nodes": ["0"]},
            });
            is_complete(&ClusterStatus {
                nodes: serde_json::from_value(nodes.collect()).expect("nodes"),
                partitions: vec![serde_json::from_value(partition).expect("a partition")],
                under_replicated: 1,
                ..ClusterStatus::default()
            })
        };
        assert!(is_ready(&[("us", "unreachable"), ("us", "unreachable")]));
        assert!(!is_ready(&[("us", "unreachable"), ("us", "alive")]));
    }
}
