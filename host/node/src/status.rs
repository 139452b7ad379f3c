//! The status of a node, from the counters of its partitions and its journal.

use stead_api::NodeStatus;
use stead_journal::{JournalStatus, RecoveryReport};
use stead_model::{NodeId, PartitionCount, TimestampMs};
use stead_partition::Counters;

use crate::cpu_time::process_cpu_time;

pub(crate) struct StatusInputs<'a> {
    pub node: NodeId,
    pub directory: &'a std::path::Path,
    pub started_at: TimestampMs,
    pub recovery: &'a RecoveryReport,
    pub journal: JournalStatus,
    pub partitions: PartitionCount,
    pub types: usize,
    pub is_stopping: bool,
    /// Problems other than the journal's. They don't keep the node from being ready.
    pub problems: Vec<String>,
}

pub(crate) fn node_status(inputs: StatusInputs<'_>, counters: &Counters) -> NodeStatus {
    let mut problems = inputs.journal.problems;
    // With a full disk, the node still serves reads. With a type that it can't load, it serves the others.
    let ready = !inputs.is_stopping && !inputs.journal.has_failed;
    let disk = rustix::fs::statvfs(inputs.directory).ok();
    if inputs.is_stopping {
        problems.push("the node is stopping".into());
    }
    problems.extend(inputs.problems);
    problems.extend(snapshot_mismatches(counters));
    NodeStatus {
        node: inputs.node.to_string(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ready,
        problems,
        started_at: inputs.started_at,
        recovery_ms: inputs.recovery.duration_ms,
        recovery_entries: inputs.recovery.entries_applied,
        partitions: inputs.partitions.get(),
        types: inputs.types as u64,
        active_entities: counters.active,
        queued_requests: counters.queued,
        pending_messages: counters.pending_effects,
        guest_memory_bytes: counters.memory_bytes,
        journal_bytes: inputs.journal.bytes,
        unapplied_entries: inputs.journal.unapplied as u64,
        resident_bytes: resident_bytes().unwrap_or_default(),
        disk_bytes: disk.as_ref().map_or(0, |disk| disk.f_blocks * disk.f_frsize),
        disk_free_bytes: disk.map_or(0, |disk| disk.f_bavail * disk.f_frsize),
        commands: counters.commands,
        messages: counters.messages,
        timer_commands: counters.timer_commands,
        queries: counters.queries,
        events: counters.events,
        rejections: counters.rejections,
        faults: counters.faults,
        activations: counters.activations,
        replayed_events: counters.replayed_events,
        snapshots: counters.snapshots,
        log_entries: counters.log_entries,
        log_fsyncs: inputs.journal.log_commits,
        cpu_time_us: cpu_time_us(),
    }
}

#[cfg(target_os = "macos")]
fn resident_bytes() -> Option<u64> {
    u64::try_from(memory_stats::memory_stats()?.physical_mem).ok()
}

#[cfg(not(target_os = "macos"))]
fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib: u64 = status.split_once("VmRSS:")?.1.split_whitespace().next()?.parse().ok()?;
    Some(kib << 10)
}

pub(crate) fn cpu_time_us() -> u64 {
    u64::try_from(process_cpu_time().as_micros()).unwrap_or(u64::MAX)
}

/// The problem that a replay gave another state, if so.
pub(crate) fn snapshot_mismatches(counters: &Counters) -> Option<String> {
    let count = counters.snapshot_mismatches;
    (count > 0).then(|| {
        format!(
            "{count} times, replaying the events of an entity gave another state; the log names \
             the entities, and `stead why` says what to do"
        )
    })
}
