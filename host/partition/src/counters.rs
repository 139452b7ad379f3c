//! The counters of a partition.

use std::ops::Add;

/// What a partition has done on this node, and what it holds now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Commands handled.
    pub commands: u64,
    /// Commands that messages, responses and subscriptions sent.
    pub messages: u64,
    /// Commands that timers sent.
    pub timer_commands: u64,
    /// Queries answered.
    pub queries: u64,
    /// Events recorded.
    pub events: u64,
    /// Commands and queries that an entity rejected.
    pub rejections: u64,
    /// Commands whose reply was recorded already.
    pub duplicate_requests: u64,
    /// Guest calls that failed.
    pub faults: u64,
    /// Entities loaded into memory.
    pub activations: u64,
    /// Events replayed by activations.
    pub replayed_events: u64,
    /// Entities evicted from memory.
    pub passivations: u64,
    /// Entries proposed to the log. The engine itself doesn't count them.
    pub log_entries: u64,
    /// Snapshots appended to the log.
    pub snapshots: u64,
    /// Snapshots that differed from a second replay.
    pub snapshot_mismatches: u64,
    /// Entities in memory now.
    pub active: u64,
    /// Requests in mailboxes now.
    pub queued: u64,
    /// Linear memory of all instances now.
    pub memory_bytes: u64,
    /// Effects that aren't completed now. The engine itself doesn't count them.
    pub pending_effects: u64,
    /// Timers whose commands keep failing now. The engine itself doesn't count them.
    pub stuck_timers: u64,
}

impl Counters {
    /// The counters that remain when the engine is dropped.
    #[must_use]
    pub(crate) fn after_term(self) -> Self {
        // The next engine checks snapshots again.
        Self {
            snapshot_mismatches: 0,
            active: 0,
            queued: 0,
            memory_bytes: 0,
            pending_effects: 0,
            stuck_timers: 0,
            ..self
        }
    }
}

impl Add for Counters {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            commands: self.commands + other.commands,
            messages: self.messages + other.messages,
            timer_commands: self.timer_commands + other.timer_commands,
            queries: self.queries + other.queries,
            events: self.events + other.events,
            rejections: self.rejections + other.rejections,
            duplicate_requests: self.duplicate_requests + other.duplicate_requests,
            faults: self.faults + other.faults,
            activations: self.activations + other.activations,
            replayed_events: self.replayed_events + other.replayed_events,
            passivations: self.passivations + other.passivations,
            log_entries: self.log_entries + other.log_entries,
            snapshots: self.snapshots + other.snapshots,
            snapshot_mismatches: self.snapshot_mismatches + other.snapshot_mismatches,
            active: self.active + other.active,
            queued: self.queued + other.queued,
            memory_bytes: self.memory_bytes + other.memory_bytes,
            pending_effects: self.pending_effects + other.pending_effects,
            stuck_timers: self.stuck_timers + other.stuck_timers,
        }
    }
}
