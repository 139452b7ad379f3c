//! Tracks which of this node's replicas have stopped, and which leaders have lost their quorum.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::atomic::{AtomicBool, Ordering},
};

use openraft::errors::Fatal;
use parking_lot::{Mutex, MutexGuard};
use stead_model::{PartitionCount, PartitionId};

use crate::raft::type_config::TypeConfig;

/// The health of a node's replicas.
pub(crate) struct ReplicaHealth {
    /// Whether each partition's replica has stopped. Read for every message, so without a lock.
    has_stopped: Vec<AtomicBool>,
    stopped: Mutex<BTreeMap<PartitionId, String>>,
    /// Whether this node can't serve each partition, although its replica is healthy.
    is_unservable: Vec<AtomicBool>,
    without_quorum: Mutex<BTreeSet<PartitionId>>,
}

impl ReplicaHealth {
    pub(crate) fn new(partitions: PartitionCount) -> Self {
        let flags = || partitions.all_and_metadata().map(|_| AtomicBool::default()).collect();
        Self {
            has_stopped: flags(),
            stopped: Mutex::default(),
            is_unservable: flags(),
            without_quorum: Mutex::default(),
        }
    }

    /// Records that openraft has stopped a group. Does nothing if the node is stopping.
    pub(crate) fn record_fatal(&self, partition: PartitionId, fatal: &Fatal<TypeConfig>) {
        match fatal {
            Fatal::Stopped => {}
            Fatal::Panicked => self.record_stopped(partition, "openraft panicked".into()),
            Fatal::StorageError(error) => self.record_stopped(partition, error.to_string()),
        }
    }

    /// Records that a replica has stopped until the node restarts.
    pub(crate) fn record_stopped(&self, partition: PartitionId, reason: String) {
        if let Some(has_stopped) = self.has_stopped.get(usize::from(partition.get())) {
            has_stopped.store(true, Ordering::Release);
        }
        if let Entry::Vacant(vacant) = self.stopped().entry(partition) {
            tracing::error!(%partition, %reason, "a replica has stopped");
            vacant.insert(reason);
        }
    }

    pub(crate) fn is_running(&self, partition: PartitionId) -> bool {
        let has_stopped = self.has_stopped.get(usize::from(partition.get()));
        !has_stopped.is_some_and(|has_stopped| has_stopped.load(Ordering::Acquire))
    }

    /// Records that this node can't serve a partition until it restarts.
    pub(crate) fn record_unservable(&self, partition: PartitionId) {
        if let Some(is_unservable) = self.is_unservable.get(usize::from(partition.get())) {
            is_unservable.store(true, Ordering::Release);
        }
    }

    pub(crate) fn is_unservable(&self, partition: PartitionId) -> bool {
        let is_unservable = self.is_unservable.get(usize::from(partition.get()));
        is_unservable.is_some_and(|is_unservable| is_unservable.load(Ordering::Acquire))
    }

    /// The stopped replicas, with the reason.
    pub(crate) fn stopped(&self) -> MutexGuard<'_, BTreeMap<PartitionId, String>> {
        self.stopped.lock()
    }

    pub(crate) fn set_quorum(&self, partition: PartitionId, has_quorum: bool) {
        let mut without = self.without_quorum.lock();
        let _ = if has_quorum { without.remove(&partition) } else { without.insert(partition) };
    }

    /// False if this node leads the group and can't reach a quorum.
    pub(crate) fn has_quorum(&self, partition: PartitionId) -> bool {
        !self.without_quorum.lock().contains(&partition)
    }
}
