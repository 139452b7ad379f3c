//! Stops statements that create tables or apply events, if they take too long. These run in the node's own process.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rusqlite::Connection;

use crate::quadratic_functions;

/// The time is checked after this many instructions of SQLite, and not within a function.
const INSTRUCTIONS_PER_CHECK: i32 = 100;

/// The time limit of a connection. Statements that exceed it fail with
/// [`OperationInterrupted`](rusqlite::ErrorCode::OperationInterrupted).
pub struct TimeLimit {
    end: Arc<Mutex<Option<Instant>>>,
}

impl TimeLimit {
    /// Limits a connection. `is_stopped` interrupts its statements at any time.
    pub fn install(
        connection: &mut Connection,
        is_stopped: Arc<AtomicBool>,
    ) -> rusqlite::Result<Self> {
        let end: Arc<Mutex<Option<Instant>>> = Arc::default();
        let limit = Arc::clone(&end);
        let is_over = move || {
            let end = *limit.lock();
            is_stopped.load(Ordering::Relaxed) || end.is_some_and(|end| Instant::now() >= end)
        };
        quadratic_functions::limit(connection, is_over.clone())?;
        connection.progress_handler(INSTRUCTIONS_PER_CHECK, Some(is_over))?;
        Ok(Self { end })
    }

    /// Runs statements within a time.
    pub fn run<T>(&self, limit: Duration, work: impl FnOnce() -> T) -> T {
        *self.end.lock() = Some(Instant::now() + limit);
        let result = work();
        *self.end.lock() = None;
        result
    }
}
