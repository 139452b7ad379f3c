//! Opens and creates the redb database of a store.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use redb::{Builder, Database, Durability, ReadableDatabase};

use super::{
    Store, StoreError, directory,
    file::{RedbBackend, StoreFile},
    tables,
};
use crate::{
    disk::DiskFile,
    format::{Kind, seal, store::StateRow},
};

/// An open redb database and its file.
pub(super) struct OpenDatabase {
    /// `None` only while it is dropped.
    database: Option<Database>,
    pub(super) file: Arc<StoreFile>,
}

impl OpenDatabase {
    pub(super) fn database(&self) -> &Database {
        self.database.as_ref().expect("the database is only taken by drop")
    }
}

impl Drop for OpenDatabase {
    fn drop(&mut self) {
        // redb may still write when it is dropped, and must not wait for disk space then.
        self.file.set_waits_for_space(false);
        // Dropping a corrupted database may panic.
        let database = self.database.take();
        if catch_unwind(AssertUnwindSafe(|| drop(database))).is_err() {
            tracing::warn!("closing a corrupted store panicked");
        }
    }
}

impl Store {
    /// Opens the store's file, or creates it.
    pub(super) fn open_file(&self) -> Result<(OpenDatabase, StateRow), StoreError> {
        let opened = match self.disk.open(&self.path) {
            Ok(file) => self.open_existing(file)?,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => self.create()?,
            Err(error) => return Err(error.into()),
        };
        opened.0.file.set_waits_for_space(true);
        Ok(opened)
    }

    fn builder(&self) -> Builder {
        let mut builder = Builder::new();
        builder.set_cache_size(self.options.cache_bytes);
        builder
    }

    fn store_file(&self, file: Arc<dyn DiskFile>) -> Arc<StoreFile> {
        Arc::new(StoreFile::new(
            self.partition,
            Arc::clone(&self.disk),
            file,
            &self.path,
            Arc::clone(&self.options.disk_space),
            Arc::clone(&self.file_error),
        ))
    }

    fn open_existing(
        &self,
        file: Arc<dyn DiskFile>,
    ) -> Result<(OpenDatabase, StateRow), StoreError> {
        let file = self.store_file(file);
        let has_checksums = file.load_checksums();
        let database = self.builder().create_with_backend(RedbBackend(Arc::clone(&file)))?;
        let mut open = OpenDatabase { database: Some(database), file };
        // Without checksums of its blocks, or on request, the whole store is read and checked
        // against redb's own checksums.
        if !has_checksums || self.options.verify_all {
            let database = open.database.as_mut().expect("the database is only taken by drop");
            if !database.check_integrity()? {
                tracing::info!(file = %self.described, "a store was repaired after a crash");
            }
            open.file.save_checksums();
        }
        open.file.end_learning();
        let state = self.read_state(&open.database().begin_read()?)?;
        Ok((open, state))
    }

    /// Reads the state row, and checks that the store belongs to this node and partition.
    pub(super) fn read_state(&self, read: &redb::ReadTransaction) -> Result<StateRow, StoreError> {
        let table = read.open_table(tables::STATE)?;
        let corrupted = |reason: &str| StoreError::Corrupted {
            location: "table state".into(),
            reason: reason.into(),
        };
        let row = table.get(())?.ok_or_else(|| corrupted("the row is missing"))?;
        let state = super::decode_state(row.value())?;
        let is_own = u128::from(state.node) == self.identity.node
            && state.partition == self.partition.get()
            && state.partitions == self.identity.partitions.get();
        if is_own {
            Ok(state)
        } else {
            Err(corrupted("the store belongs to another node or partition"))
        }
    }

    /// Creates a store under a temporary name and renames it when it is complete, so that a crash
    /// leaves a complete store or none.
    fn create(&self) -> Result<(OpenDatabase, StateRow), StoreError> {
        let temporary = format!("{}.new", self.path);
        let file = self.store_file(self.disk.create(&temporary)?);
        let database = self.builder().create_with_backend(RedbBackend(Arc::clone(&file)))?;
        let state = self.initialize(&database)?;
        self.disk.rename(&temporary, &self.path)?;
        self.disk.sync_dir(directory())?;
        file.save_checksums();
        Ok((OpenDatabase { database: Some(database), file }, state))
    }

    /// Creates the tables and the state row.
    fn initialize(&self, database: &Database) -> Result<StateRow, StoreError> {
        let state = StateRow {
            node: self.identity.node.into(),
            partition: self.partition.get(),
            partitions: self.identity.partitions.get(),
            term: 0,
            index: 0,
            next_ordinal: 1,
            next_purge: 1,
            next_check: 0,
            due_checks: 0,
        };
        let mut write = database.begin_write()?;
        write.set_durability(Durability::Immediate)?;
        write.set_quick_repair(true);
        {
            tables::create_all(&write)?;
            let row = seal(Kind::StoreState, &[], &state);
            write.open_table(tables::STATE)?.insert((), row.as_slice())?;
        }
        write.commit()?;
        Ok(state)
    }
}
