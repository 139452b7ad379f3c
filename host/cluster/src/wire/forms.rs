//! The form of each type of `stead-api` that travels between nodes.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_api as api;
use stead_model::{
    Address, ComponentHash, EffectId, EntityType, EntryId, FeedPosition, FormatLevel, LogIndex,
    NodeId, PartitionId, ProducerName, ProducerSequence, Rejection, RequestId, SequenceNumber,
    SubscriptionId, TimestampMs, TypeVersion, ViewName,
};

use super::Wire;

/// Defines the form of each API struct with the same name. Names don't travel, but the golden file's values are derived
/// from them. The fields after a semicolon are newer than the form. They don't travel in it, and get their default.
macro_rules! structs {
    ($($(#[$names:meta])? $name:ident { $($field:ident: $kind:ty),* $(,)? $(; $($newer:ident),*)? })*) => {$(
        #[derive(Debug, Clone, Serialize, Deserialize)]
        $(#[$names])?
        pub struct $name {
            $(pub $field: <$kind as Wire>::Form),*
        }

        impl Wire for api::$name {
            type Form = $name;

            fn into_wire(self) -> $name {
                $name { $($field: self.$field.into_wire()),* }
            }

            fn from_wire(form: $name) -> Self {
                Self { $($field: Wire::from_wire(form.$field),)* $($($newer: Default::default()),*)? }
            }
        }
    )*};
}

/// Defines the form of each API enum with the same name. The fields of tuple variants need names here.
macro_rules! enums {
    ($($(#[$names:meta])? $name:ident {
        $($variant:ident $(($($item:ident: $item_kind:ty),*))? $({ $($field:ident: $kind:ty),* })?),* $(,)?
    })*) => {$(
        #[derive(Debug, Clone, Serialize, Deserialize)]
        $(#[$names])?
        pub enum $name {
            $($variant $(($(<$item_kind as Wire>::Form),*))? $({ $($field: <$kind as Wire>::Form),* })?),*
        }

        impl Wire for api::$name {
            type Form = $name;

            fn into_wire(self) -> $name {
                match self {$(
                    Self::$variant $(($($item),*))? $({ $($field),* })? =>
                        $name::$variant $(($($item.into_wire()),*))? $({ $($field: $field.into_wire()),* })?
                ),*}
            }

            fn from_wire(form: $name) -> Self {
                match form {$(
                    $name::$variant $(($($item),*))? $({ $($field),* })? =>
                        Self::$variant $(($(Wire::from_wire($item)),*))? $({ $($field: Wire::from_wire($field)),* })?
                ),*}
            }
        }
    )*};
}

structs! {
    CommandReply { body: Vec<u8>, sequence: SequenceNumber, request: RequestId, replayed: bool }
    ProducerStatus {
        name: ProducerName, sequence: ProducerSequence, partitions: u16, created_at: TimestampMs,
        updated_at: TimestampMs,
    }
    StoredEvent {
        sequence: SequenceNumber, name: String, recorded_at: TimestampMs, version: TypeVersion, body: Vec<u8>,
        cause: Option<api::Cause>,
    }
    EventPage {
        events: Vec<api::StoredEvent>, last_sequence: SequenceNumber, first_stored: SequenceNumber,
        deleted_through: SequenceNumber,
    }
    EntitySnapshot { sequence: SequenceNumber, version: TypeVersion, stored_at: TimestampMs, state: Vec<u8> }
    FeedQuery {
        partition: PartitionId, after: FeedPosition, types: BTreeSet<EntityType>, count_max: u64, bytes_max: u64,
        wait_ms: u64, needs_read_index: bool; needs_drops, shows_dropped
    }
    FeedEvent { position: FeedPosition, address: Address, event: api::StoredEvent }
    FeedPage { events: Vec<api::FeedEvent>, position: FeedPosition, is_last: bool; last_drop }
    AckId { partition: PartitionId, effect: EffectId }
    Acknowledgement { ack_id: api::AckId, rejection: Option<String> }
    LeasedEvent { ack_id: api::AckId, cloud_event: Arc<str> }
    Cut {
        cluster: String, level: FormatLevel, time: TimestampMs, partitions: BTreeMap<PartitionId, (NodeId, EntryId)>,
        components: BTreeMap<ComponentHash, bool>,
    }
    CollectionsPart { content: Bytes, position: Bytes, is_last: bool }
    SubscriptionProblems { skipped: api::ProblemCount, failures: api::ProblemCount }
    TargetPlacement { leader: Option<String>, nodes: Vec<String>, reason: Option<String>, progress: Option<String> }
    #[serde(rename_all = "kebab-case")]
    ProblemCount { count: u64, last_at: Option<TimestampMs>, last_error: Option<String> }
    #[serde(rename_all = "kebab-case")]
    Cause { command: String, sender: api::SenderKind, from: Option<String>, request_id: String, trace_id: String }
    #[serde(rename_all = "kebab-case")]
    TracedCommand {
        span_id: String, parent_id: Option<String>, entity: String, cause: api::Cause, recorded_at: TimestampMs,
        first_sequence: SequenceNumber, events: Vec<String>, rejection: Option<String>,
        pending: Vec<api::PendingRequest>, timers: Vec<api::EntityTimer>,
    }
    #[serde(rename_all = "kebab-case")]
    PendingRequest { to: String, operation: String, dead_letter: Option<String> }
    #[serde(rename_all = "kebab-case")]
    EntityTimer { name: String, due: TimestampMs, every_ms: Option<u64>, cron: Option<String>, command: String }
    #[serde(rename_all = "kebab-case")]
    EntityStatus {
        address: String, partition: u16, active: bool, last_sequence: SequenceNumber,
        snapshot_sequence: Option<SequenceNumber>, queued_requests: u64, last_replay_events: Option<u64>,
        last_replay_us: Option<u64>, instance_memory_bytes: Option<u64>, quarantined: bool,
        circuit_open_ms: Option<u64>, replay_error: Option<String>, replay_mismatch: Option<String>,
    }
    DeadLetter {
        id: String, from: String, to: String, command: String, subscription: Option<String>, parked: u64,
        since: TimestampMs, reason: String,
    }
    #[serde(rename_all = "kebab-case")]
    SubscriptionStatus {
        subscription: String, source: EntityType, receiver: String, is_paused: bool, partition: u16, unaccepted: u64,
        blocked_queues: u64, parked: u64, unsent_since: Option<TimestampMs>,
    }
    #[serde(rename_all = "kebab-case")]
    NodeCounters {
        started_at: TimestampMs, commands: u64, queries: u64, log_entries: u64, log_fsyncs: u64, cpu_time_us: u64,
    }
    #[serde(rename_all = "kebab-case")]
    DrainResponse { node: String, draining: bool, nodes_remaining: u64, warnings: Vec<String> }
}

enums! {
    CallError {
        Rejected(rejection: Rejection),
        UnknownType(name: EntityType),
        UnknownOperation { entity_type: EntityType, kind: Cow<'static, str>, name: String, known: Vec<String> },
        KeyReused(key: RequestId),
        MailboxFull { retry_after_ms: u64 },
        Unavailable { reason: String, retry_after_ms: u64 },
        CircuitOpen { reason: String, retry_after_ms: u64 },
        DiskFull { reason: String, retry_after_ms: u64 },
        OutcomeUnknown { request: RequestId, reason: String },
        DeadlinePassed,
        Guest { incident: String, reason: String },
        ReplayFailed { reason: String },
        LeadersCrashed(nodes: Vec<NodeId>),
        EngineCrashed,
        NotPrimary { primary: Option<String> },
        TooManyProducers(count: u64),
    }
    RunReply {
        Reply { body: Vec<u8>, sequence: SequenceNumber, replayed: bool },
        Duplicate,
    }
    DeployError {
        Component(reason: String),
        Manifest(reason: String),
        UnknownComponent(hash: ComponentHash),
        UnknownType(name: EntityType),
        UnknownVersion(name: EntityType, version: TypeVersion),
        RouteTaken { path: String, owner: EntityType },
        Limit(reason: String),
        Storage(reason: String),
        Stopping,
        UnknownSubscription(id: SubscriptionId),
    }
    ViewError {
        Definition { line: u64, reason: String },
        UnknownView { name: ViewName, known: Vec<String> },
        UnknownQuery { name: String, known: Vec<String> },
        Query(reason: String),
        FileTooLarge(reason: String),
        ResultTooLarge(reason: String),
        TimeLimit(limit_ms: u64),
        Busy,
        Building { events: u64 },
        Limit(reason: String),
        Unavailable(reason: String),
    }
    ClusterChangeError { UnknownNode(reason: String), Refused(reason: String), Unavailable(reason: String) }
    DeferredCommand { Pending, Finished(result: Result<Vec<u8>, Rejection>) }
    ReplicaRead { Entries(after: EntryId, through: LogIndex), OpenExport, Chunk { export: u64, index: u64 } }
    BackupResponse {
        Cut(cut: api::Cut),
        Entries(entries: Vec<Bytes>, last: EntryId),
        Export(id: u64, last: EntryId),
        Bytes(bytes: Bytes),
        Missing,
        CutWithCollections(cut: api::Cut),
        Collections(part: api::CollectionsPart),
    }
    #[serde(rename_all = "kebab-case")]
    SenderKind { Client, Entity, Timer, Response }
}
