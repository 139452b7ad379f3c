//! A lock on one component of a compile cache, for the threads and processes that share the cache.

use std::{
    fs::{File, TryLockError},
    path::PathBuf,
    sync::mpsc::{self, RecvTimeoutError, Sender},
    thread::JoinHandle,
    time::{Duration, Instant, SystemTime},
};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How often the holder renews the lock within the timeout of the others.
const RENEWALS_PER_TIMEOUT: u32 = 10;

/// Holds the lock until dropped. The system releases it if the process ends.
pub(crate) struct ComponentLock {
    path: PathBuf,
    /// The thread that owns the locked file. It ends when the sender is dropped.
    renewal: Option<(Sender<()>, JoinHandle<()>)>,
}

impl ComponentLock {
    /// Waits as long as the holder renews the lock, which the time limit of its compilation bounds.
    /// Returns nothing if the holder is silent for the timeout, or if the file can't be locked.
    pub(super) fn acquire(path: PathBuf, timeout: Duration) -> Option<Self> {
        let file = File::options().create(true).append(true).open(&path).ok()?;
        let (mut renewed, mut deadline) = (None, Instant::now() + timeout);
        loop {
            match file.try_lock() {
                Ok(()) => return Self::hold(path, file, timeout / RENEWALS_PER_TIMEOUT),
                Err(TryLockError::WouldBlock) => {}
                Err(TryLockError::Error(_)) => return None,
            }
            let modified = file.metadata().and_then(|metadata| metadata.modified()).ok();
            if modified != renewed {
                (renewed, deadline) = (modified, Instant::now() + timeout);
            } else if Instant::now() >= deadline {
                return None;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn hold(path: PathBuf, file: File, interval: Duration) -> Option<Self> {
        let (sender, released) = mpsc::channel();
        let renew = move || {
            while released.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                // Without renewals, the others compile, too.
                let _ = file.set_modified(SystemTime::now());
            }
        };
        let thread = std::thread::Builder::new().name("compile-lock".into()).spawn(renew).ok()?;
        Some(Self { path, renewal: Some((sender, thread)) })
    }
}

impl Drop for ComponentLock {
    fn drop(&mut self) {
        // Others may wait for the lock of the removed file, and a third may lock a new one. Usually the
        // result is in the cache by then. Otherwise both compile.
        let _ = std::fs::remove_file(&self.path);
        if let Some((sender, thread)) = self.renewal.take() {
            drop(sender);
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise all nodes on a slow machine would compile a large component at the same time.
    #[test]
    fn waiter_outlasts_the_timeout_while_the_holder_runs() {
        let directory = tempfile::tempdir().expect("a directory");
        let timeout = Duration::from_secs(1);
        let acquire = || ComponentLock::acquire(directory.path().join("a.lock"), timeout);
        let lock = acquire().expect("the lock is free");
        std::thread::scope(|scope| {
            let waiter = scope.spawn(acquire);
            std::thread::sleep(2 * timeout);
            assert!(!waiter.is_finished());
            drop(lock);
            assert!(waiter.join().expect("no panic").is_some());
        });
        assert_eq!(std::fs::read_dir(directory.path()).expect("readable").count(), 0);
    }

    #[test]
    fn waiter_gives_up_on_a_suspended_holder() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("a.lock");
        let holder = File::create(&path).expect("a file");
        holder.lock().expect("the lock is free");
        assert!(ComponentLock::acquire(path, Duration::from_millis(1)).is_none());
    }
}
