//! Keeps the use and the closing of a database off the threads that run async tasks.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::{runtime::Handle, task::JoinError};
use tokio_util::task::{TaskTracker, task_tracker::TaskTrackerToken};

/// Owns a value for an async task. The value is changed and dropped on a blocking thread, also if the task is aborted.
///
/// Dropping a database blocks: SQLite writes a checkpoint, and syncs the file.
pub struct BlockingHandle<T: Send + 'static> {
    /// `None` only while the handle is dropped.
    value: Option<Arc<Mutex<T>>>,
    /// Keeps the tracker from being empty while no blocking task has the value.
    token: TaskTrackerToken,
    runtime: Handle,
}

impl<T: Send + 'static> BlockingHandle<T> {
    /// Creates a handle. `tasks` is not empty until the value is dropped.
    pub fn new(value: T, tasks: &TaskTracker) -> Self {
        Self {
            value: Some(Arc::new(Mutex::new(value))),
            token: tasks.token(),
            runtime: Handle::current(),
        }
    }

    /// Runs a function with the value on a blocking thread.
    ///
    /// # Errors
    /// If the function panics, or the runtime is shutting down.
    pub async fn run<R: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut T) -> R + Send + 'static,
    ) -> Result<R, JoinError> {
        let value = Arc::clone(self.value());
        self.token.task_tracker().spawn_blocking(move || work(&mut value.lock())).await
    }

    /// Returns the value on the calling thread. The caller must not block, and must not have cancelled a [`Self::run`].
    pub fn get(&self) -> MutexGuard<'_, T> {
        self.value().lock()
    }

    fn value(&self) -> &Arc<Mutex<T>> {
        self.value.as_ref().expect("only `drop` takes the value")
    }
}

impl<T: Send + 'static> Drop for BlockingHandle<T> {
    fn drop(&mut self) {
        let value = self.value.take();
        self.token.task_tracker().spawn_blocking_on(move || drop(value), &self.runtime);
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::mpsc,
        thread::{self, ThreadId},
    };

    use super::*;

    /// Reports the thread that drops it.
    struct DropReporter(mpsc::Sender<ThreadId>);

    impl Drop for DropReporter {
        fn drop(&mut self) {
            self.0.send(thread::current().id()).expect("the test waits");
        }
    }

    #[tokio::test]
    async fn tracker_waits_until_a_blocking_thread_drops_the_value() {
        let (tasks, (sender, dropped_by)) = (TaskTracker::new(), mpsc::channel());
        let handle = BlockingHandle::new(DropReporter(sender), &tasks);
        assert!(!tasks.is_empty());
        drop(handle);
        tasks.close();
        tasks.wait().await;
        assert_ne!(dropped_by.try_recv().expect("dropped"), thread::current().id());
    }
}
