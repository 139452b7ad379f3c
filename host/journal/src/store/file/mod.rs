//! The file of a store, as redb sees it: the disk never seems full, and every block that is read is
//! checked.

mod checksums;
mod spill;

use std::{
    io,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use redb::StorageBackend;
use stead_model::PartitionId;

use self::checksums::{BlockChecksums, CorruptedBlock};
use self::spill::Spill;
use crate::{
    JournalError,
    disk::{Disk, DiskFile},
    disk_space::DiskSpace,
    error::is_full,
};

/// The size of a block, which is redb's page size. Blocks are the unit of checksums and of
/// spilling.
const BLOCK: usize = 4096;
/// The offset and length of the two commit slots in redb's header. They change with every durable
/// commit and with nothing else.
const COMMIT_SLOTS: (u64, usize) = (64, 256);
/// The delay before a write to a full disk is retried.
const RETRY_DELAY: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct StoreFile {
    partition: PartitionId,
    disk: Arc<dyn Disk>,
    file: Arc<dyn DiskFile>,
    /// The path, for messages.
    described: String,
    checksums_path: String,
    checksums: BlockChecksums,
    /// Blocks that couldn't be written, because the disk was full.
    spill: Mutex<Spill>,
    /// Whether there are spilled blocks, or space that couldn't be allocated yet.
    lacks_space: AtomicBool,
    /// Whether redb's header was written since the last sync. Then the next sync is that of a
    /// commit, and all blocks must be on disk. Other syncs only make the file's length durable.
    header_written: AtomicBool,
    /// Whether commits wait for disk space; not while the store is opened or closed.
    waits_for_space: AtomicBool,
    disk_space: Arc<DiskSpace>,
    /// The first error other than a full disk.
    first_error: Arc<OnceLock<JournalError>>,
}

/// The file, as redb's storage backend.
#[derive(Debug)]
pub(super) struct RedbBackend(pub(super) Arc<StoreFile>);

impl StoreFile {
    pub(super) fn new(
        partition: PartitionId,
        disk: Arc<dyn Disk>,
        file: Arc<dyn DiskFile>,
        path: &str,
        disk_space: Arc<DiskSpace>,
        first_error: Arc<OnceLock<JournalError>>,
    ) -> Self {
        Self {
            partition,
            described: disk.describe(path),
            disk,
            file,
            checksums_path: checksums_path(path),
            checksums: BlockChecksums::default(),
            spill: Mutex::default(),
            lacks_space: AtomicBool::new(false),
            header_written: AtomicBool::new(false),
            waits_for_space: AtomicBool::new(false),
            disk_space,
            first_error,
        }
    }

    /// Returns the result, and records the first error.
    fn record_error<T>(&self, operation: &'static str, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result {
            let block = error.get_ref().and_then(|inner| inner.downcast_ref::<CorruptedBlock>());
            self.first_error.get_or_init(|| match block {
                Some(block) => JournalError::corrupted(
                    &self.described,
                    format!("byte {}", block.offset),
                    "the checksum of the block is wrong",
                ),
                None if error.kind() == io::ErrorKind::UnexpectedEof => JournalError::corrupted(
                    &self.described,
                    "the end",
                    "data is missing at the end",
                ),
                None => JournalError::io(operation, &self.described, error),
            });
        }
        result
    }

    /// Loads the blocks' checksums. Returns whether they belong to the file's present state. If
    /// not, they are learned while the blocks are read, and the caller must check the whole file.
    pub(super) fn load_checksums(&self) -> bool {
        let loaded = self
            .commit_slots()
            .ok()
            .zip(read_whole(&*self.disk, &self.checksums_path))
            .is_some_and(|(commit_slots, bytes)| self.checksums.decode(&bytes, &commit_slots));
        self.checksums.set_learning(!loaded);
        loaded
    }

    /// Ends learning: blocks without a checksum aren't checked from now on.
    pub(super) fn end_learning(&self) {
        self.checksums.set_learning(false);
    }

    /// Saves the checksums beside the file, without a sync. If they are lost, they don't match the
    /// file, and the whole file is checked when it is next opened.
    pub(super) fn save_checksums(&self) {
        let saved = self.commit_slots().and_then(|commit_slots| {
            let file = self.disk.create(&self.checksums_path)?;
            file.write(0, &self.checksums.encode(&commit_slots))
        });
        if let Err(error) = saved {
            tracing::debug!(file = %self.checksums_path, %error, "saving checksums failed");
        }
    }

    fn commit_slots(&self) -> io::Result<Vec<u8>> {
        let mut commit_slots = vec![0; COMMIT_SLOTS.1];
        self.read(COMMIT_SLOTS.0, &mut commit_slots)?;
        Ok(commit_slots)
    }

    /// Sets whether commits wait for disk space.
    pub(super) fn set_waits_for_space(&self, waits: bool) {
        self.waits_for_space.store(waits, Ordering::Release);
    }

    /// Retries an allocation that found the disk full. Returns whether there is enough space now.
    pub(super) fn retry_allocation(&self) -> io::Result<bool> {
        if !self.lacks_space.load(Ordering::Acquire) {
            return Ok(true);
        }
        let mut spill = self.spill.lock();
        let allocated = self.file.len().and_then(|length| self.file.allocate(length));
        match allocated.and_then(|()| spill.write_to(&*self.file)) {
            Ok(()) => {
                self.lacks_space.store(false, Ordering::Release);
                drop(spill);
                self.disk_space.mark_available(self.partition);
                Ok(true)
            }
            Err(error) if is_full(&error) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn mark_full(&self, operation: &'static str, error: &io::Error) {
        self.lacks_space.store(true, Ordering::Release);
        self.disk_space
            .mark_full(self.partition, JournalError::io(operation, &self.described, error));
    }
}

/// The file with the checksums of a store's blocks.
pub(super) fn checksums_path(store: &str) -> String {
    format!("{store}.checksums")
}

/// Reads a small file.
fn read_whole(disk: &dyn Disk, path: &str) -> Option<Vec<u8>> {
    let file = disk.open(path).ok()?;
    let mut bytes = vec![0; usize::try_from(file.len().ok()?).ok()?];
    file.read(0, &mut bytes).ok()?;
    Some(bytes)
}

impl StoreFile {
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, out)?;
        if self.lacks_space.load(Ordering::Acquire) {
            self.spill.lock().overlay(offset, out);
        }
        self.checksums.verify(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        if len <= self.file.len()? {
            self.checksums.truncate(len);
            self.spill.lock().truncate(len);
            return self.file.set_len(len);
        }
        // Space is allocated when the file grows, so that later writes don't find the disk full.
        match self.file.allocate(len) {
            Err(error) if is_full(&error) => {
                // A hole takes no space.
                self.file.set_len(len)?;
                self.mark_full("allocate space for", &error);
                Ok(())
            }
            other => other,
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        let is_commit = self.header_written.load(Ordering::Acquire);
        while !self.retry_allocation()? && is_commit && !self.spill.lock().is_empty() {
            if !self.waits_for_space.load(Ordering::Acquire) || self.disk_space.is_closing() {
                return Err(io::ErrorKind::StorageFull.into());
            }
            std::thread::sleep(RETRY_DELAY);
        }
        self.file.sync()?;
        if is_commit {
            self.header_written.store(false, Ordering::Release);
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if offset < BLOCK as u64 {
            self.header_written.store(true, Ordering::Release);
        }
        self.checksums.update(offset, data);
        let spilling = self.lacks_space.load(Ordering::Acquire);
        let mut spill = spilling.then(|| self.spill.lock());
        match self.file.write(offset, data) {
            Ok(()) => {
                if let Some(spill) = &mut spill {
                    spill.remove(offset, data);
                }
                Ok(())
            }
            Err(error) if is_full(&error) => {
                let mut spill = spill.unwrap_or_else(|| self.spill.lock());
                spill.hold(&*self.file, offset, data)?;
                drop(spill);
                self.mark_full("write", &error);
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}

impl StorageBackend for RedbBackend {
    fn len(&self) -> io::Result<u64> {
        self.0.record_error("measure", self.0.file.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.0.record_error("read", self.0.read(offset, out))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.record_error("grow", self.0.set_len(len))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.record_error("sync", self.0.sync_data())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.record_error("write", self.0.write(offset, data))
    }

    fn close(&self) -> io::Result<()> {
        // redb may have committed once more while closing.
        self.0.save_checksums();
        self.0.disk_space.mark_available(self.0.partition);
        Ok(())
    }
}
