//! A lock with a timeout, so that one component is compiled at a time.

use std::{sync::Arc, time::Duration};

use parking_lot::{Condvar, Mutex};

/// The lock.
#[derive(Debug, Default)]
pub(super) struct CompileLock {
    is_locked: Mutex<bool>,
    released: Condvar,
}

/// Holds the lock until dropped. Unlike a mutex guard, it can be sent to another thread.
#[derive(Debug)]
pub(super) struct CompileGuard(Arc<CompileLock>);

impl CompileLock {
    /// Returns nothing if the lock isn't released before the timeout.
    pub(super) fn acquire(self: &Arc<Self>, timeout: Duration) -> Option<CompileGuard> {
        let mut is_locked = self.is_locked.lock();
        self.released.wait_while_for(&mut is_locked, |is_locked| *is_locked, timeout);
        if *is_locked {
            return None;
        }
        *is_locked = true;
        Some(CompileGuard(Arc::clone(self)))
    }
}

impl Drop for CompileGuard {
    fn drop(&mut self) {
        *self.0.is_locked.lock() = false;
        self.0.released.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_has_one_holder_at_a_time() {
        let lock = Arc::<CompileLock>::default();
        let guard = lock.acquire(Duration::ZERO).expect("the lock is free");
        assert!(lock.acquire(Duration::from_millis(1)).is_none());
        drop(guard);
        assert!(lock.acquire(Duration::ZERO).is_some());
    }
}
