//! Serves the pulls of a standby's nodes.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, stream::FuturesUnordered};
use stead_api::CollectionError;
use stead_crdt::{Chunk, ChunkCursor, VersionVector};
use stead_model::{Consistency, NodeId};
use tokio::time::{Instant, timeout_at};

use super::messages::{CopyPart, CopyPosition, PullReply, PullRequest, Source};
use crate::{
    Collections, Message, PlantedBug, Reply, Requirements, Role, blocking::run_blocking,
    calls::too_few_nodes, delta_log::DeltaLog, messages::encode, replica::Published,
    role::not_primary,
};

/// How long a node of the primary waits for the updates of a majority.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(2);
/// The size of a reply, in chunks. The last chunk or delta may exceed it.
const REPLY_CHUNKS: usize = 12;

impl Collections {
    /// Answers a request of [`Self::follow_source`] from the other cluster. A reply has less than 4 MiB.
    ///
    /// # Errors
    /// As [`Self::serve_follower`], or if this node follows. Its copy may then lack what its cluster has completed.
    pub async fn serve_standby(&self, request: &[u8]) -> Result<Bytes, CollectionError> {
        if self.role() == Role::Following {
            return Err(not_primary());
        }
        self.serve_follower(request).await
    }

    /// Answers a request of [`Self::follow_source`] from another node of this cluster.
    ///
    /// # Errors
    /// If this node has no copy, or belongs to the primary and reaches no majority.
    pub async fn serve_follower(&self, request: &[u8]) -> Result<Bytes, CollectionError> {
        let unknown = |_| {
            CollectionError::Invalid("the standby's request for collections is unknown; run the same version in both clusters".into())
        };
        let reply = match postcard::from_bytes(request).map_err(unknown)? {
            PullRequest::Part(position) => self.further_part(position).await,
            PullRequest::Copy => match self.source_copy().await? {
                Some(published) => self.first_part(&published).await?,
                None => PullReply::Unused,
            },
            PullRequest::Deltas(version) => match self.source_copy().await? {
                Some(published) => self.deltas_for(&version, &published)?,
                None => PullReply::Unused,
            },
        };
        Ok(encode(&reply).into())
    }

    /// The copy, once it has all that a follower is promised. `None` if there are no collections.
    async fn source_copy(&self) -> Result<Option<Arc<Published>>, CollectionError> {
        let deadline = Instant::now() + self.cluster.round_trip().extend(MAJORITY_TIMEOUT, 4);
        let is_follower = self.role() == Role::Following;
        if !self.is_in_use() && !is_follower {
            timeout_at(deadline, self.ask_for_roster())
                .await
                .ok()
                .flatten()
                .ok_or_else(no_majority)?;
        }
        if !self.is_in_use() {
            return Ok(None);
        }
        let needs = if is_follower || self.options.has_bug(PlantedBug::SourceSkipsMajority) {
            Requirements {
                context: None,
                consistency: Consistency::Local,
                deadline: Instant::now(),
            }
        } else {
            Requirements { context: None, consistency: Consistency::Majority, deadline }
        };
        let readable = self.readable(&needs).await.map(Some);
        readable.map_err(|error| if error == too_few_nodes() { no_majority() } else { error })
    }

    /// This node may have missed the first collection. A majority knows it before any of its effects is completed.
    async fn ask_for_roster(&self) -> Option<()> {
        let nodes = self.cluster.nodes().await;
        let question = || Message::Push { roster_version: 0, roster: None, deltas: Vec::new() };
        let others = &self.cluster.alive_peers() & &nodes;
        let mut replies: FuturesUnordered<_> =
            others.into_iter().map(|node| self.cluster.call(node, question())).collect();
        let mut count = usize::from(nodes.contains(&self.own_id));
        while count <= nodes.len() / 2 {
            let Some(Reply::Report { roster, .. }) = replies.next().await? else { continue };
            count += 1;
            if let Some(roster) = roster {
                self.adopt(roster).await;
                return self.is_in_use().then_some(());
            }
        }
        Some(())
    }

    fn deltas_for(
        &self,
        follower: &VersionVector,
        published: &Published,
    ) -> Result<PullReply, CollectionError> {
        let (source, log) = (self.source(published), self.log.lock());
        // The log changes before a state is published.
        if log.unlogged().epoch() != source.version.epoch() {
            return Err(CollectionError::Unavailable("this node is entering an epoch".into()));
        }
        let has_all = log.unlogged().dots().all(|dot| follower.contains(dot));
        let missing = log.missing_in(follower, if has_all { 0 } else { log.end() });
        let missing = missing.filter(|(_, delta)| source.version.contains(delta.last_dot));
        let selection = DeltaLog::select(missing, self.reply_bytes());
        Ok(PullReply::Deltas { source, deltas: selection.deltas, is_cut: selection.is_cut })
    }

    async fn first_part(&self, published: &Published) -> Result<PullReply, CollectionError> {
        let busy =
            || CollectionError::Unavailable("other nodes are copying the collections".into());
        let export = self.begin_export(published.state().clone()).ok_or_else(busy)?;
        let part = self.copy_part(self.own_id, export, ChunkCursor::default()).await;
        Ok(PullReply::Copy { source: self.source(published), part: part.ok_or_else(busy)? })
    }

    async fn further_part(&self, CopyPosition { node, export, cursor }: CopyPosition) -> PullReply {
        // After a change of its role, a follower may continue with a source in the other cluster.
        if node != self.own_id && !self.cluster.alive_peers().contains(&node) {
            return PullReply::CopyExpired;
        }
        self.copy_part(node, export, cursor).await.map_or(PullReply::CopyExpired, PullReply::Part)
    }

    async fn copy_part(
        &self,
        node: NodeId,
        export: u64,
        mut cursor: ChunkCursor,
    ) -> Option<CopyPart> {
        let (mut chunks, mut bytes) = (Vec::new(), 0);
        while bytes + self.sent_chunk_bytes() <= self.reply_bytes() {
            let (_, chunk) = self.fetch_chunk(node, Some(export), cursor).await?;
            bytes += chunk.len();
            chunks.push(chunk.clone());
            let decode = move || postcard::from_bytes::<Chunk>(&chunk).map(|c| c.next().cloned());
            match run_blocking(decode).await.ok()? {
                Some(next) => cursor = next,
                None => return Some(CopyPart { chunks, next: None }),
            }
        }
        Some(CopyPart { chunks, next: Some(CopyPosition { node, export, cursor }) })
    }

    fn source(&self, published: &Published) -> Source {
        Source {
            roster: published.roster().clone(),
            version: published.state().version().clone(),
            is_follower: self.role() == Role::Following,
        }
    }

    fn reply_bytes(&self) -> usize {
        REPLY_CHUNKS * self.options.chunk_bytes
    }
}

fn no_majority() -> CollectionError {
    let reason =
        "the collections can't be copied: a node of the primary reaches no majority of its cluster";
    CollectionError::Unavailable(reason.into())
}
