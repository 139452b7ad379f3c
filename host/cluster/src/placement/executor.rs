//! Carries out steps of placement on partitions that this node leads.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::StreamExt as _;
use stead_consensus::{Consensus, GroupStatus, MembershipChange};
use stead_model::{Backoff, NodeId, PartitionCount, PartitionId, SequenceNumber};
use stead_placement::Step;
use tokio::time::Instant;

use super::{prerequisites::LeaderPrerequisites, region_sync::RegionSync};
use crate::{
    membership::liveness::LivenessTable, operations::group_reports::REQUEST_ROUND_TRIPS,
    requests::sync_types::SyncTypes, rpc::client::RpcClient,
};

/// How long the next leader may take to load the deployed types.
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping node waits to learn which nodes have loaded the deployed types.
const SYNC_QUERY_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a leadership transfer may take.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping node tries to transfer its leaderships.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(8);
/// The round trips of a transfer: the target catches up, is told, is elected, and tells the others.
const TRANSFER_ROUND_TRIPS: u32 = 6;
/// How many leaderships a stopping node transfers one after the other. Simultaneous transfers delay each
/// other, and the partitions that wait are still served. A node with more leaderships transfers several
/// at the same time, so that all are transferred before [`RESIGN_TIMEOUT`].
const TRANSFERS_IN_SEQUENCE: usize = 32;
/// The pause of a node without all types between two attempts to pass on its leaderships. It doubles while no
/// other node can take them.
const PASS_ON_DELAYS: Backoff = Backoff::from_millis(100, 1_600);
/// Voters that lack at most this many entries are equally good as the next leader.
const EQUAL_LAG_MAX: u64 = 64;

/// Changes the groups that this node leads.
pub struct StepExecutor {
    consensus: Consensus,
    count: PartitionCount,
    liveness: LivenessTable,
    regions: Arc<RegionSync>,
    rpc: RpcClient,
}

impl StepExecutor {
    /// Creates an executor.
    #[must_use]
    pub fn new(
        consensus: Consensus,
        count: PartitionCount,
        liveness: LivenessTable,
        regions: Arc<RegionSync>,
        rpc: RpcClient,
    ) -> Self {
        Self { consensus, count, liveness, regions, rpc }
    }

    /// Carries out a step, and waits until it is done.
    ///
    /// # Errors
    /// Why the step failed. The planner decides what to do next.
    pub async fn execute(self: Arc<Self>, step: Step) -> Result<(), String> {
        let partition = step.partition();
        let change = match step {
            Step::AddLearner { node, .. } => {
                self.regions.prepare_learner(node).await?;
                MembershipChange::AddLearner(node)
            }
            Step::ChangeVoters { voters, .. } => {
                self.check_majority_responds(partition, &voters).await?;
                MembershipChange::SetVoters(voters)
            }
            Step::RemoveLearner { node, .. } => MembershipChange::RemoveLearner(node),
            Step::TransferLeader { to, .. } => {
                self.check_types_synced(to).await?;
                return self.transfer(partition, to).await;
            }
        };
        let changed = self.consensus.change_membership(partition, change).await;
        changed.map_err(|error| error.to_string())
    }

    /// openraft accepts proposals only if a majority of the voters has responded to the leader in its
    /// term. After a refused proposal, the partition isn't served until the next term. So voters that don't
    /// respond must not become a majority.
    async fn check_majority_responds(
        &self,
        partition: PartitionId,
        voters: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let (own_id, status) =
            (self.consensus.node_id(), self.consensus.group_status(partition).await);
        let has_responded = |voter: &&NodeId| {
            let matched = status.match_index.get(*voter);
            **voter == own_id || matched.is_some_and(|index| index.get() > 0)
        };
        match voters.iter().filter(has_responded).count() * 2 > voters.len() {
            true => Ok(()),
            false => Err("most of the new voters have not responded to the leader yet".into()),
        }
    }

    /// A node that has just joined loads the deployed types and the collections before it can lead.
    async fn check_types_synced(&self, node: NodeId) -> Result<(), String> {
        let request = SyncTypes { through: SequenceNumber(0) };
        let deadline =
            Instant::now() + self.rpc.round_trip().extend(SYNC_TIMEOUT, REQUEST_ROUND_TRIPS);
        match self.rpc.call(node, request, deadline).await {
            Ok(true) => Ok(()),
            Ok(false) | Err(_) => Err(format!(
                "node {} has not loaded all deployed types and collections yet",
                node.short()
            )),
        }
    }

    async fn synced_peers(&self) -> BTreeSet<NodeId> {
        let peers = self.liveness.alive_peers();
        let request = SyncTypes { through: SequenceNumber(0) };
        let timeout = self.rpc.round_trip().extend(SYNC_QUERY_TIMEOUT, REQUEST_ROUND_TRIPS);
        let synced = self.rpc.call_all(peers, &request, timeout).await;
        synced.into_iter().filter_map(|(node, is_synced)| is_synced.then_some(node)).collect()
    }

    async fn transfer(&self, partition: PartitionId, to: NodeId) -> Result<(), String> {
        let mut leading_term = self.consensus.leading_term(partition);
        if leading_term.borrow().is_none() {
            return Err("this node is not the leader".into());
        }
        let mut leader_changes = self.consensus.leader_changes();
        self.consensus.transfer_leadership(partition, to);
        let has_new_leader = async {
            // An error means that the node is stopping.
            let _ = leading_term.wait_for(Option::is_none).await;
            let has_leader = |(): &()| self.consensus.leader(partition).is_some();
            let _ = leader_changes.wait_for(has_leader).await;
        };
        let timeout = self.rpc.round_trip().extend(TRANSFER_TIMEOUT, TRANSFER_ROUND_TRIPS);
        match tokio::time::timeout(timeout, has_new_leader).await {
            Ok(()) => Ok(()),
            Err(_) => Err(format!("node {} did not become the leader in time", to.short())),
        }
    }

    async fn led_groups(&self) -> Vec<(PartitionId, GroupStatus)> {
        let groups = self.count.all_and_metadata().zip(self.consensus.group_statuses().await);
        groups.filter(|(partition, _)| self.leads(*partition)).collect()
    }

    fn rank(&self) -> impl Fn(NodeId) -> usize {
        |node| self.liveness.leader_rank(node)
    }

    fn leads(&self, partition: PartitionId) -> bool {
        self.consensus.leading_term(partition).borrow().is_some()
    }

    /// Whenever this node lacks a deployed type or the collections, passes its partitions on to nodes that have all.
    ///
    /// Placement gives such a node no leadership. But the node votes, so it can win an election, and compiling
    /// can take much longer than callers wait. It must not abstain from elections: it may have the only newest log.
    pub async fn pass_on_while_loading(&self, prerequisites: &LeaderPrerequisites) {
        let (mut delays, mut failed) = (PASS_ON_DELAYS, BTreeSet::new());
        loop {
            prerequisites.wait_until_unmet().await;
            tokio::time::sleep(delays.next_delay()).await;
            if prerequisites.are_met() || !self.count.all().any(|partition| self.leads(partition)) {
                delays.reset();
                continue;
            }
            // A stopping node refuses, so the next attempt goes to another node.
            let targets = &self.synced_peers().await - &std::mem::take(&mut failed);
            let mut led = self.led_groups().await;
            led.retain(|(partition, _)| {
                *partition != self.count.metadata() && !prerequisites.are_met()
            });
            let transfers = next_leaders(&led, &targets, &targets, self.rank()).into_iter().map(
                |(partition, to)| async move {
                    tracing::info!(%partition, to = %to.short(), "passing on a leadership, because types or collections are missing");
                    (to, self.transfer(partition, to).await)
                },
            );
            for (to, result) in futures::future::join_all(transfers).await {
                delays.reset();
                failed.extend(result.is_err().then_some(to));
            }
        }
    }

    /// Stops campaigning, and transfers all leaderships of this node. Returns whether all were
    /// transferred.
    pub async fn resign(&self) -> bool {
        let synced = self.synced_peers().await;
        self.consensus.stop_campaigning();
        let round_trip = self.rpc.round_trip();
        let deadline = Instant::now() + round_trip.extend(RESIGN_TIMEOUT, 2 * TRANSFER_ROUND_TRIPS);
        loop {
            let led = self.led_groups().await;
            if led.is_empty() {
                return true;
            }
            let followers = next_leaders(&led, &self.liveness.alive_peers(), &synced, self.rank());
            if followers.is_empty() || Instant::now() >= deadline {
                return false;
            }
            // Between regions, transfers wait for the network and not for each other.
            let in_sequence = if round_trip.0.is_zero() { TRANSFERS_IN_SEQUENCE } else { 2 };
            let concurrent = followers.len().div_ceil(in_sequence);
            let transfers = followers.into_iter().map(|(partition, follower)| async move {
                if let Err(reason) = self.transfer(partition, follower).await {
                    tracing::info!(%partition, reason, "a leadership was not transferred");
                }
            });
            let transfers = futures::stream::iter(transfers).buffer_unordered(concurrent);
            // The next iteration notices what was not transferred.
            let _ = tokio::time::timeout_at(deadline, transfers.collect::<()>()).await;
        }
    }
}

/// Chooses the next leader of each of these groups: an alive voter that has nearly the whole log, and
/// is `synced` if possible: a new node may still be compiling the types.
/// Those with the lowest `rank` of their region get equally many groups. A group without an alive voter is left out.
fn next_leaders(
    led: &[(PartitionId, GroupStatus)],
    alive: &BTreeSet<NodeId>,
    synced: &BTreeSet<NodeId>,
    rank: impl Fn(NodeId) -> usize,
) -> Vec<(PartitionId, NodeId)> {
    let mut counts = BTreeMap::<NodeId, usize>::new();
    let mut chosen = Vec::new();
    for (partition, group) in led {
        let follower = group.voters.intersection(alive).min_by_key(|voter| {
            let matched = group.match_index.get(voter).map_or(0, |index| index.get());
            let lag = group.last_entry.index.get().saturating_sub(matched);
            let count = counts.get(voter).copied().unwrap_or_default();
            (lag / EQUAL_LAG_MAX, !synced.contains(voter), rank(**voter), count)
        });
        if let Some(follower) = follower {
            *counts.entry(*follower).or_default() += 1;
            chosen.push((*partition, *follower));
        }
    }
    chosen
}

#[cfg(test)]
mod tests {
    use stead_model::{EntryId, LogIndex, Term};

    use super::*;

    fn group(voters: &[u128], matched: &[(u128, u64)]) -> GroupStatus {
        GroupStatus {
            voters: voters.iter().copied().map(NodeId).collect(),
            last_entry: EntryId { term: Term(1), index: LogIndex(1_000) },
            match_index: matched.iter().map(|(n, i)| (NodeId(*n), LogIndex(*i))).collect(),
            ..GroupStatus::default()
        }
    }

    #[test]
    fn resigned_groups_are_shared_by_up_to_date_voters() {
        let alive = BTreeSet::from([NodeId(2), NodeId(3)]);
        let up_to_date = || group(&[1, 2, 3], &[(2, 1_000), (3, 990)]);
        let behind = || group(&[1, 2, 3], &[(2, 10), (3, 1_000)]);
        let led: Vec<_> = [up_to_date(), up_to_date(), up_to_date(), behind(), group(&[1, 4], &[])]
            .into_iter()
            .zip(0..)
            .map(|(group, partition)| (PartitionId(partition), group))
            .collect();
        let chosen = |synced: &BTreeSet<NodeId>, preferred: u128| {
            let leaders =
                next_leaders(&led, &alive, synced, |node| usize::from(node.0 != preferred));
            leaders.iter().map(|(_, node)| node.0).collect::<Vec<_>>()
        };
        assert_eq!(chosen(&alive, 0), [2, 3, 2, 3]);
        assert_eq!(chosen(&[NodeId(2)].into(), 3), [2, 2, 2, 3], "node 3 is still compiling");
        assert_eq!(chosen(&alive, 3), [3, 3, 3, 3], "node 3 is in the preferred region");
    }
}
