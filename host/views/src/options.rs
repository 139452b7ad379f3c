//! The options of a node's views, and how the views divide their memory.

use std::{process::Command, sync::Arc};

use serde::{Deserialize, Serialize};

/// The most memory of SQLite in the node, for applying events to all views.
pub(crate) const APPLY_BYTES_MAX: u64 = 512 << 20;
/// The most memory of a query process: SQLite's, and some copies of a result.
const PROCESS_BYTES_MAX: u64 = 96 << 20;
/// The fewest processes are a check and two queries, so that one slow view never has all of them.
const PROCESSES_MIN: u64 = 3;
const PROCESSES_MAX: u64 = 10;

/// Returns the command for a process that calls [`query_worker_main`](crate::query_worker_main).
pub type QueryCommand = Arc<dyn Fn() -> Command + Send + Sync>;

/// The options of a node's views.
#[derive(Clone)]
pub struct ViewOptions {
    /// Starts the child processes.
    pub query_command: QueryCommand,
    /// The memory of SQLite in this process, and of all child processes. Values outside of
    /// [`Self::MEMORY_BYTES_MIN`] and [`Self::MEMORY_BYTES_MAX`] count as these.
    pub memory_bytes_max: u64,
}

/// The limits that follow from the memory of the views.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ViewLimits {
    /// The most memory of SQLite in the node.
    pub apply_bytes_max: u64,
    /// The most queries that run at once.
    pub queries_max: usize,
    /// The most files that are checked at once.
    pub checks_max: usize,
    pub process: ProcessLimits,
}

/// The limits of one query process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessLimits {
    pub sqlite_bytes_max: u64,
    pub result_bytes_max: u64,
}

impl ViewOptions {
    /// The least memory with which views work.
    pub const MEMORY_BYTES_MIN: u64 = 48 << 20;
    /// The most memory that views can use.
    pub const MEMORY_BYTES_MAX: u64 = APPLY_BYTES_MAX + PROCESSES_MAX * PROCESS_BYTES_MAX;

    /// The options with the most memory.
    #[must_use]
    pub fn new(query_command: QueryCommand) -> Self {
        Self { query_command, memory_bytes_max: Self::MEMORY_BYTES_MAX }
    }
}

impl ViewLimits {
    /// With less memory there are fewer processes at first, and then smaller ones.
    pub fn within(bytes: u64) -> Self {
        let bytes = bytes.clamp(ViewOptions::MEMORY_BYTES_MIN, ViewOptions::MEMORY_BYTES_MAX);
        let for_processes = bytes - bytes / 4;
        let processes = (for_processes / PROCESS_BYTES_MAX).clamp(PROCESSES_MIN, PROCESSES_MAX);
        let process_bytes = (for_processes / processes).min(PROCESS_BYTES_MAX);
        let checks = if processes == PROCESSES_MAX { 2 } else { 1 };
        let count = |count| usize::try_from(count).expect("at most ten");
        Self {
            apply_bytes_max: bytes - processes * process_bytes,
            queries_max: count(processes - checks),
            checks_max: count(checks),
            process: ProcessLimits {
                sqlite_bytes_max: process_bytes / 3 * 2,
                result_bytes_max: process_bytes / 12,
            },
        }
    }
}

impl ProcessLimits {
    /// The end of the message about a limit that was reached. Empty if the limit can't be raised.
    pub fn advice(self) -> &'static str {
        let is_highest = self == ViewLimits::within(u64::MAX).process;
        if is_highest { "" } else { ", or raise memory.views-max" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_fit_into_the_memory() {
        for mib in 48..2_000 {
            let ViewLimits { apply_bytes_max, queries_max, checks_max, process } =
                ViewLimits::within(mib << 20);
            let process_bytes = process.sqlite_bytes_max + 4 * process.result_bytes_max;
            let total = apply_bytes_max + (queries_max + checks_max) as u64 * process_bytes;
            assert!(total <= mib << 20, "{mib} MiB");
            assert!(queries_max >= 2 && checks_max >= 1, "{mib} MiB");
            // A file that passes its check can be built.
            assert!((process.sqlite_bytes_max..=APPLY_BYTES_MAX).contains(&apply_bytes_max));
        }
    }

    #[test]
    fn large_node_runs_eight_queries_of_64_mib() {
        let process = ProcessLimits { sqlite_bytes_max: 64 << 20, result_bytes_max: 8 << 20 };
        let expected =
            ViewLimits { apply_bytes_max: 512 << 20, queries_max: 8, checks_max: 2, process };
        assert_eq!(ViewLimits::within(u64::MAX), expected);
    }
}
