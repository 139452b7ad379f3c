//! The requests and responses between nodes, encoded with postcard.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_api::{
    Acknowledgement, BackupResponse, CallError, ClusterChangeError, CommandReply, DeadLetter,
    DeferredCommand, DeployError, DrainResponse, EntitySnapshot, EntityStatus, EntityTimer,
    EventPage, FeedPage, FeedQuery, LeasedEvent, NodeCounters, ProblemsBySubscription, ReplicaRead,
    SubscriptionStatus, TargetPlacement, TracedCommand, ViewError,
};
use stead_consensus::GroupStatus;
use stead_model::{
    Address, ComponentHash, EffectId, EntityId, EntityType, EntryId, LogIndex, NodeId, PartitionId,
    Query, RequestId, SequenceNumber, SubscriptionId, Term, TimerFailure, TraceId,
};
use stead_node::TypeChange;
use stead_placement::Step;
use stead_views::{CopyPart, CopyRequest};

use super::command::Command;
use crate::{
    metadata::{format_level::LevelReport, view_changes::ViewChange},
    operations::{node_details::NodeDetails, node_health::NodeHealth},
};

/// A request to another node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    // To the leader of an entity's partition:
    /// Handle a command.
    Command(Command),
    /// Handle consecutive messages from one entity to another. The response is to the last one that the entity
    /// has accepted or rejected.
    PipelinedMessages(Vec<Command>),
    /// Answer a query.
    Query(Query),
    /// Return events of an entity.
    Events { address: Address, from: u64, to: u64, count_max: u64 },
    /// Return what became of a deferred command.
    DeferredCommand { address: Address, request_id: RequestId, wait_ms: u64 },
    /// Return events of a partition.
    Feed(FeedQuery),
    /// Return the commands in partitions that the receiver leads, if they belong to one of the traces.
    Trace { partitions: Vec<PartitionId>, ids: Vec<TraceId>, count_max: u64 },
    /// Return an entity's latest snapshot.
    Snapshot(Address),
    /// Take a snapshot of an entity.
    TakeSnapshot(Address),
    /// Return an entity's status.
    EntityStatus(Address),
    /// Return an entity's timers.
    Timers(Address),
    /// Cancel the entity's timer with this name.
    CancelTimer(Address, String),
    /// List dead letters of partitions that the receiver leads.
    DeadLetters { partitions: Vec<PartitionId>, of: Option<SubscriptionId>, count_max: u64 },
    /// How far subscriptions have read the events of some partitions.
    Subscriptions { partitions: Vec<PartitionId> },
    /// Drop a dead letter that the entity sent, or send it again.
    ResolveDeadLetter { from: Address, id: EffectId, is_retried: bool },
    /// List entities in partitions that the receiver leads.
    Entities {
        partitions: Vec<PartitionId>,
        entity_type: EntityType,
        after: Option<EntityId>,
        count_max: u64,
    },

    // To the leader of any partition:
    /// Carry out a step of placement.
    PlacementStep(Step),

    // To the leader of the metadata partition:
    /// Deploy, roll back or undeploy a type.
    ChangeType(TypeChange),
    /// Deploy or delete a view.
    ChangeView(ViewChange),
    /// Start to drain a node.
    Drain { node: NodeId, force: bool },
    /// Cancel the drain of a node.
    CancelDrain { node: NodeId },
    /// Remove lost nodes from the cluster for good.
    RemoveNodes(BTreeSet<NodeId>),
    /// Return where placement wants the replicas.
    TargetPlacements,

    // To any node:
    /// Return a part of a stored component, from an offset on.
    Component { component: ComponentHash, offset: u64 },
    /// Fetch a component from the sender, and store it.
    StoreComponent(ComponentHash),
    /// Wait until all types up to this change of the metadata are loaded.
    SyncTypes { through: SequenceNumber },
    /// Return the status of the receiver's replicas.
    GroupStatuses,
    /// Return the receiver's health.
    NodeHealth,
    /// Return whether the sender may be in the cluster with the data that it has.
    CheckAdmission,
    /// Stop communicating with nodes that are about to be removed.
    RejectMessagesOf(BTreeSet<NodeId>),
    /// Make the receiver the only voter of a partition that lost its quorum.
    ForceSingleVoter { partition: PartitionId, lost: NodeId, above: Term },
    /// Create a partition anew, of which no replica is left.
    BootstrapGroup { partition: PartitionId },
    /// Return the receiver's counters.
    NodeCounters,
    /// Lease events that the receiver's partitions offer to a consumer group.
    LeaseEvents { group: SubscriptionId, count_max: u64 },
    /// Acknowledge leased events.
    Acknowledge { group: SubscriptionId, acknowledgements: Vec<Acknowledgement> },
    /// Return the format levels that the receiver knows.
    FormatLevel,

    // Since `FormatLevel::BACKUP`:
    /// Retain the log that a backup has not copied yet.
    RetainLog { copied_through: BTreeMap<PartitionId, LogIndex> },
    /// Pause deliveries.
    BeginCut { id: u64 },
    /// Resume deliveries.
    EndCut { id: u64 },
    /// Return the last committed entry of each partition that the receiver leads.
    Commits,
    /// Read a replica for a backup.
    ReadReplica(PartitionId, ReplicaRead),

    // Since `FormatLevel::HANDOVER`:
    /// Return the receiver's health and details.
    NodeDetails,
    /// Return a part of the receiver's copy of a view.
    ViewCopy(CopyRequest),

    // Since `FormatLevel::READERS`:
    /// Return the problems of subscriptions that the receiver has counted.
    SubscriptionProblems,
    /// Keep the header `tracestate` of some traces, and handle an encoded request that belongs to them.
    WithTraceStates { states: Vec<(TraceId, String)>, request: Bytes },

    // Since `FormatLevel::DELETIONS`:
    /// Replace an entity's snapshot by one that is computed from all its events.
    DiscardSnapshot(Address),
    /// Return an entity's timers whose commands have failed.
    TimerFailures(Address),
}

/// The response to a request of the corresponding kind.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Response {
    /// To `Command` and `PipelinedMessages`.
    Command(Result<CommandReply, CallError>),
    Query(Result<Vec<u8>, CallError>),
    Events(Result<EventPage, CallError>),
    DeferredCommand(Result<Option<DeferredCommand>, CallError>),
    Feed(Result<Option<FeedPage>, CallError>),
    Trace(Result<Vec<TracedCommand>, CallError>),
    Snapshot(Result<Option<EntitySnapshot>, CallError>),
    SnapshotTaken(Result<EntitySnapshot, CallError>),
    EntityStatus(Result<EntityStatus, CallError>),
    Timers(Result<Vec<EntityTimer>, CallError>),
    TimerCancelled(Result<bool, CallError>),
    DeadLetters(Result<Vec<DeadLetter>, CallError>),
    Subscriptions(Result<Vec<SubscriptionStatus>, CallError>),
    DeadLetterResolved(Result<bool, CallError>),
    Entities(Result<Vec<EntityId>, CallError>),
    PlacementStep(Result<(), String>),
    /// The sequence number of the change in the metadata.
    TypeChanged(Result<SequenceNumber, DeployError>),
    /// The version that is deployed after the change.
    ViewChanged(Result<Option<SequenceNumber>, ViewError>),
    /// To `Drain` and `CancelDrain`.
    Drain(Result<DrainResponse, ClusterChangeError>),
    NodesRemoved(Result<(), ClusterChangeError>),
    /// `None` if the receiver doesn't run placement.
    TargetPlacements(Option<Vec<(PartitionId, TargetPlacement)>>),
    /// `None` if the component isn't stored on the receiver.
    Component(Option<ComponentPart>),
    ComponentStored(Result<(), DeployError>),
    /// Whether the types are loaded.
    TypesSynced(bool),
    GroupStatuses(Vec<(PartitionId, GroupStatus)>),
    NodeHealth(NodeHealth),
    /// Whether the sender may be in the cluster.
    Admission(bool),
    MessagesRejected(()),
    /// To `ForceSingleVoter` and `BootstrapGroup`.
    GroupRecovered(Result<(), String>),
    /// The receiver did not execute the request, and why.
    Refused(String),
    NodeCounters(NodeCounters),
    LeasedEvents(Vec<LeasedEvent>),
    /// How many of the events were waiting for their acknowledgement.
    Acknowledged(u64),
    FormatLevel(LevelReport),
    LogRetained(()),
    /// Whether deliveries have been paused since `BeginCut`.
    Paused(bool),
    Commits(Vec<(PartitionId, EntryId)>),
    ReplicaData(Result<BackupResponse, CallError>),
    NodeDetails(NodeHealth, NodeDetails),
    ViewCopy(CopyPart),
    SubscriptionProblems(ProblemsBySubscription),
    SnapshotDiscarded(Result<bool, CallError>),
    TimerFailures(Result<Vec<TimerFailure>, CallError>),
}

/// A part of a component.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ComponentPart {
    /// The bytes from the requested offset on.
    pub bytes: Bytes,
    /// The size of the whole component.
    pub total_bytes: u64,
}

/// A closure that takes the content out of one kind of [`Response`], for
/// `RpcClient::call`.
macro_rules! expect_response {
    ($kind:ident) => {
        |response| match response {
            $crate::rpc::messages::Response::$kind(content) => Some(content),
            _ => None,
        }
    };
}
pub(crate) use expect_response;

/// Encodes a request together with the time that the receiver has for it.
pub fn encode_request(request: &Request, timeout: Duration) -> Bytes {
    let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
    encode(&(timeout_ms, request))
}

/// Decodes what [`encode_request`] returned.
///
/// # Errors
/// Why the bytes are no request.
pub fn decode_request(bytes: &[u8]) -> Result<(Request, Duration), String> {
    let (timeout_ms, request) = decode(bytes)?;
    Ok((request, Duration::from_millis(timeout_ms)))
}

/// Encodes a response.
pub fn encode_response(response: &Response) -> Bytes {
    encode(response)
}

/// Decodes what [`encode_response`] returned.
///
/// # Errors
/// Why the bytes are no response.
pub fn decode_response(bytes: &[u8]) -> Result<Response, String> {
    decode(bytes)
}

fn encode(message: &impl Serialize) -> Bytes {
    postcard::to_stdvec(message).expect("messages have no type that postcard refuses").into()
}

fn decode<'de, T: Deserialize<'de>>(bytes: &'de [u8]) -> Result<T, String> {
    match postcard::take_from_bytes(bytes) {
        Ok((message, [])) => Ok(message),
        Ok((_, rest)) => Err(format!("the message has {} surplus bytes", rest.len())),
        Err(error) => Err(format!("the message can't be decoded: {error}")),
    }
}

#[cfg(test)]
mod tests;
