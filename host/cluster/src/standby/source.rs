//! Serves a follower: as a node of the primary, or as the relay of a standby.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use stead_api::{BackupResponse, ReplicaRead};
use stead_backup::{CutNodes as _, READ_BYTES};
use stead_consensus::LogReader;
use stead_journal::encode_entry;
use stead_model::{ComponentHash, EntryId, LogIndex, NodeId, PartitionId};
use stead_node::run_blocking;
use tokio::time::{Instant, timeout};

use super::{
    meetings::Target,
    messages::{Cut, Failure, Follower, LogParts, Offer, Reply, Request, WantedLogs},
    role::{Positions, Stance},
    state::Standby,
    storage::Progress,
};
use crate::{
    cluster_cut::ClusterCut, planted_bug::PlantedBug, requests::read_replica::ReadReplica,
    rpc::request::to_usize, wire::Wire as _,
};

/// How long a node may take to read something.
const READ_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the relay holds a request until it has a newer cut.
const NEXT_CUT_TIMEOUT: Duration = Duration::from_secs(1);
/// The size of a reply to the other cluster, which is a long round trip away. Its last part may exceed this.
const PEER_REPLY_BYTES: usize = 8 << 20;
/// How long the log is retained for a node of the standby that doesn't follow.
const FOLLOWER_ABSENCE_MAX: Duration = Duration::from_secs(600);

impl Standby {
    /// Determines a cut of this primary.
    pub(super) async fn offer_new_cut(&self, follower: Follower) -> Result<Reply, Failure> {
        let (parts, role) = (&self.parts, self.role());
        if role.stance != Stance::Primary {
            return Err(Failure(format!("the other cluster is {}", role.stance.name())));
        }
        let committed = follower.committed();
        self.check_partitions(&committed)?;
        let nodes = ClusterCut { rpc: &parts.rpc, reader: LogReader::Standby };
        let time = parts.clock.now();
        let unchanged = match follower.is_idle {
            true => Some(nodes.commits(parts.liveness.alive()).await),
            false => None,
        };
        let cut = match unchanged.filter(|cut| entries_of(cut) == committed) {
            Some(cut) => cut,
            None if PlantedBug::StandbyIgnoresCuts.is_in(parts.planted_bug) => {
                self.commits_one_by_one(&nodes).await?
            }
            None => nodes
                .determine(&parts.consensus, parts.liveness.alive(), parts.count, follower.copied)
                .await
                .map_err(Failure::of)?,
        };
        let (is_lacking, logs) = tokio::try_join!(
            self.lacks_entries(&cut, &follower.last),
            self.read_logs(wanted(&cut, &committed))
        )?;
        if is_lacking {
            return Ok(Reply::Differs(true));
        }
        let level = parts.level.report().cluster;
        Ok(Reply::Offer(Offer { cut, fresh_after_us: Some(0), time, level, logs }))
    }

    /// Carries out [`PlantedBug::StandbyIgnoresCuts`]: each partition is as far as a plain learner might be.
    async fn commits_one_by_one(&self, nodes: &ClusterCut<'_>) -> Result<Cut, Failure> {
        let mut cut = Cut::new();
        for partition in self.parts.count.all_and_metadata() {
            let commit = nodes.commits(self.parts.liveness.alive()).await.remove(&partition);
            cut.insert(partition, commit.ok_or_else(|| Failure::of("a partition has no leader"))?);
            // Learners differ by more than the time that a message takes.
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(cut)
    }

    /// Passes this node's cut on to another node of the standby.
    pub(super) async fn offer_own_cut(
        &self,
        follower: Follower,
        from: NodeId,
    ) -> Result<Reply, Failure> {
        let committed = follower.committed();
        let (arrived, mut changes) = (Instant::now(), self.state.subscribe());
        self.state.send_modify(|state| {
            state.followers.retain(|_, (_, at)| at.elapsed() < FOLLOWER_ABSENCE_MAX);
            state.followers.insert(from, (follower.copied, arrived));
        });
        let (fresh_at, is_halted) =
            (changes.borrow().fresh_at, changes.borrow().promoter().is_some());
        let newer = changes.wait_for(|state| {
            is_halted
                || state.fresh_at != fresh_at
                || state.cut().is_some_and(|cut| *cut != committed && covers(cut, &committed))
        });
        let _ = timeout(NEXT_CUT_TIMEOUT, newer).await.is_ok();
        let state = self.state.borrow().clone();
        let Progress::Cut(entries, time) = state.progress else {
            return Err(Failure(format!("node {} has no cut yet", self.own_id().short())));
        };
        let cut = entries
            .into_iter()
            .map(|(partition, entry)| (partition, (self.own_id(), entry)))
            .collect();
        let logs = self.read_logs(wanted(&cut, &committed)).await?;
        let as_us = |time: Duration| i64::try_from(time.as_micros()).unwrap_or(i64::MAX);
        let fresh_after_us = state.fresh_at.map(|fresh_at| {
            as_us(fresh_at.saturating_duration_since(arrived))
                - as_us(arrived.saturating_duration_since(fresh_at))
        });
        let level = self.parts.level.report().cluster;
        Ok(Reply::Offer(Offer { cut, fresh_after_us, time, level, logs }))
    }

    /// What this node and all that follow it have copied.
    pub(super) fn copied_by_all(&self, own: &Positions) -> BTreeMap<PartitionId, LogIndex> {
        let state = self.state.borrow();
        let others = state.followers.values().filter(|(_, at)| at.elapsed() < FOLLOWER_ABSENCE_MAX);
        let others: Vec<_> = others.map(|(copied, _)| copied).collect();
        let least = |(partition, entry): (&PartitionId, &EntryId)| {
            let copied =
                others.iter().map(|copied| copied.get(partition).copied().unwrap_or_default());
            // The last copied entry stays, too, so that it can be compared.
            (*partition, copied.fold(LogIndex(entry.index.get().saturating_sub(1)), LogIndex::min))
        };
        own.iter().map(least).collect()
    }

    pub(super) fn check_partitions(&self, other: &Positions) -> Result<(), Failure> {
        if other.keys().copied().eq(self.parts.count.all_and_metadata()) {
            return Ok(());
        }
        Err(Failure(format!(
            "the primary has {} partitions; create the standby again with this node.partitions",
            self.parts.count.get()
        )))
    }

    /// Reads entries on the nodes that have them.
    pub(super) async fn read_logs(&self, wanted: WantedLogs) -> Result<LogParts, Failure> {
        let mut by_node: BTreeMap<NodeId, WantedLogs> = BTreeMap::new();
        for (partition, range) in wanted {
            by_node.entry(range.0).or_default().insert(partition, range);
        }
        let reads = by_node.into_iter().map(|(node, wanted)| async move {
            if node == self.own_id() {
                return self.read_own_logs(wanted).await;
            }
            match self.call(Target::Node(node), Request::Logs(wanted), READ_TIMEOUT).await? {
                Reply::Logs(logs) => Ok(logs),
                _ => Err(Failure::unexpected_reply()),
            }
        });
        let mut bytes = 0;
        let parts = futures::future::try_join_all(reads).await?.into_iter().flatten();
        let has_room = |(_, entries): &(PartitionId, Option<Vec<Bytes>>)| {
            let before = bytes;
            bytes += entries.iter().flatten().map(Bytes::len).sum::<usize>();
            before < PEER_REPLY_BYTES
        };
        Ok(parts.take_while(has_room).collect())
    }

    async fn read_own_logs(&self, wanted: WantedLogs) -> Result<LogParts, Failure> {
        let (journal, count) = (self.parts.consensus.journal().clone(), self.parts.count);
        // The end of a sealed log may not be committed yet. It becomes so with the promotion.
        let is_sealed = matches!(self.role().stance, Stance::Sealed(..));
        let read = run_blocking(move || {
            let (mut parts, mut left) = (LogParts::new(), READ_BYTES);
            for (partition, (_, mut after, through)) in wanted {
                if left == 0 || partition > count.metadata() {
                    break;
                }
                let (log, mut encoded) = (journal.log(partition), Vec::<Bytes>::new());
                // A read from disk returns the entries of one write only.
                while left > 0 {
                    let entries = match is_sealed {
                        true => log.entries_after(after, through, left)?,
                        false => log.committed_entries(after, through, left)?,
                    };
                    let Some(last) = entries.last() else { break };
                    after = last.id();
                    for bytes in entries.iter().map(|entry| encode_entry(entry)) {
                        left = left.saturating_sub(bytes.len());
                        encoded.push(bytes.into());
                    }
                }
                parts.insert(partition, (!encoded.is_empty()).then_some(encoded));
            }
            Ok(parts)
        });
        read.await.map_err(Failure::of)?
    }

    pub(super) async fn open_export(
        &self,
        node: NodeId,
        partition: PartitionId,
    ) -> Result<Reply, Failure> {
        match self.read_replica(node, partition, ReplicaRead::OpenExport).await? {
            BackupResponse::Export(id, _) => Ok(Reply::Export(id)),
            _ => Err(Failure::unexpected_reply()),
        }
    }

    pub(super) async fn read_chunks(
        &self,
        node: NodeId,
        export: u64,
        first: u64,
        is_for_peer: bool,
    ) -> Result<Reply, Failure> {
        let (mut chunks, mut bytes, started) = (Vec::new(), 0, Instant::now());
        loop {
            let read =
                ReplicaRead::Chunk { export, index: first.saturating_add(chunks.len() as u64) };
            // The export knows its partition.
            let BackupResponse::Bytes(chunk) =
                self.read_replica(node, PartitionId(0), read).await?
            else {
                return Ok(Reply::Chunks(chunks, true));
            };
            bytes += chunk.len();
            chunks.push(chunk);
            if !is_for_peer || bytes >= PEER_REPLY_BYTES || started.elapsed() >= READ_TIMEOUT {
                return Ok(Reply::Chunks(chunks, false));
            }
        }
    }

    async fn read_replica(
        &self,
        node: NodeId,
        partition: PartitionId,
        read: ReplicaRead,
    ) -> Result<BackupResponse, Failure> {
        let rpc = &self.parts.rpc;
        let deadline = Instant::now() + rpc.round_trip().extend(READ_TIMEOUT, 2);
        let reply = rpc.call(node, ReadReplica(partition, read.into_wire()), deadline).await;
        reply.map_err(Failure::of)?.map_err(Failure::of)
    }

    pub(super) async fn list_components(
        &self,
        node: NodeId,
        through: LogIndex,
    ) -> Result<Reply, Failure> {
        if node != self.own_id() {
            let request = Request::Components(node, through);
            return self.call(Target::Node(node), request, READ_TIMEOUT).await;
        }
        self.parts.consensus.journal().log(self.parts.count.metadata()).apply_committed();
        let components = timeout(READ_TIMEOUT, self.parts.type_sync.components(through)).await;
        let components = components.map_err(|_| Failure::of("a node lacks the latest metadata"))?;
        components.map(Reply::Components).map_err(Failure::of)
    }

    pub(super) async fn read_component(
        &self,
        hash: ComponentHash,
        offset: u64,
        is_for_peer: bool,
    ) -> Result<Reply, Failure> {
        let component = self.parts.type_sync.read_component(hash).await.map_err(Failure::of)?;
        let bytes_max = if is_for_peer { PEER_REPLY_BYTES } else { READ_BYTES };
        Ok(Reply::Component(component.map(|bytes| {
            let part = bytes.get(to_usize(offset)..).unwrap_or_default();
            let part = part.get(..bytes_max).unwrap_or(part);
            (bytes.len() as u64, Bytes::copy_from_slice(part))
        })))
    }

    pub(super) async fn read_collections(
        &self,
        request: Bytes,
        is_for_peer: bool,
    ) -> Result<Reply, Failure> {
        let collections = self.parts.collections.get().map(Arc::clone);
        let collections = collections.ok_or_else(|| Failure::of("the node has no collections"))?;
        let reply = match is_for_peer {
            true => collections.serve_standby(&request).await,
            false => collections.serve_follower(&request).await,
        };
        reply.map(Reply::Collections).map_err(Failure::of)
    }
}

/// The entries of a cut, without their nodes.
pub(super) fn entries_of(cut: &Cut) -> Positions {
    cut.iter().map(|(partition, (_, entry))| (*partition, *entry)).collect()
}

/// Whether no entry of `other` is behind the entry of its partition in `entries`.
pub(super) fn covers(entries: &Positions, other: &Positions) -> bool {
    other.iter().all(|(partition, other)| {
        entries.get(partition).is_some_and(|entry| entry == other || entry.index > other.index)
    })
}

/// The entries that logs with these last entries lack of a cut.
pub(super) fn wanted(cut: &Cut, last: &Positions) -> WantedLogs {
    let lacking = cut.iter().filter_map(|(partition, (node, end))| {
        let after = last.get(partition).copied().unwrap_or_default();
        (after.index < end.index).then_some((*partition, (*node, after, end.index)))
    });
    lacking.collect()
}
