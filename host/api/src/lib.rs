//! The service interface between a node or cluster and its callers: ingress, admin API
//! and command line.
//!
//! [`Service`] is the whole interface. The ingress depends on this crate alone, so its
//! tests run against a fake service. The types are also the JSON of the admin API.
#![forbid(unsafe_code)]

mod backup;
mod calls;
mod cluster_changes;
mod cluster_status;
mod consumer_groups;
mod deployments;
mod feed;
mod history;
mod status;
mod subscription_problems;
mod traces;
mod view_number;
mod views;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    ops::RangeInclusive,
    sync::Arc,
    time::Instant,
};

use futures::future::BoxFuture;
use stead_model::{
    Address, Command, ComponentHash, EffectId, EntityId, EntityType, EventNames, Manifest, NodeId,
    Query, RequestId, SequenceNumber, SubscriptionChange, SubscriptionId, TimerFailure, TraceId,
    TypeVersion, ViewName,
};

pub use backup::{BackupRequest, BackupResponse, Cut, ReplicaRead};
pub use calls::{CallError, CommandReply, DeferredCommand, PossibleRecord};
pub use cluster_changes::{
    ClusterChangeError, CreatedCluster, DrainResponse, QuorumRecoveryReport, QuorumRecoveryRequest,
    RecoveredPartition, ReplicaLog, SkippedPartition,
};
pub use cluster_status::{
    ClusterNode, ClusterPartition, ClusterStatus, MachineMajority, NodeLiveness, QuorumLoss,
    ReplicaMove, TargetPlacement,
};
pub use consumer_groups::{AckId, AckIdError, Acknowledgement, LeasedEvent};
pub use deployments::{ComponentInfo, DeployError, DeployedType, VersionInfo};
pub use feed::{FeedEvent, FeedPage, FeedQuery};
pub use history::{EntitySnapshot, EventPage, StoredEvent};
pub use status::{
    DeadLetter, EntityStatus, EntityTimer, NodeCounters, NodeStatus, PRIVATE_DETAIL,
    SubscriptionStatus, TimerReport,
};
pub use subscription_problems::{
    ProblemCount, ProblemsBySubscription, SubscriptionProblems, SubscriptionReport,
};
pub use traces::{Cause, PendingRequest, SenderKind, TracedCommand};
pub use view_number::{exact_real, whole_number};
pub use views::{
    LiveQuery, LiveRows, SourceField, ViewError, ViewParameter, ViewQuery, ViewState, ViewStatus,
};

/// A node, alone or in a cluster, as its callers see it.
///
/// The methods return `BoxFuture` instead of using `async_trait`. The bounds that it adds make the compiler prove
/// for each method anew that all parts of a node are `Send`, which took most of the time to check `stead-cluster`.
pub trait Service: Send + Sync + 'static {
    /// Sends a command to its entity and returns the reply once the outcome is
    /// committed. Responds within the deadline.
    fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommandReply, CallError>>;

    /// Sends a query to its entity. Responds within the deadline.
    fn query(&self, query: Query, deadline: Instant) -> BoxFuture<'_, Result<Vec<u8>, CallError>>;

    /// Returns the ingress address of the node that leads an entity, if that is another node. A
    /// loopback address is valid only for clients on this machine.
    fn other_leader(&self, address: &Address) -> Option<SocketAddr>;

    /// Returns the deployed types. The list is replaced as a whole, so `Arc::ptr_eq`
    /// detects a change.
    fn types(&self) -> Arc<Vec<Arc<DeployedType>>>;

    /// Checks that this node has loaded all deployed types from the cluster's metadata.
    /// Only then is a type that [`Self::types`] lacks certainly not deployed. Call this
    /// before `types`, not after.
    ///
    /// # Errors
    /// [`CallError::Unavailable`] while the node is still loading them.
    fn check_types_synced(&self) -> Result<(), CallError> {
        Ok(())
    }

    /// Returns all versions of a type.
    fn versions(&self, entity_type: &EntityType) -> Result<Vec<VersionInfo>, DeployError>;

    /// Validates, compiles and stores a component, and returns its description.
    fn upload(&self, component: bytes::Bytes) -> BoxFuture<'_, Result<ComponentInfo, DeployError>>;

    /// Deploys an uploaded component as a new version of a type. If the component is
    /// the current one, only the manifest changes.
    fn deploy(
        &self,
        component: ComponentHash,
        manifest: Manifest,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>>;

    /// Makes an earlier version of a type the current one.
    fn rollback(
        &self,
        entity_type: EntityType,
        version: TypeVersion,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>>;

    /// Stops serving a type. Its entities' journals are kept.
    fn undeploy(&self, entity_type: EntityType) -> BoxFuture<'_, Result<(), DeployError>>;

    /// Returns at most `count_max` events of an entity.
    fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<EventPage, CallError>>;

    /// Waits until the entity may have events after `after`. It may also return early:
    /// read the events, then wait again.
    fn wait_for_events(&self, address: Address, after: SequenceNumber) -> BoxFuture<'_, ()>;

    /// Returns what became of a deferred command. Waits for its result, for `wait_ms` at most. `None` if no
    /// such command was accepted, or its result isn't kept any more.
    fn deferred_command(
        &self,
        address: Address,
        request_id: RequestId,
        wait_ms: u64,
    ) -> BoxFuture<'_, Result<Option<DeferredCommand>, CallError>>;

    /// Returns events of a partition in the order of its log. `None` if the position was lost with a
    /// quorum, so that the reader has to start again.
    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>>;

    /// Returns at most `count_max` commands that belong to one of the traces, ordered by time.
    fn trace(
        &self,
        ids: Vec<TraceId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<TracedCommand>, CallError>>;

    /// Returns an entity's latest stored snapshot.
    fn snapshot(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Option<EntitySnapshot>, CallError>>;

    /// Takes a snapshot of an entity and waits until it is stored.
    fn take_snapshot(&self, address: Address) -> BoxFuture<'_, Result<EntitySnapshot, CallError>>;

    /// Replaces an entity's snapshot by one that is computed from all its events. Returns whether it had a snapshot.
    fn discard_snapshot(&self, address: Address) -> BoxFuture<'_, Result<bool, CallError>>;

    /// Returns an entity's timers whose commands have failed.
    fn timer_failures(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Vec<TimerFailure>, CallError>>;

    /// Returns an entity's timers, by name.
    fn timers(&self, address: Address) -> BoxFuture<'_, Result<Vec<EntityTimer>, CallError>>;

    /// Cancels a timer of an entity. Returns whether the entity had it.
    fn cancel_timer(
        &self,
        address: Address,
        name: String,
    ) -> BoxFuture<'_, Result<bool, CallError>>;

    /// Returns at most `count_max` dead letters of all partitions. `of` selects those of one subscription.
    fn dead_letters(
        &self,
        of: Option<SubscriptionId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<DeadLetter>, CallError>>;

    /// Returns how far the subscriptions of deployed types have read the events of each partition.
    fn subscriptions(&self) -> BoxFuture<'_, Result<Vec<SubscriptionStatus>, CallError>>;

    /// Returns the problems that the nodes have counted. Those of nodes that don't respond are missing.
    fn subscription_problems(&self) -> BoxFuture<'_, ProblemsBySubscription> {
        Box::pin(async { ProblemsBySubscription::new() })
    }

    /// Returns the names of a type's events, as far as this node knows them.
    fn event_names(&self, entity_type: &EntityType) -> Arc<EventNames> {
        let _ = entity_type;
        Arc::new(EventNames::of_undeployed_type())
    }

    /// Pauses, resumes, resets or skips a subscription of a type.
    fn change_subscription(
        &self,
        entity_type: EntityType,
        name: String,
        change: SubscriptionChange,
    ) -> BoxFuture<'_, Result<(), DeployError>> {
        let (id, _) = (SubscriptionId::new(&entity_type, &name), change);
        Box::pin(async { Err(DeployError::UnknownSubscription(id)) })
    }

    /// Leases at most `count_max` events of a consumer group. Doesn't wait for events.
    fn lease_events(
        &self,
        group: SubscriptionId,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<LeasedEvent>, CallError>> {
        let _ = (group, count_max);
        Box::pin(async { Err(CallError::unavailable("this node has no consumer groups")) })
    }

    /// Acknowledges events of a consumer group. Returns how many of them were still waiting for that.
    fn acknowledge(
        &self,
        group: SubscriptionId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> BoxFuture<'_, Result<u64, CallError>> {
        let _ = (group, acknowledgements);
        Box::pin(async { Err(CallError::unavailable("this node has no consumer groups")) })
    }

    /// Drops a dead letter that an entity sent, or sends it again. Returns whether it exists.
    fn resolve_dead_letter(
        &self,
        from: Address,
        id: EffectId,
        is_retried: bool,
    ) -> BoxFuture<'_, Result<bool, CallError>>;

    /// Returns an entity's status.
    fn entity_status(&self, address: Address) -> BoxFuture<'_, Result<EntityStatus, CallError>>;

    /// Lists at most `count_max` entities of a type, ordered by id, starting behind
    /// `after`.
    fn entities(
        &self,
        entity_type: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<EntityId>, CallError>>;

    /// Deploys a view: `sql` is the content of its file. Returns the view's version once it is stored. Each
    /// node then builds it, and replaces an earlier version when the new one has read all events.
    fn deploy_view(
        &self,
        name: ViewName,
        sql: String,
    ) -> BoxFuture<'_, Result<SequenceNumber, ViewError>> {
        Box::pin(async move {
            let _ = (name, sql);
            Err(ViewError::Unavailable("this node has no views".into()))
        })
    }

    /// Deletes a view.
    fn delete_view(&self, name: ViewName) -> BoxFuture<'_, Result<(), ViewError>> {
        Box::pin(async move { Err(ViewError::UnknownView { name, known: Vec::new() }) })
    }

    /// Returns the status of the views on this node, by name.
    fn views(&self) -> Vec<ViewStatus> {
        Vec::new()
    }

    /// Returns how many entities this node's copy of a view ignores.
    fn ignored_entities(&self, name: &ViewName) -> u64 {
        let _ = name;
        0
    }

    /// Returns the types whose events a view has, or will have in its next version.
    fn view_sources(&self, name: &ViewName) -> Result<Vec<EntityType>, ViewError> {
        let _ = name;
        Ok(Vec::new())
    }

    /// Queries this node's copy of a view. Returns the rows as a JSON array of objects. They include all events
    /// that the entities in `after` have now.
    fn query_view(
        &self,
        name: ViewName,
        query: ViewQuery,
        after: Vec<Address>,
    ) -> BoxFuture<'_, Result<Vec<u8>, ViewError>> {
        Box::pin(async move {
            let _ = (query, after);
            Err(ViewError::UnknownView { name, known: Vec::new() })
        })
    }

    /// Follows a query of this node's copy of a view.
    fn follow_view(&self, query: LiveQuery) -> BoxFuture<'_, Result<LiveRows, ViewError>> {
        Box::pin(async { Err(ViewError::UnknownView { name: query.view, known: Vec::new() }) })
    }

    /// Reads data for a backup.
    fn backup(&self, request: BackupRequest) -> BoxFuture<'_, Result<BackupResponse, CallError>> {
        let _ = request;
        Box::pin(async { Err(CallError::unavailable("this node has no journal")) })
    }

    /// Returns this node's status.
    fn node_status(&self) -> NodeStatus;

    /// Returns the counters of all alive nodes of this node's cluster, by node id. Without a
    /// cluster, that is this node alone. `None` if a node doesn't respond.
    fn counters(&self) -> BoxFuture<'_, BTreeMap<String, Option<NodeCounters>>>;

    /// Returns the status of this node's cluster. It is empty if the node is in none.
    fn cluster_status(&self) -> BoxFuture<'_, ClusterStatus> {
        Box::pin(async move { ClusterStatus::default() })
    }

    /// Creates a cluster of this node and the other new nodes, unless this node is in a cluster or finds one.
    fn create_cluster(&self) -> BoxFuture<'_, Result<CreatedCluster, ClusterChangeError>> {
        Box::pin(async { Err(ClusterChangeError::not_clustered()) })
    }

    /// Whether this node started without data, and the cluster has not had all its replicas since.
    fn awaits_replicas(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }

    /// Starts to drain a node: its leaderships and then its replicas move to other
    /// nodes. Without `force`, this is refused if too few nodes would remain for the
    /// target number of replicas.
    fn drain(
        &self,
        node: NodeId,
        force: bool,
    ) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move {
            let _ = (node, force);
            Err(ClusterChangeError::not_clustered())
        })
    }

    /// Cancels the drain of a node.
    fn undrain(&self, node: NodeId) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move {
            let _ = node;
            Err(ClusterChangeError::not_clustered())
        })
    }

    /// Removes nodes that are lost for good, and restores the quorum of partitions that
    /// lost it with them. Without `accept_data_loss`, only reports what would happen.
    fn recover_quorum(
        &self,
        request: QuorumRecoveryRequest,
    ) -> BoxFuture<'_, Result<QuorumRecoveryReport, ClusterChangeError>> {
        Box::pin(async move {
            let _ = request;
            Err(ClusterChangeError::not_clustered())
        })
    }

    /// Blocks all traffic between this node and `nodes`, and no others, to simulate a
    /// network fault. Refused unless the node was started with fault injection.
    fn set_blocked_nodes(&self, nodes: BTreeSet<NodeId>) -> Result<(), ClusterChangeError> {
        let _ = nodes;
        Err(ClusterChangeError::not_clustered())
    }
}
