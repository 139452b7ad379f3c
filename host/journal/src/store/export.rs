//! Exports a store to another node.

use std::sync::Arc;

use parking_lot::Mutex;
use redb::{ReadTransaction, ReadableDatabase};
use stead_model::{EntryId, PartitionId};

use super::{AppliedMembership, OpenDatabase, Store, StoreError, last_applied, transfer_rows};
use crate::{
    JournalError,
    format::{Bytes, Kind, seal, store::StateRow},
    store::reader::StoreReader,
};

/// A row of a store: the number of its table, its key and its value.
pub type StoreRow = (u8, Vec<u8>, Vec<u8>);

/// A consistent copy of a store's rows, in chunks. While the export exists, the store's file can't
/// reuse the space of rows that have changed since.
pub struct StoreExport {
    // Dropped before the file.
    read: ReadTransaction,
    _open: Arc<OpenDatabase>,
    store: Arc<Store>,
    last_applied: EntryId,
    membership: Option<AppliedMembership>,
    cursor: Mutex<ExportCursor>,
}

/// The progress of an export.
#[derive(Default)]
struct ExportCursor {
    /// The number of chunks returned.
    chunks: u64,
    table: u8,
    after: Option<Vec<u8>>,
    /// The last chunk, for a retry.
    last: Option<Vec<u8>>,
}

impl std::fmt::Debug for StoreExport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "partition {} at entry {}", self.store.partition, self.last_applied)
    }
}

impl StoreReader {
    /// Exports the store's present state.
    ///
    /// # Errors
    /// If the store is corrupted or has failed.
    pub fn export(&self) -> Result<StoreExport, JournalError> {
        let open = self.0.open_database()?;
        let (read, state, membership) = self.0.run(|| {
            let read = open.database().begin_read()?;
            let state = self.0.read_state(&read)?;
            let membership = AppliedMembership::read(&read)?;
            Ok((read, state, membership))
        })?;
        Ok(StoreExport {
            read,
            _open: open,
            store: Arc::clone(&self.0),
            last_applied: last_applied(&state),
            membership,
            cursor: Mutex::default(),
        })
    }
}

impl StoreExport {
    /// The partition.
    #[must_use]
    pub fn partition(&self) -> PartitionId {
        self.store.partition
    }

    /// The last entry that is applied in the exported state.
    #[must_use]
    pub fn last_applied(&self) -> EntryId {
        self.last_applied
    }

    /// The membership in the exported state.
    #[must_use]
    pub fn membership(&self) -> Option<&AppliedMembership> {
        self.membership.as_ref()
    }

    /// The size of the store's file, in bytes. The exported rows may be smaller.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.store.file_bytes()
    }

    /// The nth chunk, from 0, of about `bytes_max`; `None` after the last. Chunks are requested in
    /// order; the last one can be requested again. May read from disk.
    ///
    /// # Errors
    /// If the store is corrupted or has failed, or if chunks are requested out of order.
    pub fn chunk(&self, nth: u64, bytes_max: usize) -> Result<Option<Vec<u8>>, JournalError> {
        let mut cursor = self.cursor.lock();
        if cursor.chunks == nth.saturating_add(1) {
            return Ok(cursor.last.clone());
        }
        if cursor.chunks != nth {
            return Err(JournalError::InconsistentEntry {
                partition: self.store.partition,
                index: self.last_applied.index,
                reason: format!("chunk {nth} was requested after {} chunks", cursor.chunks),
            });
        }
        let mut found = Vec::new();
        self.store.run(|| self.fill(&mut cursor, bytes_max, &mut found))?;
        let rows: Vec<_> = found
            .iter()
            .map(|(table, key, value)| transfer_rows::TransferRow {
                table: *table,
                key: Bytes(key),
                value: Bytes(value),
            })
            .collect();
        let chunk = (!rows.is_empty()).then(|| seal(Kind::Rows, &nth.to_le_bytes(), &rows));
        cursor.chunks += 1;
        cursor.last.clone_from(&chunk);
        Ok(chunk)
    }

    /// All rows, without the node's id: replicas with the same last applied entry return equal
    /// rows.
    ///
    /// # Errors
    /// If the store is corrupted or has failed.
    pub fn rows(&self) -> Result<Vec<StoreRow>, JournalError> {
        self.store.run(|| {
            let mut found = Vec::new();
            let mut cursor = ExportCursor::default();
            while cursor.table < transfer_rows::TABLE_COUNT {
                self.fill(&mut cursor, usize::MAX, &mut found)?;
            }
            for (table, _, value) in &mut found {
                if *table == transfer_rows::STATE {
                    let state = StateRow { node: 0.into(), ..super::decode_state(value)? };
                    *value = seal(Kind::StoreState, &[], &state);
                }
            }
            Ok(found)
        })
    }

    fn fill(
        &self,
        cursor: &mut ExportCursor,
        bytes_max: usize,
        found: &mut Vec<transfer_rows::OwnedRow>,
    ) -> Result<(), StoreError> {
        while cursor.table < transfer_rows::TABLE_COUNT {
            let after = cursor.after.take();
            let more =
                transfer_rows::read(&self.read, cursor.table, after.as_deref(), bytes_max, found)?;
            if more {
                cursor.after = found.last().map(|(_, key, _)| key.clone());
                return Ok(());
            }
            cursor.table += 1;
            if found.iter().map(|(_, key, value)| key.len() + value.len() + 8).sum::<usize>()
                >= bytes_max
            {
                return Ok(());
            }
        }
        Ok(())
    }
}
