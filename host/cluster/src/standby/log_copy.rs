//! Copies everything that a cut has: entries, and the components and collections that go with them.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use stead_journal::decode_entry;
use stead_model::{ComponentHash, EntryId, NodeId, PartitionId};
use stead_node::run_blocking;

use super::{
    meetings::Target,
    messages::{Cut, Failure, Offer, Reply, Request},
    role::Positions,
    source::{entries_of, wanted},
    state::{Standby, Writer},
    storage::Progress,
};

/// How long a source may take for a reply.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the stores may take to apply what is committed.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// How many bytes of entries may wait for the end of their cut. They are in memory until they are applied.
const UNCOMMITTED_BYTES_MAX: usize = 32 << 20;

/// Whether a node may give its cut up, to catch up from far behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CutLoss {
    Allowed,
    Forbidden,
}

impl Standby {
    /// Removes the entries of an incomplete cut, and waits for the stores. Returns where the logs end.
    pub(super) async fn prepare_logs(&self, _: &Writer<'_>) -> Result<Positions, Failure> {
        for partition in self.parts.count.all_and_metadata() {
            self.parts.consensus.suspended_log(partition).discard_uncommitted().await?;
        }
        let committed = self.committed()?;
        self.wait_until_applied(&committed).await?;
        Ok(committed)
    }

    async fn wait_until_applied(&self, entries: &Positions) -> Result<(), Failure> {
        for (partition, entry) in entries {
            let log = self.parts.consensus.journal().log(*partition);
            log.failure().map_or(Ok(()), Err)?;
            if log.applied().index >= entry.index {
                continue;
            }
            log.apply_committed();
            let mut applied = self.parts.consensus.applied(*partition);
            let is_applied = applied.wait_for(|applied| *applied >= entry.index);
            if tokio::time::timeout(APPLY_TIMEOUT, is_applied).await.is_err() {
                return Err(Failure(format!("the store of partition {partition} is too slow")));
            }
        }
        Ok(())
    }

    /// Appends the entries up to a cut, to logs that end at `last`. They are durable, and not committed. Returns false
    /// if stores were copied instead, which may be ahead of the cut.
    pub(super) async fn copy_logs(
        &self,
        writer: &Writer<'_>,
        source: Target,
        Offer { cut, level, mut logs, .. }: Offer,
        mut last: Positions,
        loss: CutLoss,
    ) -> Result<bool, Failure> {
        let (parts, end) = (&self.parts, entries_of(&cut));
        parts
            .level
            .check(level)
            .map_err(|error| Failure(format!("the primary is newer: {error}")))?;
        self.check_partitions(&end)?;
        let metadata = parts.count.metadata();
        if self.state.borrow().cut().is_none() || last.get(&metadata) != end.get(&metadata) {
            self.copy_components(source, &cut).await?;
        }
        let mut uncommitted_bytes = 0;
        loop {
            let missing: BTreeSet<_> =
                logs.iter().filter(|(_, entries)| entries.is_none()).map(|(p, _)| *p).collect();
            if !missing.is_empty() {
                self.give_up_cut(writer, source, loss).await?;
                return self.copy_stores(writer, source, &cut, missing).await.map(|()| false);
            }
            uncommitted_bytes += logs.values().flatten().flatten().map(Bytes::len).sum::<usize>();
            let appends = logs.iter().map(|(partition, entries)| {
                self.append(*partition, entries.as_deref().unwrap_or_default(), &end)
            });
            last.extend(futures::future::try_join_all(appends).await?);
            if uncommitted_bytes > UNCOMMITTED_BYTES_MAX {
                self.give_up_cut(writer, source, loss).await?;
                self.commit(&last);
                self.wait_until_applied(&last).await?;
                uncommitted_bytes = 0;
            }
            let wanted = wanted(&cut, &last);
            if wanted.is_empty() {
                break;
            }
            logs = match self.call_as_writer(source, Request::Logs(wanted), CALL_TIMEOUT).await? {
                Reply::Logs(logs) if !logs.is_empty() => logs,
                _ => return Err(Failure::unexpected_reply()),
            };
        }
        if last != end {
            return Err(Failure::of("the entries don't end at their cut"));
        }
        // After the cut, so that they have the update of each effect that the cut has completed.
        self.copy_collections(source).await.map(|()| true)
    }

    async fn append(
        &self,
        partition: PartitionId,
        encoded: &[Bytes],
        end: &Positions,
    ) -> Result<(PartitionId, EntryId), Failure> {
        let entries = encoded.iter().map(|entry| decode_entry(entry).map(Arc::new));
        let entries: Vec<_> = entries.collect::<Result<_, _>>().map_err(Failure::of)?;
        let last = entries.last().map(|entry| entry.id()).filter(|last| {
            end.get(&partition).is_some_and(|end| last.index <= end.index)
                && entries.iter().all(|entry| entry.partition == partition)
        });
        let last = last.ok_or_else(Failure::unexpected_reply)?;
        self.parts.consensus.suspended_log(partition).append(&entries).await?;
        Ok((partition, last))
    }

    async fn give_up_cut(
        &self,
        writer: &Writer<'_>,
        source: Target,
        loss: CutLoss,
    ) -> Result<(), Failure> {
        let progress = match (loss, source) {
            (CutLoss::Forbidden, _) => return Err(Failure::of("the node is too far behind")),
            (CutLoss::Allowed, Target::Peer) => Progress::Relaying,
            (CutLoss::Allowed, Target::Node(_)) => Progress::NoCut,
        };
        self.set_progress(writer, progress, None).await
    }

    async fn copy_components(&self, source: Target, cut: &Cut) -> Result<(), Failure> {
        let metadata = cut.get(&self.parts.count.metadata());
        let (node, entry) = metadata.ok_or_else(Failure::unexpected_reply)?;
        let request = Request::Components(*node, entry.index);
        let Reply::Components(components) =
            self.call_as_writer(source, request, CALL_TIMEOUT).await?
        else {
            return Err(Failure::unexpected_reply());
        };
        for (hash, is_deployed) in components {
            let catalog = Arc::clone(&self.parts.catalog);
            if let Ok(Ok(Some(_))) = run_blocking(move || catalog.component(hash)).await {
                continue;
            }
            match self.fetch_component(source, hash).await? {
                Some(bytes) => {
                    let catalog = Arc::clone(&self.parts.catalog);
                    let stored = run_blocking(move || catalog.store_component(hash, &bytes)).await;
                    stored.map_err(Failure::of)?.map_err(Failure::of)?;
                }
                None if is_deployed => {
                    return Err(Failure(format!("no node has the component {}", hash.short())));
                }
                None => tracing::warn!(%hash, "the component of an earlier version is missing"),
            }
        }
        Ok(())
    }

    async fn fetch_component(
        &self,
        source: Target,
        hash: ComponentHash,
    ) -> Result<Option<Vec<u8>>, Failure> {
        let mut bytes = Vec::new();
        loop {
            let request = Request::Component(hash, bytes.len() as u64);
            let (size, part) = match self.call_as_writer(source, request, CALL_TIMEOUT).await? {
                Reply::Component(None) => return Ok(None),
                Reply::Component(Some((size, part))) if !part.is_empty() => (size, part),
                _ => return Err(Failure::unexpected_reply()),
            };
            if size > self.parts.catalog.component_bytes_max() {
                return Err(Failure(format!(
                    "a component of the primary has {size} bytes; raise admin.component-size-max"
                )));
            }
            bytes.extend_from_slice(&part);
            if bytes.len() as u64 >= size {
                return Ok(Some(bytes));
            }
        }
    }

    async fn copy_collections(&self, source: Target) -> Result<(), Failure> {
        let Some(collections) = self.parts.collections.get() else { return Ok(()) };
        let call = |request| async move {
            match self.call_as_writer(source, Request::Collections(request), CALL_TIMEOUT).await? {
                Reply::Collections(reply) => Ok(reply),
                _ => Err(Failure::unexpected_reply()),
            }
        };
        let copied = collections.follow_source(call).await;
        copied.map_err(|error| Failure(format!("the collections can't be copied: {error}")))
    }

    /// Gets the collections that a promoter has, so that they outlive its loss.
    pub(super) async fn copy_collections_of(&self, promoter: NodeId) -> Result<Reply, Failure> {
        let _writer = self.writer().await;
        self.copy_collections(Target::Node(promoter)).await.map(|()| Reply::Done)
    }
}
