//! Calls a partition from another thread, and schedules it.

use std::sync::OnceLock;

use stead_model::PartitionId;

use crate::scheduler::{RunQueue, Task, WeakRunQueue};

/// Reaches the partitions. Created before them, because consensus needs it when it starts. Calls before `connect` are
/// dropped. The reference is weak, because the partitions own their consensus.
pub struct PartitionNotifier<T>(OnceLock<WeakRunQueue<T>>);

impl<T> Default for PartitionNotifier<T> {
    fn default() -> Self {
        Self(OnceLock::new())
    }
}

impl<T: Task> PartitionNotifier<T> {
    pub(crate) fn connect(&self, partitions: &RunQueue<T>) {
        assert!(self.0.set(partitions.downgrade()).is_ok(), "partitions are connected once");
    }

    /// Calls a partition's actor and schedules it.
    pub(crate) fn notify(&self, id: PartitionId, notify: impl FnOnce(&T)) {
        self.with_partition(id, |queue, index, partition| {
            notify(partition);
            queue.schedule(index);
        });
    }

    pub(crate) fn with_partition(
        &self,
        id: PartitionId,
        call: impl FnOnce(&RunQueue<T>, usize, &T),
    ) {
        let Some(queue) = self.0.get().and_then(WeakRunQueue::upgrade) else { return };
        let index = usize::from(id.get());
        if let Some(partition) = queue.task(index) {
            call(&queue, index, partition);
        }
    }
}
