//! Limits of guest calls and of requests.

use serde::{Deserialize, Serialize};

/// The limits of one guest call. A call that exceeds a limit is interrupted: nothing is recorded,
/// and the caller gets an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct GuestLimits {
    /// The time limit of a command or query, in milliseconds.
    pub call_ms_max: u64,
    /// The time limit of a restore, a snapshot, or one call of a replay (a few thousand events), in
    /// milliseconds.
    pub replay_ms_max: u64,
    /// The most linear memory of an instance, in bytes.
    pub instance_memory_bytes_max: usize,
    /// How much an instance's memory may grow during one call, in bytes. This keeps one entity from
    /// taking the memory of all others in its instance at once.
    pub entity_memory_bytes_max: usize,
    /// The size of the guest's stack, in bytes.
    pub stack_bytes_max: usize,
    /// The most events in an outcome.
    pub outcome_events_max: usize,
    /// The most bytes of events, reply and effects together in an outcome.
    pub outcome_bytes_max: usize,
    /// The most bytes in the reply to a command or query.
    pub reply_bytes_max: usize,
    /// The most bytes in a snapshot. A larger entity continues without snapshots.
    pub snapshot_bytes_max: usize,
    /// The most bytes in a log line; the rest is cut off.
    pub log_line_bytes_max: usize,
    /// The most log lines of one call; further lines are dropped and counted.
    pub log_lines_max: u32,
}

impl Default for GuestLimits {
    fn default() -> Self {
        Self {
            call_ms_max: 1_000,
            replay_ms_max: 5_000,
            instance_memory_bytes_max: 1 << 30,
            entity_memory_bytes_max: 64 << 20,
            stack_bytes_max: 512 << 10,
            outcome_events_max: 1_000,
            outcome_bytes_max: 4 << 20,
            reply_bytes_max: 1 << 20,
            snapshot_bytes_max: 4 << 20,
            log_line_bytes_max: 8 << 10,
            log_lines_max: 100,
        }
    }
}

/// The limits of requests, and how long replies are kept for retries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct RequestLimits {
    /// The most bytes in the body of a command or query.
    pub body_bytes_max: usize,
    /// The longest timeout of a request, and the default, in milliseconds.
    pub deadline_ms_max: u64,
    /// How long replies are kept under callers' own keys, in milliseconds.
    pub caller_key_retention_ms: u64,
    /// How long replies are kept under generated request ids, in milliseconds.
    pub generated_id_retention_ms: u64,
    /// The most producers that a partition keeps.
    pub producers_max: usize,
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self {
            body_bytes_max: 1 << 20,
            deadline_ms_max: 10_000,
            caller_key_retention_ms: 24 * 60 * 60 * 1_000,
            generated_id_retention_ms: 5 * 60 * 1_000,
            producers_max: 4_096,
        }
    }
}
