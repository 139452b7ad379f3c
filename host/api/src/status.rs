//! The status of a node.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::TimestampMs;
use utoipa::ToSchema;

use crate::ClusterStatus;

/// Reports the status of this node and its cluster.
pub trait StatusService {
    /// Returns this node's status.
    fn node_status(&self) -> NodeStatus;

    /// Returns the counters of all alive nodes of this node's cluster, by node id. Without a
    /// cluster, that is this node alone. `None` if a node doesn't respond.
    fn counters(&self) -> BoxFuture<'_, BTreeMap<String, Option<NodeCounters>>>;

    /// Returns the status of this node's cluster. It is empty if the node is in none.
    fn cluster_status(&self) -> BoxFuture<'_, ClusterStatus>;

    /// Whether this node started without data, and the cluster has not had all its replicas since.
    fn awaits_replicas(&self) -> BoxFuture<'_, bool>;
}

/// Begins the end of a node's problem that names an entity. Health checks need no token, so they omit that end.
pub const PRIVATE_DETAIL: &str = "; for example ";

/// The status of a node. Counters start at zero when the node starts.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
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
    #[schema(value_type = u64)]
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

/// The counters of a node that explain its throughput. They start at zero when the node starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct NodeCounters {
    /// When the node started.
    #[schema(value_type = u64)]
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
