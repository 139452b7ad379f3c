//! Imports a store from another node. The import is a file beside the partition's own store, which
//! it replaces when it is complete and durable.

use std::sync::{Arc, OnceLock};

use redb::{Database, Durability};
use stead_model::{EntryId, PartitionId};

use super::{
    StoreError, directory,
    file::{RedbBackend, StoreFile},
    last_applied, tables, transfer_rows,
};
use crate::{
    JournalError,
    disk::Disk,
    disk_space::DiskSpace,
    format::{Kind, seal, store::StateRow, unseal},
    options::Identity,
};

/// The size of an import's cache, in bytes.
const CACHE_BYTES: usize = 8 << 20;

/// The path of an incomplete import.
fn incomplete_path(partition: PartitionId) -> String {
    format!("{}/{:04}.redb.import", directory(), partition.get())
}

/// The path of a complete import.
pub(super) fn complete_path(partition: PartitionId) -> String {
    format!("{}/{:04}.redb.imported", directory(), partition.get())
}

/// Removes the files of imports that were interrupted.
pub(crate) fn remove_interrupted_imports(disk: &dyn Disk) -> std::io::Result<()> {
    for name in disk.list(directory())? {
        if [".import", ".imported", ".import.checksums"].iter().any(|end| name.ends_with(end)) {
            disk.remove(&format!("{}/{name}", directory()))?;
        }
    }
    disk.sync_dir(directory())
}

/// An import in progress. Dropping it cancels the import.
pub struct StoreImport {
    partition: PartitionId,
    disk: Arc<dyn Disk>,
    identity: Identity,
    described: String,
    database: Option<Database>,
    state: Option<StateRow>,
    chunks: u64,
    imports_message_replies: bool,
    is_complete: bool,
}

/// A complete and durable import.
#[derive(Debug)]
pub struct ImportedStore {
    pub(crate) partition: PartitionId,
    last_applied: EntryId,
}

impl ImportedStore {
    /// The last entry that is applied in the imported store.
    #[must_use]
    pub fn last_applied(&self) -> EntryId {
        self.last_applied
    }
}

impl StoreImport {
    pub(crate) fn start(
        disk: Arc<dyn Disk>,
        partition: PartitionId,
        identity: Identity,
        disk_space: Arc<DiskSpace>,
        imports_message_replies: bool,
    ) -> Result<Self, JournalError> {
        let path = incomplete_path(partition);
        let described = disk.describe(&path);
        let created = (|| {
            let file = disk.create(&path)?;
            let disk = Arc::clone(&disk);
            let error = Arc::new(OnceLock::new());
            let file = Arc::new(StoreFile::new(partition, disk, file, &path, disk_space, error));
            let mut builder = redb::Builder::new();
            builder.set_cache_size(CACHE_BYTES);
            let database = builder.create_with_backend(RedbBackend(file))?;
            let write = database.begin_write()?;
            tables::create_all(&write)?;
            write.commit()?;
            Ok::<_, StoreError>(database)
        })();
        let mut import = Self {
            partition,
            disk,
            identity,
            described,
            database: None,
            state: None,
            chunks: 0,
            imports_message_replies,
            is_complete: false,
        };
        import.database = Some(created.map_err(|error| import.convert_error(error))?);
        Ok(import)
    }

    /// The number of imported chunks.
    #[must_use]
    pub fn chunk_count(&self) -> u64 {
        self.chunks
    }

    /// Imports the next chunk. Writes to disk.
    ///
    /// # Errors
    /// If the chunk is corrupted or out of order, or can't be written.
    pub fn push_chunk(&mut self, chunk: &[u8]) -> Result<(), JournalError> {
        let chunks = self.chunks;
        let imported = (|| {
            let error =
                |error| StoreError::Decode { table: "rows", key: chunks.to_string(), error };
            let rows: Vec<transfer_rows::TransferRow<'_>> =
                unseal(Kind::Rows, &chunks.to_le_bytes(), chunk).map_err(error)?;
            let Some(database) = &self.database else { return Ok(None) };
            let mut write = database.begin_write()?;
            write.set_durability(Durability::None)?;
            let mut state = None;
            for row in &rows {
                if row.table == transfer_rows::STATE {
                    state = Some(self.localize_state(row.value.0)?);
                } else if self.imports_message_replies
                    || !transfer_rows::records_handled_message(row)
                {
                    transfer_rows::write(&write, row)?;
                }
            }
            write.commit()?;
            Ok(state)
        })();
        let state = imported.map_err(|error| self.convert_error(error))?;
        self.state = state.or(self.state.take());
        self.chunks += 1;
        Ok(())
    }

    /// Converts the state row of another node's store to one of this node.
    fn localize_state(&self, row: &[u8]) -> Result<StateRow, StoreError> {
        let state = super::decode_state(row)?;
        if state.partition != self.partition.get()
            || state.partitions != self.identity.partitions.get()
        {
            let reason = format!(
                "the store is of partition {} of {}, not of partition {} of {}",
                state.partition,
                state.partitions,
                self.partition,
                self.identity.partitions.get()
            );
            return Err(StoreError::Corrupted { location: "the received rows".into(), reason });
        }
        Ok(StateRow { node: self.identity.node.into(), ..state })
    }

    /// Completes the import and makes it durable.
    ///
    /// # Errors
    /// If chunks are missing, or if the store can't be written.
    pub fn finish(mut self) -> Result<ImportedStore, JournalError> {
        let last_applied = self.complete().map_err(|error| self.convert_error(error))?;
        self.is_complete = true;
        Ok(ImportedStore { partition: self.partition, last_applied })
    }

    fn complete(&mut self) -> Result<EntryId, StoreError> {
        let missing = || StoreError::Corrupted {
            location: "the received rows".into(),
            reason: "the state row is missing".into(),
        };
        let state = self.state.take().ok_or_else(missing)?;
        let database = self.database.take().ok_or_else(missing)?;
        let mut write = database.begin_write()?;
        write.set_durability(Durability::Immediate)?;
        write.set_quick_repair(true);
        let row = seal(Kind::StoreState, &[], &state);
        write.open_table(tables::STATE)?.insert((), row.as_slice())?;
        write.commit()?;
        drop(database);
        let (from, to) = (incomplete_path(self.partition), complete_path(self.partition));
        self.disk.rename(&from, &to)?;
        self.disk.sync_dir(directory())?;
        Ok(last_applied(&state))
    }

    fn convert_error(&self, error: StoreError) -> JournalError {
        error.into_journal_error(self.partition, &self.described)
    }
}

impl Drop for StoreImport {
    fn drop(&mut self) {
        if !self.is_complete {
            self.database = None;
            // A file that stays is removed when the journal is next opened.
            let _ = self.disk.remove(&incomplete_path(self.partition));
        }
    }
}
