//! The status of an entity and of a node.

use serde::{Deserialize, Serialize};
use stead_model::{EntityType, SequenceNumber, TimestampMs};

/// Begins the end of a node's problem that names an entity. Health checks need no token, so they omit that end.
pub const PRIVATE_DETAIL: &str = "; for example ";

/// The status of an entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct EntityStatus {
    /// The entity.
    pub address: String,
    /// The entity's partition.
    pub partition: u16,
    /// Whether the entity is in memory.
    pub active: bool,
    /// The last sequence number; 0 if the entity has no events.
    pub last_sequence: SequenceNumber,
    /// The sequence number of the latest snapshot.
    pub snapshot_sequence: Option<SequenceNumber>,
    /// The number of requests in the entity's mailbox.
    pub queued_requests: u64,
    /// The number of events that the last activation replayed.
    pub last_replay_events: Option<u64>,
    /// How long that replay took, in microseconds.
    pub last_replay_us: Option<u64>,
    /// The linear memory of the entity's instance. Other entities may share the instance.
    pub instance_memory_bytes: Option<u64>,
    /// Whether the entity has an instance of its own, after its code failed.
    pub quarantined: bool,
    /// How long requests are refused because calls keep reaching their time limit.
    pub circuit_open_ms: Option<u64>,
    /// Why the entity can't be replayed, if so.
    pub replay_error: Option<String>,
    /// How a replay gave another state than the commands, if a check of the type found that.
    pub replay_mismatch: Option<String>,
}

/// The status of a node. Counters start at zero when the node starts.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct NodeStatus {
    /// The node's id, 32 hexadecimal digits.
    pub node: String,
    /// The program's version.
    pub version: String,
    /// Whether the node accepts requests.
    pub ready: bool,
    /// Why the node is not ready, and other problems: failed stores, a full disk.
    pub problems: Vec<String>,
    /// When the node started.
    pub started_at: TimestampMs,
    /// How long recovery took at start, in milliseconds.
    pub recovery_ms: u64,
    /// Log entries that recovery applied again at start.
    pub recovery_entries: u64,
    /// The number of partitions.
    pub partitions: u16,
    /// The number of deployed types.
    pub types: u64,
    /// Entities in memory.
    pub active_entities: u64,
    /// Requests in queues and mailboxes.
    pub queued_requests: u64,
    /// Messages that have no result yet.
    pub pending_messages: u64,
    /// Linear memory of all instances, in bytes.
    pub guest_memory_bytes: u64,
    /// Size of the journal on disk, in bytes.
    pub journal_bytes: u64,
    /// Committed log entries that the stores lack.
    pub unapplied_entries: u64,
    /// Resident memory of the process, in bytes.
    pub resident_bytes: u64,
    /// Size of the data directory's file system, in bytes.
    pub disk_bytes: u64,
    /// Free space on that file system, in bytes.
    pub disk_free_bytes: u64,
    /// Commands handled.
    pub commands: u64,
    /// Commands that messages, responses and subscriptions sent.
    pub messages: u64,
    /// Commands that timers sent.
    pub timer_commands: u64,
    /// Queries handled.
    pub queries: u64,
    /// Events recorded.
    pub events: u64,
    /// Calls that entities rejected.
    pub rejections: u64,
    /// Failures of entities' code.
    pub faults: u64,
    /// Activations of entities.
    pub activations: u64,
    /// Events replayed by activations.
    pub replayed_events: u64,
    /// Snapshots stored.
    pub snapshots: u64,
    /// Log entries that this node proposed as a leader.
    pub log_entries: u64,
    /// Writes to the log, each with one fsync.
    pub log_fsyncs: u64,
    /// CPU time of the node's process, in microseconds.
    pub cpu_time_us: u64,
}

/// A message that isn't sent any more, because its receiver kept failing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct DeadLetter {
    /// Identifies it among those of the sender.
    pub id: String,
    /// The address of the sender.
    pub from: String,
    /// The address of the receiver, or the URL of an HTTP request.
    pub to: String,
    /// The command that the receiver should have got, or the HTTP method.
    pub command: String,
    /// Set if the message is an event of this subscription.
    pub subscription: Option<String>,
    /// How many later events are parked behind it.
    pub parked: u64,
    /// When it became a dead letter.
    pub since: TimestampMs,
    /// The last error.
    pub reason: String,
}

/// How far a subscription or webhook has read the events of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SubscriptionStatus {
    /// The type whose manifest declares it, and its name, as in `customer/orders`.
    pub subscription: String,
    /// The type whose events are sent.
    pub source: EntityType,
    /// The type whose entities get them, or the URL of a webhook.
    pub receiver: String,
    /// Whether no further events are sent at present.
    pub is_paused: bool,
    /// The partition.
    pub partition: u16,
    /// How many events were read from the feed, and not yet accepted by their receivers.
    pub unaccepted: u64,
    /// How many event queues wait for a dead letter to be resolved, or are being requeued.
    pub blocked_queues: u64,
    /// How many events are parked in these queues.
    pub parked: u64,
    /// When the first event was recorded that isn't sent yet. `None` if all are sent.
    pub unsent_since: Option<TimestampMs>,
}

/// A timer of an entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct EntityTimer {
    /// The name, unique within the entity.
    pub name: String,
    /// When the command is due.
    pub due: TimestampMs,
    /// The interval of a repeating timer, in milliseconds.
    pub every_ms: Option<u64>,
    /// The cron expression of a repeating timer.
    pub cron: Option<String>,
    /// The command that the entity gets.
    pub command: String,
}

/// A timer, and how its due command has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct TimerReport {
    /// The timer.
    #[serde(flatten)]
    pub timer: EntityTimer,
    /// How often the partition's leader has sent the command in vain.
    #[serde(default)]
    pub failures: u32,
    /// Why the last attempt failed.
    pub last_error: Option<String>,
}

/// The counters of a node that explain its throughput. They start at zero when the node starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct NodeCounters {
    /// When the node started.
    pub started_at: TimestampMs,
    /// Commands handled.
    pub commands: u64,
    /// Queries handled.
    pub queries: u64,
    /// Log entries that the node proposed as a leader.
    pub log_entries: u64,
    /// Writes to the log, each with one fsync.
    pub log_fsyncs: u64,
    /// CPU time of the node's process, in microseconds.
    pub cpu_time_us: u64,
}
