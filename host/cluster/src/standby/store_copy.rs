//! Copies whole stores, where the source's logs don't reach back far enough.

use std::{collections::BTreeSet, time::Duration};

use futures::{StreamExt as _, stream};
use stead_journal::JournalError;
use stead_model::{NodeId, PartitionId};
use stead_node::run_blocking;

use super::{
    log_copy::CALL_TIMEOUT,
    meetings::Target,
    messages::{Cut, Failure, Reply, Request},
    state::{Standby, Writer},
};

/// How many stores are copied at the same time.
const COPIES_MAX: usize = 4;
/// How long a source may take for some chunks.
const CHUNKS_TIMEOUT: Duration = Duration::from_secs(60);

impl Standby {
    pub(super) async fn copy_stores(
        &self,
        _: &Writer<'_>,
        source: Target,
        cut: &Cut,
        partitions: BTreeSet<PartitionId>,
    ) -> Result<(), Failure> {
        let wanted = cut.iter().filter(|(partition, _)| partitions.contains(partition));
        let copies: Vec<_> = wanted
            .map(|(partition, (node, _))| self.copy_store(source, *node, *partition))
            .collect();
        // Each copy runs to its end, so that none installs a store after the right to write has passed on.
        let results: Vec<_> = stream::iter(copies).buffer_unordered(COPIES_MAX).collect().await;
        results.into_iter().collect()
    }

    async fn copy_store(
        &self,
        source: Target,
        node: NodeId,
        partition: PartitionId,
    ) -> Result<(), Failure> {
        let request = Request::OpenExport(node, partition);
        let Reply::Export(export) = self.call_as_writer(source, request, CALL_TIMEOUT).await?
        else {
            return Err(Failure::unexpected_reply());
        };
        tracing::info!(%partition, ?source, "copying a store");
        let log = self.parts.consensus.journal().log(partition);
        let importing = log.clone();
        let mut import = on_disk(move || importing.import_store()).await?;
        loop {
            let request = Request::Chunks { node, export, first: import.chunk_count() };
            let (chunks, are_last) =
                match self.call_as_writer(source, request, CHUNKS_TIMEOUT).await? {
                    Reply::Chunks(chunks, are_last) if are_last || !chunks.is_empty() => {
                        (chunks, are_last)
                    }
                    _ => return Err(Failure::unexpected_reply()),
                };
            let push = move || {
                chunks.iter().try_for_each(|chunk| import.push_chunk(chunk)).map(|()| import)
            };
            import = on_disk(push).await?;
            if are_last {
                return on_disk(move || log.install_store(&import.finish()?)).await;
            }
        }
    }
}

async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, JournalError> + Send + 'static,
) -> Result<T, Failure> {
    Ok(run_blocking(work).await.map_err(Failure::of)??)
}
