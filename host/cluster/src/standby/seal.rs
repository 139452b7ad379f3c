//! The primary's part of a switchover: it finishes its requests, and ends its logs.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use stead_consensus::GroupStatus;
use stead_model::{NodeId, PartitionId};
use tokio::time::{Instant, timeout};

use super::{
    messages::{Cut, Failure, Offer, Reply, Request},
    role::{Positions, Role, Stance},
    source::wanted,
    state::Standby,
};

/// How long a node waits for its requests and effects. Those that take longer are repeated on the new primary.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a node may take for a step.
const STEP_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a drained node holds requests if it hears no more of the switchover.
const DRAIN_LEASE: Duration = Duration::from_secs(15);
/// How recently a node must have reached the standby, which it is going to follow.
const CONTACT_AGE_MAX: Duration = Duration::from_secs(10);

type Groups = BTreeMap<PartitionId, GroupStatus>;

impl Standby {
    /// Seals all nodes, and offers the ends of the logs. Only the promoter's next generation ends the seal.
    pub(super) async fn seal(
        self: &Arc<Self>,
        promoter: NodeId,
        committed: Positions,
    ) -> Result<Reply, Failure> {
        self.check_partitions(&committed)?;
        if self.parts.consensus.is_single_node() {
            return Err(Failure::of("a switchover needs a primary with cluster.enabled=true"));
        }
        let (role, sealed) = (self.role(), Stance::Sealed(promoter, self.parts.clock.now()));
        if role.stance == Stance::Primary {
            for (node, drained) in self.call_all(&Request::Drain, STEP_TIMEOUT).await {
                drained.map_err(|error| {
                    Failure(format!("node {} of the primary: {error}", node.short()))
                })?;
            }
            self.hear(self.cluster()?, &Role { stance: sealed, ..role }).await?;
        }
        let stance = self.role().stance;
        if !matches!(stance, Stance::Sealed(by, _) if by == promoter) {
            return Err(Failure(format!("the other cluster is {}", stance.name())));
        }
        // The request has this node's role, so its receivers are sealed before they reply.
        let replies = self.call_all(&Request::Groups, STEP_TIMEOUT).await.into_iter();
        let groups = replies.filter_map(|(node, reply)| match reply {
            Ok(Reply::Groups(by, groups)) if by == promoter => Some((node, groups)),
            _ => None,
        });
        let cut = last_cut(&groups.collect(), self.parts.count.metadata())?;
        let logs = self.read_logs(wanted(&cut, &committed)).await?;
        let (time, level) = (self.parts.clock.now(), self.parts.level.report().cluster);
        Ok(Reply::Offer(Offer { cut, fresh_after_us: Some(0), time, level, logs }))
    }

    /// Holds new requests, and waits for the earlier ones.
    pub(super) async fn drain(&self) -> Result<Reply, Failure> {
        let state = self.state.borrow().clone();
        if self.parts.options.link.is_none() {
            return Err(Failure::of(
                "it can't follow afterwards; set standby.peer and standby.token",
            ));
        }
        if state.peer.is_none_or(|(at, _)| at.elapsed() > CONTACT_AGE_MAX) {
            let reason =
                state.peer_problem.map_or_else(|| "it is starting".into(), |error| error.0);
            return Err(Failure(format!("it can't reach the standby: {reason}")));
        }
        self.state.send_modify(|state| {
            (state.draining_until, state.is_drained) = (Some(Instant::now() + DRAIN_LEASE), false);
        });
        self.update_gates();
        let finished = async {
            tokio::join!(
                self.parts.gate.wait_until_idle(),
                self.parts.deliveries.wait_until_quiet()
            )
        };
        if timeout(DRAIN_TIMEOUT, finished).await.is_err() {
            tracing::warn!("some requests or effects were still in progress at the switchover");
        }
        self.state.send_modify(|state| state.is_drained = true);
        self.update_gates();
        if let Some(collections) = self.parts.collections.get() {
            let drained = collections.drain(DRAIN_TIMEOUT).await;
            drained
                .map_err(|error| Failure(format!("its collections can't be drained: {error}")))?;
        }
        Ok(Reply::Done)
    }

    /// The logs of this sealed node.
    pub(super) async fn sealed_groups(&self) -> Result<Reply, Failure> {
        // Waits for a change of the role that another request has begun.
        let _writer = self.writer().await;
        let Stance::Sealed(promoter, _) = self.role().stance else {
            return Err(Failure::of("the node is not sealed"));
        };
        let (consensus, mut groups) = (&self.parts.consensus, Groups::new());
        let failed = consensus.unavailable_replicas();
        for partition in self.parts.count.all_and_metadata().filter(|p| !failed.contains(p)) {
            groups.insert(partition, consensus.suspended_log(partition).status().await);
        }
        Ok(Reply::Groups(promoter, groups))
    }
}

/// Chooses each partition's last log as an election would: the most up-to-date log of a quorum has all entries that
/// are committed. The sealed nodes accept no further ones.
fn last_cut(nodes: &BTreeMap<NodeId, Groups>, metadata: PartitionId) -> Result<Cut, Failure> {
    let last_log = |partition: PartitionId| {
        let replicas =
            nodes.iter().filter_map(|(node, groups)| Some((*node, groups.get(&partition)?)));
        let replicas: BTreeMap<_, _> = replicas.collect();
        let best = replicas.iter().max_by_key(|(_, group)| (group.last_entry, group.committed));
        let has_quorum = |group: &GroupStatus| {
            !group.joint_config.is_empty()
                && group.joint_config.iter().all(|voters| {
                    voters.iter().filter(|voter| replicas.contains_key(voter)).count() * 2
                        > voters.len()
                })
        };
        match best {
            // The standby could not learn which components the entry needs.
            Some((_, group))
                if partition == metadata && group.committed < group.last_entry.index =>
            {
                Err(Failure::of("the primary's metadata was being changed"))
            }
            Some((node, group)) if has_quorum(group) => Ok((partition, (*node, group.last_entry))),
            _ => Err(Failure(format!("partition {partition} of the primary has no quorum"))),
        }
    };
    (0..=metadata.get()).map(PartitionId).map(last_log).collect()
}

#[cfg(test)]
mod tests {
    use stead_model::{EntryId, LogIndex, Term};

    use super::*;

    /// The chosen node and index for nodes with these last terms and indexes, in a group of these voters.
    fn choose(logs: &[(u128, u64, u64)], voters: &[&[u128]]) -> Option<(u128, u64)> {
        let nodes = logs.iter().map(|(node, term, index)| {
            let group = GroupStatus {
                last_entry: EntryId { term: Term(*term), index: LogIndex(*index) },
                committed: LogIndex(*index),
                joint_config: voters
                    .iter()
                    .map(|set| set.iter().copied().map(NodeId).collect())
                    .collect(),
                ..GroupStatus::default()
            };
            (NodeId(*node), [(PartitionId(0), group)].into())
        });
        let (node, entry) = last_cut(&nodes.collect(), PartitionId(0)).ok()?[&PartitionId(0)];
        Some((node.get(), entry.index.get()))
    }

    #[test]
    fn last_log_is_the_best_one_of_a_quorum() {
        assert_eq!(choose(&[(1, 2, 9), (2, 3, 7)], &[&[1, 2, 3]]), Some((2, 7)));
        assert_eq!(choose(&[(1, 3, 9), (4, 3, 9)], &[&[1, 2, 3]]), None);
        assert_eq!(choose(&[(1, 3, 9), (2, 3, 9)], &[&[1, 2, 3], &[2, 4, 5]]), None);
        assert_eq!(choose(&[(1, 0, 0)], &[]), None);
    }
}
