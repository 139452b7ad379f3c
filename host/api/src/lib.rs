//! The service interface between a node or cluster and its callers: ingress, admin API
//! and command line.
//!
//! [`Service`] is the whole interface. It has one trait for each subject, in the file with that subject's types.
//! The ingress depends on this crate alone, so its tests run against a fake service. The types are also the JSON
//! of the admin API.
#![forbid(unsafe_code)]

mod backup;
mod batches;
mod calls;
mod cluster_changes;
mod cluster_status;
mod collections;
mod consumer_groups;
mod deployments;
mod entities;
mod feed;
mod standby;
mod status;
mod subscription_problems;
mod subscriptions;
mod timers;
mod traces;
mod view_number;
mod views;

pub use backup::{BackupRequest, BackupResponse, CollectionsPart, Cut, ReplicaRead};
pub use batches::{BatchService, ProducerStatus, Run, RunReply, RunResult};
pub use calls::{
    CallError, CallService, CommandReply, DeferredCommand, Freshness, LocalReply, PossibleRecord,
};
pub use cluster_changes::{
    ClusterChangeError, ClusterService, CreatedCluster, DrainResponse, PreferredRegions,
    QuorumRecoveryReport, QuorumRecoveryRequest, RecoveredPartition, ReplicaLog, SkippedPartition,
};
pub use cluster_status::{
    ClusterNode, ClusterPartition, ClusterStatus, DomainKind, FatalLoss, MachineMajority,
    MeasuredRoundTrip, NodeLiveness, QuorumLoss, RegionTraffic, ReplicaMove, TargetPlacement,
};
pub use collections::{
    CollectionCall, CollectionError, CollectionEvent, CollectionEvents, CollectionFuture,
    CollectionMember, CollectionService, CollectionStatus, CollectionsStatus, FollowedKeys,
    KeyPage, KeyRange, KeyUpdate, KeyValue,
};
pub use consumer_groups::{AckId, AckIdError, Acknowledgement, LeasedEvent};
pub use deployments::{ComponentInfo, DeployError, DeployedType, TypeService, VersionInfo};
pub use entities::{EntityService, EntitySnapshot, EntityStatus, EventPage, StoredEvent};
pub use feed::{FeedEvent, FeedPage, FeedQuery, FeedService};
pub use standby::{
    ClusterRole, PEER_MESSAGE_BYTES_MAX, PeerError, PeerLink, Promotion, StandbyError,
    StandbyService, StandbyStatus,
};
pub use status::{NodeCounters, NodeStatus, PRIVATE_DETAIL, StatusService};
pub use subscription_problems::{ProblemCount, ProblemsBySubscription, SubscriptionProblems};
pub use subscriptions::{DeadLetter, SubscriptionReport, SubscriptionService, SubscriptionStatus};
pub use timers::{EntityTimer, TimerReport};
pub use traces::{Cause, PendingRequest, SenderKind, TracedCommand};
pub use view_number::{exact_real, whole_number};
pub use views::{
    LiveQuery, LiveRows, SourceField, ViewError, ViewParameter, ViewQuery, ViewService, ViewState,
    ViewStatus,
};

/// A node, alone or in a cluster, as its callers see it.
///
/// The methods return `BoxFuture` instead of using `async_trait`. The bounds that it adds make the compiler prove
/// for each method anew that all parts of a node are `Send`, which took most of the time to check `stead-cluster`.
pub trait Service:
    CallService
    + BatchService
    + TypeService
    + EntityService
    + FeedService
    + SubscriptionService
    + ViewService
    + CollectionService
    + StatusService
    + ClusterService
    + StandbyService
    + Send
    + Sync
    + 'static
{
}

impl<S> Service for S where
    S: CallService
        + BatchService
        + TypeService
        + EntityService
        + FeedService
        + SubscriptionService
        + ViewService
        + CollectionService
        + StatusService
        + ClusterService
        + StandbyService
        + Send
        + Sync
        + 'static
{
}
