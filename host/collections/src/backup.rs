//! The collections in a backup: the chunks of a state, and then the deltas of the same epoch.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_api::{CollectionError, CollectionsPart};
use stead_crdt::{Chunk, ChunkCursor, Delta, Roster, State, StateLoader, VersionVector};
use stead_model::{Consistency, NodeId};
use tokio::time::{Duration, Instant};

use crate::{
    CollectionOptions, Collections, Requirements, Storage, StorageError,
    delta_log::{DeltaLog, MESSAGE_BYTES_MAX},
    messages::encode,
    store::{Durable, Store},
};

/// How long a backup waits for the nodes beyond a majority.
const ALL_NODES_TIMEOUT: Duration = Duration::from_secs(1);

/// The content of a [`CollectionsPart`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Part {
    Chunk(Bytes),
    Deltas(Vec<Bytes>),
}

/// The position of a [`CollectionsPart`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Position {
    /// The requests of one backup may reach different nodes, so this names the node that has the state.
    Export {
        node: NodeId,
        export: u64,
        cursor: ChunkCursor,
    },
    Log {
        version: VersionVector,
        history: u128,
    },
}

/// Builds a copy from the parts of a backup.
#[derive(Default)]
pub struct BackupLoader {
    loader: StateLoader,
    state: State,
    lacks_chunks: bool,
}

impl Collections {
    /// The part after a position. `None` if the backup has to begin again, with an empty position.
    pub async fn read_backup(
        &self,
        position: &[u8],
        deadline: Instant,
    ) -> Result<Option<CollectionsPart>, CollectionError> {
        if !self.is_in_use() {
            return Ok(Some(CollectionsPart { is_last: true, ..CollectionsPart::default() }));
        }
        Ok(match postcard::from_bytes(position) {
            Ok(Position::Export { node, export, cursor }) => {
                self.backup_chunk(node, Some(export), cursor).await
            }
            Ok(Position::Log { version, history }) => {
                self.catch_up(deadline).await?;
                self.backup_deltas(version, history)
            }
            Err(_) if position.is_empty() => {
                self.catch_up(deadline).await?;
                let part = self.backup_chunk(self.own_id, None, ChunkCursor::default()).await;
                let busy = || {
                    CollectionError::Unavailable("other nodes are copying the collections".into())
                };
                Some(part.ok_or_else(busy)?)
            }
            Err(_) => None,
        })
    }

    /// Gets the updates of a majority, which include all completed effects, and of all other nodes that respond.
    async fn catch_up(&self, deadline: Instant) -> Result<(), CollectionError> {
        let round = self.ask_all();
        self.readable(&Requirements {
            context: None,
            consistency: Consistency::Majority,
            deadline,
        })
        .await?;
        let mut versions = std::collections::BTreeMap::new();
        let timeout = self.cluster.round_trip().extend(ALL_NODES_TIMEOUT, 4);
        let has_all = self.wait_until(Instant::now() + timeout, |published, peers| {
            let mut has_all = true;
            for (node, peer) in
                peers.members(published.roster()).filter(|(_, peer)| peer.responds())
            {
                if peer.round >= round {
                    versions.entry(node).or_insert_with(|| peer.report.version.clone());
                }
                has_all &=
                    versions.get(&node).is_some_and(|v| published.state().version().includes(v));
            }
            has_all.then_some(())
        });
        has_all.await;
        Ok(())
    }

    async fn backup_chunk(
        &self,
        node: NodeId,
        export: Option<u64>,
        cursor: ChunkCursor,
    ) -> Option<CollectionsPart> {
        let (export, bytes) = self.fetch_chunk(node, export, cursor).await?;
        let chunk: Chunk = postcard::from_bytes(&bytes).ok()?;
        let position = match chunk.next().cloned() {
            Some(cursor) => Position::Export { node, export, cursor },
            None => Position::Log { version: chunk.version().clone(), history: chunk.history() },
        };
        let (content, position) = (encode(&Part::Chunk(bytes)).into(), encode(&position).into());
        Some(CollectionsPart { content, position, is_last: chunk.next().is_none() })
    }

    fn backup_deltas(&self, mut version: VersionVector, history: u128) -> Option<CollectionsPart> {
        let (state, log) = (self.state()?, self.log.lock());
        let is_same_epoch = (log.unlogged().epoch(), state.history()) == (version.epoch(), history);
        if !is_same_epoch || !version.includes(log.unlogged()) {
            return None;
        }
        let selection = DeltaLog::select(log.missing_in(&version, 0), MESSAGE_BYTES_MAX);
        drop(log);
        selection.dots.iter().for_each(|dot| version.add(*dot));
        let content = match selection.deltas {
            deltas if deltas.is_empty() => Bytes::new(),
            deltas => encode(&Part::Deltas(deltas)).into(),
        };
        let position = encode(&Position::Log { version, history }).into();
        Some(CollectionsPart { content, position, is_last: !selection.is_cut })
    }
}

impl BackupLoader {
    /// Adds the content of the next part.
    ///
    /// # Errors
    /// If it is damaged, or doesn't follow the earlier ones.
    pub fn push(&mut self, content: &[u8]) -> Result<(), StorageError> {
        self.try_push(content).ok_or(StorageError::DamagedBackup)
    }

    fn try_push(&mut self, content: &[u8]) -> Option<()> {
        match postcard::from_bytes(content).ok()? {
            Part::Chunk(bytes) => {
                let state = self.loader.push(postcard::from_bytes(&bytes).ok()?);
                (self.lacks_chunks, self.state) = (state.is_none(), state.unwrap_or_default());
            }
            Part::Deltas(deltas) => {
                for bytes in deltas {
                    let delta: Delta = postcard::from_bytes(&bytes).ok()?;
                    self.state
                        .version()
                        .includes(delta.context())
                        .then(|| self.state.apply(&delta))?;
                }
            }
        }
        Some(())
    }

    /// Writes the copy of a new cluster's first node.
    ///
    /// # Errors
    /// If the last chunk is missing, or the storage fails.
    pub fn finish(self, storage: Box<dyn Storage>, now_ms: u64) -> Result<(), StorageError> {
        let Self { state, lacks_chunks, .. } = self;
        if lacks_chunks {
            return Err(StorageError::DamagedBackup);
        }
        // The restored metadata has the roster of the old cluster. This version is later than all of those.
        let (version, epoch) = (now_ms << 16, state.version().epoch());
        let roster = Roster { version, epoch, history: state.history(), ..Roster::default() };
        let confirmed = state.version().clone();
        Store::new(storage, CollectionOptions::default()).replace(&Durable {
            state,
            roster,
            confirmed,
        })
    }
}
