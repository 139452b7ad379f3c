//! Sends a whole state to a node that has no copy, or that is too far behind for deltas.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use stead_crdt::{Chunk, ChunkCursor, Report, State, StateLoader};
use stead_model::NodeId;
use tokio::time::Instant;

use crate::{
    Collections, Message, Reply,
    blocking::run_blocking,
    messages::encode,
    replica::{Published, Work},
};

/// How often a node checks whether it needs a state.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a node waits for deltas that one member no longer has. Another member may have them.
const DELTA_TIMEOUT: Duration = Duration::from_secs(1);
/// The most states that a node keeps for readers. Each holds on to the memory of what has changed since.
const EXPORTS_MAX: usize = 4;
/// How often a chunk is requested before the load begins again.
const CHUNK_ATTEMPTS_MAX: usize = 3;
const EXPORT_IDLE_TIME_MAX: Duration = Duration::from_secs(20);

impl Collections {
    /// Serves [`Message::Chunk`].
    pub(crate) async fn export_chunk(&self, export: Option<u64>, cursor: ChunkCursor) -> Reply {
        let Some((export, state)) = self.exported(export) else { return Reply::Refused };
        let bytes_max = self.sent_chunk_bytes();
        let (chunk, is_last) = run_blocking(move || {
            let chunk = state.chunk(&cursor, bytes_max);
            (encode(&chunk).into(), chunk.next().is_none())
        })
        .await;
        if is_last {
            let state = self.exports.lock().remove(&export);
            run_blocking(move || drop(state)).await;
        }
        Reply::Chunk { export, chunk }
    }

    pub(crate) fn sent_chunk_bytes(&self) -> usize {
        self.options.chunk_bytes * self.window_factor()
    }

    /// Keeps a state for a reader. Returns its id, unless there are too many readers.
    pub(crate) fn begin_export(&self, state: State) -> Option<u64> {
        let (id, mut exports) = (self.cluster.random(), self.exports.lock());
        (exports.len() < EXPORTS_MAX).then(|| exports.insert(id, (state, Instant::now())))?;
        Some(id)
    }

    fn exported(&self, export: Option<u64>) -> Option<(u64, State)> {
        let id = export.or_else(|| self.begin_export(self.state()?))?;
        let mut exports = self.exports.lock();
        let (state, used_at) = exports.get_mut(&id)?;
        *used_at = Instant::now();
        Some((id, state.clone()))
    }

    /// Reads an encoded chunk of any node's state. Returns the id for the next chunks, too.
    pub(crate) async fn fetch_chunk(
        &self,
        node: NodeId,
        export: Option<u64>,
        cursor: ChunkCursor,
    ) -> Option<(u64, Bytes)> {
        let reply = match node == self.own_id {
            true => self.export_chunk(export, cursor).await,
            false => self.request_chunk(node, export, cursor).await?,
        };
        if let Reply::Chunk { export, chunk } = reply { Some((export, chunk)) } else { None }
    }

    async fn request_chunk(
        &self,
        node: NodeId,
        export: Option<u64>,
        cursor: ChunkCursor,
    ) -> Option<Reply> {
        // Each request for a first chunk may begin an export.
        for _ in 0..export.map_or(1, |_| CHUNK_ATTEMPTS_MAX) {
            let message = Message::Chunk { export, cursor: cursor.clone() };
            if let Some(reply) = self.cluster.call(node, message).await {
                return Some(reply);
            }
        }
        None
    }

    /// Loads the state of a member whenever deltas can't bring this node up to date.
    pub(crate) async fn load_states(&self) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let round_trip = self.cluster.round_trip();
            let idle_time_max = round_trip.extend(EXPORT_IDLE_TIME_MAX, 16);
            self.exports.lock().retain(|_, (_, used_at)| used_at.elapsed() < idle_time_max);
            let Some((node, report)) = self.choose_source() else { continue };
            let timeout = if self.published().has_copy() {
                round_trip.extend(DELTA_TIMEOUT, 4)
            } else {
                Duration::ZERO
            };
            let has_caught_up = self.wait_until(Instant::now() + timeout, |published, _| {
                (!needs_state(published, &report)).then_some(())
            });
            if has_caught_up.await.is_some() {
                continue;
            }
            let started = Instant::now();
            if let Some(state) = self.load_state(node).await
                && self.submit(Work::Join { from: node, state: state.into() }).await
            {
                let ms = started.elapsed().as_millis();
                tracing::info!(from = %node.short(), ms, "loaded the collections of another node");
                self.ask_all();
            }
        }
    }

    fn choose_source(&self) -> Option<(NodeId, Arc<Report>)> {
        let (published, peers) = (self.published(), self.peers.lock());
        let sources = peers.members(published.roster()).filter(|(_, peer)| {
            peer.responds()
                && peer.report.version.epoch() == published.roster().epoch
                && needs_state(&published, &peer.report)
        });
        let sources: Vec<_> = sources.collect();
        let count = Some(sources.len() as u64).filter(|count| *count > 0)?;
        let (node, peer) = sources.get((self.cluster.random() % count) as usize)?;
        Some((*node, Arc::clone(&peer.report)))
    }

    async fn load_state(&self, node: NodeId) -> Option<State> {
        let mut loader = StateLoader::default();
        let (mut export, mut bytes) = self.fetch_chunk(node, None, ChunkCursor::default()).await?;
        loop {
            let chunk = run_blocking(move || postcard::from_bytes::<Chunk>(&bytes)).await.ok()?;
            let Some(cursor) = chunk.next().cloned() else {
                return run_blocking(move || loader.push(chunk)).await;
            };
            let load = run_blocking(move || {
                loader.push(chunk);
                loader
            });
            let fetched;
            (fetched, loader) = tokio::join!(self.fetch_chunk(node, Some(export), cursor), load);
            (export, bytes) = fetched?;
        }
    }
}

fn needs_state(own: &Published, source: &Report) -> bool {
    let lacks_unlogged = source.unlogged.iter().any(|dot| !own.state().version().contains(*dot));
    own.failure.is_none() && (!own.has_copy() || lacks_unlogged)
}
