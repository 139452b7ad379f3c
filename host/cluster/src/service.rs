//! Implements [`Service`] for a node. Each request goes to the node that can serve it.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    ops::RangeInclusive,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::BoxFuture;
use stead_api::{
    Acknowledgement, BackupRequest, BackupResponse, CallError, ClusterChangeError, ClusterStatus,
    CommandReply, ComponentInfo, CreatedCluster, DeadLetter, DeferredCommand, DeployError,
    DeployedType, DrainResponse, EntitySnapshot, EntityStatus, EntityTimer, EventPage, FeedPage,
    FeedQuery, LeasedEvent, LiveQuery, LiveRows, NodeCounters, NodeStatus, ProblemsBySubscription,
    QuorumRecoveryReport, QuorumRecoveryRequest, Service, SubscriptionStatus, TracedCommand,
    VersionInfo, ViewError, ViewQuery, ViewStatus,
};
use stead_model::{
    Address, Command, ComponentHash, EffectId, EntityId, EntityType, EventNames, FormatLevel,
    Manifest, NodeId, Query, RequestId, SequenceNumber, SubscriptionChange, SubscriptionId,
    TimerFailure, TraceId, TypeVersion, ViewName,
};
use stead_node::{TypeChange, run_blocking};
use stead_views::ViewRules;

use crate::{
    backup,
    cluster::{Cluster, Member},
    handover::options::HandoverMode,
    metadata::view_changes::ViewChange,
    rpc::messages::{Request, expect_response},
};

/// How often a caller polls another node for new events of an entity.
const EVENTS_POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Cluster {
    async fn change_type(&self, change: TypeChange) -> Result<(), DeployError> {
        if self.0.node.partitions().is_stopping() {
            return Err(DeployError::Stopping);
        }
        self.0.core.change_type(change).await.map(drop)
    }

    /// The type after a change. This node has tried to load the current version.
    fn deployed(&self, entity_type: &EntityType) -> Result<Arc<DeployedType>, DeployError> {
        if let Some(error) = self.0.node.deployments().load_error(entity_type) {
            return Err(DeployError::Storage(format!(
                "the type is deployed, but this node can't load it: {error}"
            )));
        }
        let deployed = self.0.core.catalog.deployed_type(entity_type);
        deployed.ok_or_else(|| DeployError::UnknownType(entity_type.clone()))
    }

    /// Why a view can't be queried: `Unavailable` instead of `UnknownView` while this node has not loaded or opened it.
    fn view_error(&self, error: ViewError) -> ViewError {
        let ViewError::UnknownView { name, .. } = &error else { return error };
        if let Err(error) = self.0.core.check_types_synced() {
            return ViewError::Unavailable(error.to_string());
        }
        match self.0.core.deployed_views.current().views.contains_key(name) {
            true => ViewError::Unavailable("the view is being opened".into()),
            false => error,
        }
    }

    /// This node's membership, once it has joined a cluster.
    fn member(&self) -> Result<&Member, ClusterChangeError> {
        let member = self.0.member.as_ref().filter(|member| member.state.cluster().is_some());
        member.ok_or_else(ClusterChangeError::not_clustered)
    }
}

impl Service for Cluster {
    fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommandReply, CallError>> {
        Box::pin(self.0.core.command(command, deadline.into()))
    }

    fn query(&self, query: Query, deadline: Instant) -> BoxFuture<'_, Result<Vec<u8>, CallError>> {
        Box::pin(self.0.core.query(query, deadline.into()))
    }

    fn other_leader(&self, address: &Address) -> Option<SocketAddr> {
        self.0.core.other_leader(address)
    }

    fn types(&self) -> Arc<Vec<Arc<DeployedType>>> {
        self.0.core.catalog.types()
    }

    fn check_types_synced(&self) -> Result<(), CallError> {
        self.0.core.check_types_synced()
    }

    fn versions(&self, entity_type: &EntityType) -> Result<Vec<VersionInfo>, DeployError> {
        self.0.node.deployments().versions(entity_type)
    }

    fn upload(&self, component: bytes::Bytes) -> BoxFuture<'_, Result<ComponentInfo, DeployError>> {
        Box::pin(async move {
            if self.0.node.partitions().is_stopping() {
                return Err(DeployError::Stopping);
            }
            let deployments = Arc::clone(self.0.node.deployments());
            let uploaded = run_blocking(move || deployments.upload(&component)).await;
            uploaded.map_err(DeployError::storage)?
        })
    }

    fn deploy(
        &self,
        component: ComponentHash,
        manifest: Manifest,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>> {
        Box::pin(async move {
            // This also lets a new cluster reach its level before it has entities.
            if !self.0.core.level.reaches(FormatLevel::DELETIONS).await
                && manifest.reads_deletions()
            {
                return Err(DeployError::Limit(needs_deletions_level("the event @deleted")));
            }
            let entity_type = manifest.entity_type.clone();
            self.change_type(TypeChange::Deploy { component, manifest: manifest.into() }).await?;
            self.deployed(&entity_type)
        })
    }

    fn rollback(
        &self,
        entity_type: EntityType,
        version: TypeVersion,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>> {
        Box::pin(async move {
            let change = TypeChange::Rollback { entity_type: entity_type.clone(), version };
            self.change_type(change).await?;
            self.deployed(&entity_type)
        })
    }

    fn undeploy(&self, entity_type: EntityType) -> BoxFuture<'_, Result<(), DeployError>> {
        Box::pin(async move { self.change_type(TypeChange::Undeploy { entity_type }).await })
    }

    fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<EventPage, CallError>> {
        Box::pin(async move {
            let (from, to) = (*range.start(), *range.end());
            let count_max = count_max as u64;
            let request = Request::Events { address: address.clone(), from, to, count_max };
            self.0.core.read(&address, request, expect_response!(Events)).await
        })
    }

    fn wait_for_events(&self, address: Address, _after: SequenceNumber) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let node = &self.0.node;
            let partition = node.partition_count().partition_of(&address);
            if node.consensus().leading_term(partition).borrow().is_some() {
                node.partitions().wait_for_events(&address).await;
            } else {
                tokio::time::sleep(EVENTS_POLL_INTERVAL).await;
            }
        })
    }

    fn deferred_command(
        &self,
        address: Address,
        request_id: RequestId,
        wait_ms: u64,
    ) -> BoxFuture<'_, Result<Option<DeferredCommand>, CallError>> {
        Box::pin(async move {
            let of = address.clone();
            let request = Request::DeferredCommand { address, request_id, wait_ms };
            self.0.core.read(&of, request, expect_response!(DeferredCommand)).await
        })
    }

    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>> {
        Box::pin(self.0.core.feed(query))
    }

    fn trace(
        &self,
        ids: Vec<TraceId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<TracedCommand>, CallError>> {
        Box::pin(self.0.core.trace(ids, count_max))
    }

    fn snapshot(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Option<EntitySnapshot>, CallError>> {
        Box::pin(async move {
            let request = Request::Snapshot(address.clone());
            self.0.core.read(&address, request, expect_response!(Snapshot)).await
        })
    }

    fn take_snapshot(&self, address: Address) -> BoxFuture<'_, Result<EntitySnapshot, CallError>> {
        Box::pin(async move {
            self.0.core.check_type(&address.entity_type)?;
            let request = Request::TakeSnapshot(address.clone());
            self.0.core.read(&address, request, expect_response!(SnapshotTaken)).await
        })
    }

    fn discard_snapshot(&self, address: Address) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move {
            self.0.core.check_type(&address.entity_type)?;
            if !self.0.core.level.reaches(FormatLevel::DELETIONS).await {
                return Err(CallError::unavailable(needs_deletions_level("discarding a snapshot")));
            }
            let request = Request::DiscardSnapshot(address.clone());
            self.0.core.read(&address, request, expect_response!(SnapshotDiscarded)).await
        })
    }

    fn timer_failures(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Vec<TimerFailure>, CallError>> {
        Box::pin(async move {
            if self.0.core.level.report().cluster < FormatLevel::DELETIONS {
                return Ok(Vec::new());
            }
            let request = Request::TimerFailures(address.clone());
            self.0.core.read(&address, request, expect_response!(TimerFailures)).await
        })
    }

    fn timers(&self, address: Address) -> BoxFuture<'_, Result<Vec<EntityTimer>, CallError>> {
        Box::pin(async move {
            let request = Request::Timers(address.clone());
            self.0.core.read(&address, request, expect_response!(Timers)).await
        })
    }

    fn cancel_timer(
        &self,
        address: Address,
        name: String,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move {
            let request = Request::CancelTimer(address.clone(), name);
            self.0.core.read(&address, request, expect_response!(TimerCancelled)).await
        })
    }

    fn dead_letters(
        &self,
        of: Option<SubscriptionId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<DeadLetter>, CallError>> {
        Box::pin(self.0.core.router.dead_letters(of, count_max))
    }

    fn subscriptions(&self) -> BoxFuture<'_, Result<Vec<SubscriptionStatus>, CallError>> {
        Box::pin(self.0.core.router.subscriptions())
    }

    fn subscription_problems(&self) -> BoxFuture<'_, ProblemsBySubscription> {
        Box::pin(self.0.core.subscription_problems())
    }

    fn event_names(&self, entity_type: &EntityType) -> Arc<EventNames> {
        self.0.node.deployments().event_names(entity_type)
    }

    fn change_subscription(
        &self,
        entity_type: EntityType,
        name: String,
        change: SubscriptionChange,
    ) -> BoxFuture<'_, Result<(), DeployError>> {
        Box::pin(self.change_type(TypeChange::Subscription { entity_type, name, change }))
    }

    fn lease_events(
        &self,
        group: SubscriptionId,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<LeasedEvent>, CallError>> {
        Box::pin(self.0.core.consumer_groups.lease(group, count_max))
    }

    fn acknowledge(
        &self,
        group: SubscriptionId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> BoxFuture<'_, Result<u64, CallError>> {
        Box::pin(self.0.core.consumer_groups.acknowledge(group, acknowledgements))
    }

    fn resolve_dead_letter(
        &self,
        from: Address,
        id: EffectId,
        is_retried: bool,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(self.0.core.resolve_dead_letter(from, id, is_retried))
    }

    fn entity_status(&self, address: Address) -> BoxFuture<'_, Result<EntityStatus, CallError>> {
        Box::pin(async move {
            let request = Request::EntityStatus(address.clone());
            self.0.core.read(&address, request, expect_response!(EntityStatus)).await
        })
    }

    fn entities(
        &self,
        entity_type: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<EntityId>, CallError>> {
        Box::pin(self.0.core.router.entities(entity_type, after, count_max))
    }

    fn deploy_view(
        &self,
        name: ViewName,
        sql: String,
    ) -> BoxFuture<'_, Result<SequenceNumber, ViewError>> {
        Box::pin(async move {
            let reads_deletions = |line: &str| line.to_ascii_lowercase().contains("/@deleted");
            if let Some(index) = sql.lines().position(reads_deletions)
                && !self.0.core.level.reaches(FormatLevel::DELETIONS).await
            {
                let reason = needs_deletions_level("the event @deleted");
                return Err(ViewError::Definition { line: index as u64 + 1, reason });
            }
            let rules = match self.0.core.level.reaches(FormatLevel::READERS).await {
                true => ViewRules::Second,
                false => ViewRules::First,
            };
            let sql = rules.mark(&sql)?;
            self.0.views.check(sql.clone()).await?;
            let change = ViewChange::Deploy { name, sql: sql.into() };
            let version = self.0.core.change_view(change).await?;
            version.ok_or_else(|| ViewError::Unavailable("the view was deleted again".into()))
        })
    }

    fn delete_view(&self, name: ViewName) -> BoxFuture<'_, Result<(), ViewError>> {
        Box::pin(
            async move { self.0.core.change_view(ViewChange::Delete { name }).await.map(drop) },
        )
    }

    fn views(&self) -> Vec<ViewStatus> {
        self.0.views.status()
    }

    fn ignored_entities(&self, name: &ViewName) -> u64 {
        self.0.views.ignored_entities(name)
    }

    fn view_sources(&self, name: &ViewName) -> Result<Vec<EntityType>, ViewError> {
        self.0.views.sources(name).map_err(|error| self.view_error(error))
    }

    fn query_view(
        &self,
        name: ViewName,
        query: ViewQuery,
        after: Vec<Address>,
    ) -> BoxFuture<'_, Result<Vec<u8>, ViewError>> {
        Box::pin(async move {
            let rows = self.0.views.query(name, query, &after).await;
            rows.map_err(|error| self.view_error(error))
        })
    }

    fn follow_view(&self, query: LiveQuery) -> BoxFuture<'_, Result<LiveRows, ViewError>> {
        Box::pin(async move {
            let rows = self.0.views.follow(query).await;
            rows.map_err(|error| self.view_error(error))
        })
    }

    fn backup(&self, request: BackupRequest) -> BoxFuture<'_, Result<BackupResponse, CallError>> {
        Box::pin(async move {
            let cluster = match self.0.member.as_ref().map(|member| member.state.cluster()) {
                None => self.0.node.consensus().node_id().to_string(),
                Some(Some(cluster)) => cluster.to_string(),
                Some(None) => {
                    return Err(CallError::unavailable("this node has not joined a cluster"));
                }
            };
            backup::requests::serve(&self.0.core, self.0.node.clock(), cluster, request).await
        })
    }

    fn node_status(&self) -> NodeStatus {
        let mut status = self.0.node.status();
        let mut problems = match &self.0.member {
            Some(member) => member.state.problems(),
            None => Vec::new(),
        };
        problems.extend(self.0.core.type_sync.problem());
        problems
            .extend(self.0.core.details.is_withdrawn().then(|| "the node is about to stop".into()));
        status.ready &= problems.is_empty();
        status.problems.extend(problems);
        status
    }

    fn counters(&self) -> BoxFuture<'_, BTreeMap<String, Option<NodeCounters>>> {
        Box::pin(async move {
            let counters = self.0.core.status.reports.counters().await;
            counters.into_iter().map(|(node, counters)| (node.to_string(), counters)).collect()
        })
    }

    fn cluster_status(&self) -> BoxFuture<'_, ClusterStatus> {
        Box::pin(async move {
            match self.member().ok().and_then(|member| member.state.cluster()) {
                Some(cluster) => ClusterStatus {
                    format_level: self.0.core.level.report().cluster.0,
                    ..self.0.core.status.status(cluster).await
                },
                None => ClusterStatus::default(),
            }
        })
    }

    fn create_cluster(&self) -> BoxFuture<'_, Result<CreatedCluster, ClusterChangeError>> {
        Box::pin(async move {
            let member = self.0.member.as_ref().ok_or_else(|| {
                ClusterChangeError::Refused(
                    "this node runs alone; start it with cluster.enabled=true".into(),
                )
            })?;
            member.state.create_cluster().await
        })
    }

    fn awaits_replicas(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(member) = &self.0.member else { return false };
            if !member.initial_replication.is_pending() {
                return false;
            }
            if member.own_drain.is_marked() {
                // Placement gives the node no replicas yet.
                return true;
            }
            let (core, status) = (&self.0.core, self.cluster_status().await);
            let (deployed, copies) = (core.deployed_views.current().views, self.views());
            let copy = |name: &ViewName| copies.iter().find(|copy| copy.name == *name);
            let views: Vec<_> = deployed.keys().map(copy).collect();
            let hands_over = core.details.handover.mode == HandoverMode::Replicas;
            !member.initial_replication.finish_if_complete(&status, &views, hands_over)
        })
    }

    fn drain(
        &self,
        node: NodeId,
        force: bool,
    ) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move {
            self.member()?;
            self.0.core.drain(node, force).await
        })
    }

    fn undrain(&self, node: NodeId) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move {
            self.member()?;
            self.0.core.cancel_drain(node).await
        })
    }

    fn recover_quorum(
        &self,
        request: QuorumRecoveryRequest,
    ) -> BoxFuture<'_, Result<QuorumRecoveryReport, ClusterChangeError>> {
        Box::pin(async move {
            self.member()?;
            self.0.core.recovery.recover(request).await
        })
    }

    fn set_blocked_nodes(&self, nodes: BTreeSet<NodeId>) -> Result<(), ClusterChangeError> {
        let member = self.0.member.as_ref().ok_or_else(ClusterChangeError::not_clustered)?;
        member.faults.set_blocked(nodes)
    }
}

fn needs_deletions_level(what: &str) -> String {
    format!("{what} needs format level {}: upgrade all nodes", FormatLevel::DELETIONS.0)
}
