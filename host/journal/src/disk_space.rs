//! Tracks the partitions whose stores found the disk full.
//!
//! redb can't continue after a failed write, so a store never reports a full disk to redb: blocks
//! that can't be written are held in memory. Their number is bounded, because the log accepts no
//! new entries while any store lacks disk space. Only entries accepted earlier are still applied.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};

use parking_lot::Mutex;
use stead_model::PartitionId;

use crate::JournalError;

/// The state that the stores and the log share.
#[derive(Debug, Default)]
pub(crate) struct DiskSpace {
    full_partitions: Mutex<BTreeMap<PartitionId, JournalError>>,
    is_any_full: AtomicBool,
    closing: AtomicBool,
}

impl DiskSpace {
    /// Reports that a partition's store found the disk full.
    pub(crate) fn mark_full(&self, partition: PartitionId, error: JournalError) {
        let mut full_partitions = self.full_partitions.lock();
        if full_partitions.insert(partition, error.clone()).is_none() {
            tracing::warn!(%partition, %error, "the disk is full, appends are refused");
        }
        self.is_any_full.store(true, Ordering::Release);
    }

    /// Reports that a partition's store has all the space that it needs.
    pub(crate) fn mark_available(&self, partition: PartitionId) {
        let mut full_partitions = self.full_partitions.lock();
        if full_partitions.remove(&partition).is_some() && full_partitions.is_empty() {
            tracing::info!("the disk has space again, appends are accepted");
        }
        self.is_any_full.store(!full_partitions.is_empty(), Ordering::Release);
    }

    /// The error for new appends, if any store lacks disk space.
    pub(crate) fn full_error(&self) -> Option<JournalError> {
        if !self.is_any_full.load(Ordering::Acquire) {
            return None;
        }
        self.full_partitions.lock().values().next().cloned()
    }

    /// Ends all waiting for disk space.
    pub(crate) fn close(&self) {
        self.closing.store(true, Ordering::Release);
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Acquire)
    }
}
