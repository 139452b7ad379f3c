//! Reads this node's stores and logs for a backup or a standby.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use stead_api::{BackupResponse, CallError, ReplicaRead};
use stead_journal::{Journal, StoreExport, encode_entry};
use stead_model::{EntryId, PartitionCount, PartitionId};
use tokio::{task::spawn_blocking, time::Instant};

/// The size of a response. Its last row or entry may exceed this.
pub const READ_BYTES: usize = 1 << 20;
/// An open export keeps a store from reusing space, so exports are limited in number and idle time.
const EXPORTS_MAX: usize = 16;
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

type Exports = BTreeMap<u64, (Arc<StoreExport>, Instant)>;

/// Reads a node's replicas.
pub struct ReplicaReader {
    journal: Journal,
    count: PartitionCount,
    /// The open exports by id, each with the time of its last use.
    exports: Mutex<Exports>,
}

impl ReplicaReader {
    /// Creates a reader without open exports.
    pub fn new(journal: Journal, count: PartitionCount) -> Self {
        Self { journal, count, exports: Mutex::default() }
    }

    /// Reads entries of a partition's log, or a part of its store.
    pub async fn read(
        self: Arc<Self>,
        partition: PartitionId,
        read: ReplicaRead,
    ) -> Result<BackupResponse, CallError> {
        if partition > self.count.metadata() {
            return Err(unavailable("there is no such partition"));
        }
        let is_simulated = self.journal.is_simulated();
        let read = move || match read {
            ReplicaRead::Entries(after, through) => {
                let entries = self
                    .journal
                    .log(partition)
                    .committed_entries(after, through, READ_BYTES)
                    .map_err(unavailable)?;
                let encoded = entries.iter().map(|entry| encode_entry(entry).into()).collect();
                Ok(entries.last().map_or(BackupResponse::Missing, |last| {
                    BackupResponse::Entries(encoded, last.id())
                }))
            }
            ReplicaRead::OpenExport => self.open_export(partition),
            ReplicaRead::Chunk { export, index } => self.chunk(export, index),
        };
        if is_simulated { read() } else { spawn_blocking(read).await.map_err(unavailable)? }
    }

    fn open_export(self: Arc<Self>, partition: PartitionId) -> Result<BackupResponse, CallError> {
        let export = self.journal.reader(partition).export().map_err(unavailable)?;
        let id = self.journal.random_u64().map_err(unavailable)?;
        let (last, mut exports) = (export.last_applied(), self.exports());
        if last == EntryId::default() {
            return Err(unavailable("the partition is still being created"));
        }
        // Failed backups leave their exports open.
        let longest_idle =
            exports.iter().min_by_key(|(_, (_, used_at))| *used_at).map(|(id, _)| *id);
        if let Some(id) = longest_idle
            && exports.len() >= EXPORTS_MAX
        {
            exports.remove(&id);
        }
        exports.insert(id, (Arc::new(export), Instant::now()));
        let reader = Arc::downgrade(&self);
        tokio::spawn(async move {
            while reader.upgrade().is_some_and(|reader| reader.exports().contains_key(&id)) {
                tokio::time::sleep(IDLE_TIMEOUT / 4).await;
            }
        });
        Ok(BackupResponse::Export(id, last))
    }

    fn chunk(&self, id: u64, index: u64) -> Result<BackupResponse, CallError> {
        // An error or the end of the store closes the export.
        let (export, _) =
            self.exports().remove(&id).ok_or_else(|| unavailable("the export was closed"))?;
        let Some(chunk) = export.chunk(index, READ_BYTES / 2).map_err(unavailable)? else {
            return Ok(BackupResponse::Missing);
        };
        self.exports().insert(id, (export, Instant::now()));
        Ok(BackupResponse::Bytes(chunk.into()))
    }

    /// Closes idle exports, and returns the others.
    fn exports(&self) -> MutexGuard<'_, Exports> {
        let mut exports = self.exports.lock();
        exports.retain(|_, (_, used_at)| used_at.elapsed() < IDLE_TIMEOUT);
        exports
    }
}

fn unavailable(reason: impl ToString) -> CallError {
    CallError::unavailable(reason.to_string())
}
