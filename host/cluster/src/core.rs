//! The parts of a clustered node that need no sockets, connected to each other. The product and
//! the simulation run the same core.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use stead_api::{
    CallError, ClusterChangeError, CommandReply, DeployError, DrainResponse, FeedPage, FeedQuery,
    Freshness, LocalReply, NodeCounters, Run, RunResult, ViewError,
};
use stead_backup::ReplicaReader;
use stead_collections::Collections;
use stead_consensus::Consensus;
use stead_delivery::{DeliveryGate, DeliveryPause, EffectDelivery, EventLeases};
use stead_egress::{Egress, EgressOptions};
use stead_model::{
    Address, Command, EffectId, EntityType, FormatLevel, NodeId, PartitionCount, PartitionId,
    Query, Region, RoundTrip, SequenceNumber,
};
use stead_node::{ActorGuests, Clock, Partitions, ServiceChange, TypeCatalog, TypeChange};
use stead_placement::Settings;
use stead_views::{DeployedViews, Views};
use tokio::time::Instant;

use crate::{
    entity_server::EntityServer,
    local_reads::{replica::LocalReplicas, routing::LocalReads},
    membership::{liveness::LivenessTable, node_blocklist::NodeBlocklist},
    message_router::Messages,
    metadata::{
        fold::MetadataFold,
        format_level::{ClusterLevel, UnsupportedLevel},
        leader::MetadataLeader,
        log::MetadataLog,
        node_decisions::{NodeDecisionLog, NodeDecisions},
        type_changes::TypeChanges,
        type_sync::TypeSync,
        view_changes::{ViewChange, ViewChanges},
    },
    operations::{
        cluster_status::StatusReporter, group_reports::ReportCollector, node_details::OwnDetails,
        node_health::HealthReporter,
    },
    own_groups::OwnGroups,
    placement::{
        controller::PlacementController, drain::Drain, executor::StepExecutor,
        prerequisites::LeaderPrerequisites, region_sync::RegionSync, step_tracker::StepTracker,
    },
    planted_bug::PlantedBug,
    recovery::{quorum_loss::QuorumLossDetector, quorum_recovery::QuorumRecovery},
    requests::{
        Handlers, cancel_drain::CancelDrain, change_type::ChangeType, change_view::ChangeView,
        drain, feed::Feed, feed_with_drops::FeedWithDrops, prefer_regions::PreferRegions,
        resolve_dead_letter::ResolveDeadLetter,
    },
    router::{LeaderDirectory, Router},
    rpc::{
        client::{RpcClient, RpcTransport, needs_level},
        request::Request,
        server::RpcServer,
    },
    standby::{Gate, RoleStorage, Standby, StandbyOptions, StandbyParts},
    wire::Wire as _,
};

/// How long a change of the types may take.
const TYPE_CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a change of a view may take.
const VIEW_CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a change of the nodes may take.
const NODE_CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long this node may take to apply a recorded decision.
const DECISION_TIMEOUT: Duration = Duration::from_secs(5);

/// The dependencies and settings of a [`Core`].
pub struct CoreOptions<G: ActorGuests> {
    /// The Raft groups.
    pub consensus: Consensus,
    /// The number of partitions.
    pub count: PartitionCount,
    /// The partitions on this node.
    pub partitions: Partitions<G>,
    /// The entity types on this node.
    pub catalog: Arc<dyn TypeCatalog>,
    /// The node's clock.
    pub clock: Clock,
    /// Carries requests to other nodes.
    pub transport: Arc<dyn RpcTransport>,
    /// Removed nodes. Their messages have to be dropped by the receiver of Raft messages.
    pub removed: NodeBlocklist,
    /// The liveness of the other nodes, kept up to date by its owner.
    pub liveness: LivenessTable,
    /// Lists the problems of this node.
    pub problems: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    /// Returns the counters of this node.
    pub counters: Arc<dyn Fn() -> NodeCounters + Send + Sync>,
    /// This node's data centre.
    pub region: Option<Region>,
    /// The longest round trip between two nodes.
    pub round_trip: RoundTrip,
    /// The settings of placement.
    pub placement: Settings,
    /// This node's machine and handover.
    pub details: OwnDetails,
    /// What entities can reach outside the cluster.
    pub egress: EgressOptions,
    /// The other cluster of a pair.
    pub standby: StandbyOptions,
    /// Keeps the node's role in that pair.
    pub role_storage: Arc<dyn RoleStorage>,
    /// The highest format level that this node supports.
    pub level_max: FormatLevel,
    /// A deliberate bug, for the simulation.
    pub planted_bug: Option<PlantedBug>,
}

/// A clustered node without its sockets.
pub struct Core<G: ActorGuests> {
    /// Sends requests to the leaders of partitions.
    pub router: Router,
    /// Explains why a partition doesn't respond.
    pub quorum_loss: QuorumLossDetector,
    /// The entity types on this node.
    pub catalog: Arc<dyn TypeCatalog>,
    /// Follows the deployed types.
    pub type_sync: Arc<TypeSync>,
    /// Follows the decisions about nodes.
    pub decisions: Arc<NodeDecisionLog>,
    /// Follows the deployed views.
    pub deployed_views: Arc<MetadataFold<DeployedViews>>,
    /// Requests changes of the metadata.
    pub metadata: MetadataLeader,
    /// Transfers leaderships, and changes memberships.
    pub executor: Arc<StepExecutor>,
    /// Plans placement while this node is the metadata leader.
    pub controller: Arc<PlacementController>,
    /// Recovers partitions without a quorum.
    pub recovery: Arc<QuorumRecovery>,
    /// Reports the cluster's status.
    pub status: StatusReporter,
    /// What this node reports about its machine and its handover.
    pub details: Arc<OwnDetails>,
    /// The cluster's role in a pair of clusters.
    pub standby: Arc<Standby>,
    /// Lets requests pass while the cluster is the primary.
    pub gate: Gate,
    deliveries: Arc<DeliveryGate>,
    pub(crate) level: Arc<ClusterLevel>,
    count: PartitionCount,
    egress: Egress,
    local_reads: Arc<LocalReads<G>>,
    rpc: RpcClient,
    pub(crate) handlers: Handlers<G>,
    server: Arc<RpcServer>,
}

impl<G: ActorGuests> Core<G> {
    /// Connects the parts. Nothing runs before [`Self::tasks`] are spawned.
    #[must_use]
    pub fn new(options: CoreOptions<G>) -> Self {
        let CoreOptions {
            consensus,
            count,
            partitions,
            catalog,
            clock,
            transport,
            removed,
            liveness,
            problems,
            counters,
            region,
            round_trip,
            placement: settings,
            details,
            egress,
            standby,
            role_storage,
            level_max,
            planted_bug,
        } = options;
        let own_id = consensus.node_id();
        let leaders: Arc<dyn LeaderDirectory> = Arc::new(consensus.clone());
        let replicas = settings.replicas.get();
        let rpc = RpcClient::new(own_id, transport);
        rpc.set_round_trip(round_trip);
        consensus.set_round_trip(round_trip);
        let details = Arc::new(details);
        let metadata = MetadataLeader::new(Arc::clone(&leaders), count, rpc.clone());
        let log = MetadataLog::new(consensus.clone(), count, clock.clone());
        let served = partitions.clone();
        let set_level =
            move |level: &FormatLevel| served.change_service(&ServiceChange::Level(*level));
        let current_level = match consensus.is_single_node() {
            true => {
                set_level(&level_max);
                MetadataFold::new(log.clone(), consensus.clone(), count, |_: &_| {})
            }
            false => MetadataFold::new(log.clone(), consensus.clone(), count, set_level),
        };
        rpc.set_level(current_level.subscribe());
        let reports =
            ReportCollector::new(rpc.clone(), liveness.clone(), current_level.subscribe());
        let blocked = removed.clone();
        let block = move |decisions: &NodeDecisions| blocked.extend(decisions.removed.clone());
        let decisions =
            Arc::new(NodeDecisionLog::new(log.clone(), consensus.clone(), count, block));
        let deployed_views =
            Arc::new(MetadataFold::new(log.clone(), consensus.clone(), count, |_: &_| {}));
        let view_changes = ViewChanges { log: log.clone(), deployed: Arc::clone(&deployed_views) };
        let type_sync = Arc::new(TypeSync::new(
            log.clone(),
            consensus.clone(),
            count,
            Arc::clone(&catalog),
            liveness.clone(),
            rpc.clone(),
        ));
        let quorum_loss = QuorumLossDetector::new(
            consensus.clone(),
            clock.clone(),
            liveness.clone(),
            reports.clone(),
        );
        let regions = Arc::new(RegionSync::new(
            region,
            consensus.clone(),
            count,
            liveness.clone(),
            reports.clone(),
            log.clone(),
        ));
        let executor = Arc::new(StepExecutor::new(
            consensus.clone(),
            count,
            liveness.clone(),
            Arc::clone(&regions),
            rpc.clone(),
        ));
        let controller = Arc::new(PlacementController {
            regions: Arc::clone(&regions),
            settings,
            consensus: consensus.clone(),
            count,
            clock: clock.clone(),
            liveness: liveness.clone(),
            reports: reports.clone(),
            log: log.clone(),
            decisions: Arc::clone(&decisions),
            steps: StepTracker::new(rpc.clone()),
            plan: Default::default(),
        });
        let drain = Drain {
            replicas,
            liveness: liveness.clone(),
            reports: reports.clone(),
            log: log.clone(),
            decisions: Arc::clone(&decisions),
        };
        let recovery = Arc::new(QuorumRecovery {
            own_id,
            count,
            leaders: Arc::clone(&leaders),
            liveness: liveness.clone(),
            removed: removed.clone(),
            reports: reports.clone(),
            decisions: Arc::clone(&decisions),
            metadata: metadata.clone(),
            rpc: rpc.clone(),
        });
        let level = Arc::new(ClusterLevel {
            supported: level_max,
            current: current_level,
            log: log.clone(),
            consensus: consensus.clone(),
            count,
            liveness: liveness.clone(),
            reports: reports.clone(),
            rpc: rpc.clone(),
        });
        let type_changes = TypeChanges {
            consensus: consensus.clone(),
            count,
            log: log.clone(),
            sync: Arc::clone(&type_sync),
            catalog: Arc::clone(&catalog),
            clock: clock.clone(),
            liveness: liveness.clone(),
            rpc: rpc.clone(),
        };
        let sync = Arc::clone(&type_sync);
        let problems = Arc::new(move || [problems(), Vec::from_iter(sync.problem())].concat());
        let (gate, deliveries) = (Gate::default(), Arc::<DeliveryGate>::default());
        let groups = OwnGroups { consensus: consensus.clone(), count, gate: gate.clone() };
        let health = Arc::new(HealthReporter::new(consensus.clone(), partitions.clone(), problems));
        let reported = Arc::clone(&level);
        let collections = Arc::default();
        let standby = Arc::new(Standby::new(StandbyParts {
            options: standby,
            storage: role_storage,
            gate: gate.clone(),
            deliveries: Arc::clone(&deliveries),
            consensus: consensus.clone(),
            count,
            voters: replicas,
            clock,
            rpc: rpc.clone(),
            liveness: liveness.clone(),
            level: Arc::clone(&level),
            catalog: Arc::clone(&catalog),
            type_sync: Arc::clone(&type_sync),
            collections: Arc::clone(&collections),
            planted_bug,
        }));
        let entities = Arc::new(EntityServer {
            groups: groups.clone(),
            partitions,
            catalog: Arc::clone(&catalog),
        });
        let local_replicas =
            Arc::new(LocalReplicas::new(Arc::clone(&entities), gate.clone(), planted_bug));
        let local_reads =
            Arc::new(LocalReads::new(Arc::clone(&local_replicas), liveness.clone(), rpc.clone()));
        let handlers = Handlers {
            prerequisites: Arc::new(LeaderPrerequisites {
                types: Arc::clone(&type_sync),
                collections: Arc::clone(&collections),
            }),
            collections,
            entities,
            local_replicas,
            groups: Arc::new(groups),
            catalog: Arc::clone(&catalog),
            type_sync: Arc::clone(&type_sync),
            type_changes: Arc::new(type_changes),
            view_changes: Arc::new(view_changes),
            views: Arc::default(),
            details: Arc::new((Arc::clone(&health), Arc::clone(&details))),
            health,
            counters,
            level: Arc::new(move || reported.report()),
            executor: Arc::clone(&executor),
            controller: Arc::clone(&controller),
            drain: Arc::new(drain),
            regions,
            own_region: Arc::new((liveness.clone(), rpc.clone())),
            removals: Arc::new((log, Arc::clone(&decisions))),
            removed: Arc::new(removed.clone()),
            replicas: Arc::new(ReplicaReader::new(consensus.journal().clone(), count)),
            leases: Arc::new(EventLeases::new(consensus, Arc::clone(&catalog))),
            pause: Arc::new(DeliveryPause::new(round_trip)),
            standby: Arc::clone(&standby),
        };
        let mut server = RpcServer::new(own_id, removed);
        handlers.add_to(&mut server);
        let server = Arc::new(server);
        rpc.set_local(Arc::downgrade(&server));
        let nodes = liveness.clone();
        let is_node = move |address| {
            nodes.known().values().any(|node| {
                [node.peer_address, node.ingress_address].iter().any(|known| known.ip() == address)
            })
        };
        Self {
            details,
            standby,
            gate,
            deliveries,
            level,
            router: Router::new(leaders, count, rpc.clone(), planted_bug),
            quorum_loss: quorum_loss.clone(),
            catalog,
            type_sync,
            decisions: Arc::clone(&decisions),
            deployed_views,
            metadata: metadata.clone(),
            executor,
            controller,
            recovery,
            status: StatusReporter {
                own_id,
                count,
                replicas,
                liveness,
                reports,
                decisions,
                quorum_loss,
                metadata,
            },
            count,
            egress: Egress::new(egress, Arc::new(is_node)),
            local_reads,
            rpc,
            handlers,
            server,
        }
    }

    /// Lets other nodes reach the views and the collections, and entities update the latter.
    pub(crate) fn serve(&self, views: &Arc<Views>, collections: &Arc<Collections>) {
        self.handlers.views.get_or_init(|| Arc::clone(views));
        self.handlers.collections.get_or_init(|| Arc::clone(collections));
    }

    /// The tasks that follow the metadata and carry out effects, for as long as the node runs. Only the
    /// first call returns all of them.
    #[must_use]
    pub fn tasks(&self) -> Vec<BoxFuture<'static, ()>> {
        let (types, decisions) = (Arc::clone(&self.type_sync), Arc::clone(&self.decisions));
        let (views, level) = (Arc::clone(&self.deployed_views), Arc::clone(&self.level));
        let regions = Arc::clone(&self.handlers.regions);
        let mut tasks: Vec<BoxFuture<'static, ()>> = vec![
            Box::pin(async move { level.current.run().await }),
            Box::pin(async move { types.run().await }),
            Box::pin(async move { decisions.run().await }),
            Box::pin(async move { regions.run().await }),
            Box::pin(async move { views.run().await }),
            Box::pin(Arc::clone(&self.local_reads).run()),
        ];
        let partitions = &self.handlers.entities.partitions;
        tasks.extend(partitions.take_deliveries().map(|deliveries| {
            let sender = EffectDelivery::new(
                Messages(self.router.clone(), Arc::clone(&self.type_sync)),
                Arc::clone(&self.catalog),
                self.egress.clone(),
                Arc::clone(&self.deliveries),
                Arc::clone(&self.handlers.pause),
                Arc::clone(&self.handlers.leases),
                Arc::clone(&self.handlers.collections),
            );
            sender.run(deliveries, partitions.clone()).boxed()
        }));
        tasks
    }

    /// Follows and raises the cluster's format level, until it is one that this node doesn't support.
    pub fn follow_level(&self) -> impl Future<Output = UnsupportedLevel> + use<G> {
        let level = Arc::clone(&self.level);
        async move { level.run().await }
    }

    /// Sends a command to the leader of its entity's partition.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<CommandReply, CallError> {
        let _admission = self.gate.admit(deadline).await?;
        self.check_type(&command.address.entity_type)?;
        let result = self.router.command(&command, deadline).await;
        self.explain(&command.address, result).await
    }

    /// Sends the first commands of a run to the leader of their partition. See
    /// [`BatchService::run`](stead_api::BatchService::run).
    pub async fn run_commands(&self, run: &mut Run, deadline: Instant) -> Vec<RunResult> {
        let Some(first) = run.commands.front().cloned() else { return Vec::new() };
        let admitted = async {
            let admission = self.gate.admit(deadline).await?;
            self.check_type(&first.address.entity_type)?;
            self.check_producers_level().await.map(|()| admission)
        };
        let _admission = match admitted.await {
            Ok(admission) => admission,
            Err(refusal) => return vec![Err(run.refuse_first(refusal))],
        };
        let mut results = self.router.run(run, deadline).await;
        if let Some(last) = results.pop() {
            results.push(self.explain(&first.address, last).await);
        }
        results
    }

    /// Checks that all nodes know runs and producers.
    pub(crate) async fn check_producers_level(&self) -> Result<(), CallError> {
        match self.level.reaches(FormatLevel::PRODUCERS).await {
            true => Ok(()),
            false => Err(CallError::unavailable(needs_level(
                "a batch or producer",
                FormatLevel::PRODUCERS,
            ))),
        }
    }

    /// The partition of an entity.
    #[must_use]
    pub fn partition_of(&self, address: &Address) -> PartitionId {
        self.count.partition_of(address)
    }

    /// Sends a query to the leader of its entity's partition.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn query(&self, query: Query, deadline: Instant) -> Result<Vec<u8>, CallError> {
        let _admission = self.gate.admit(deadline).await?;
        self.check_type(&query.address.entity_type)?;
        let result = self.router.query(&query, deadline).await;
        self.explain(&query.address, result).await
    }

    /// Answers a query from a replica in this node's region. If none is fresh enough, the leader answers.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn local_query(
        &self,
        query: Query,
        freshness: Freshness,
        deadline: Instant,
    ) -> Result<LocalReply, CallError> {
        self.check_type(&query.address.entity_type)?;
        let linearizable = |query| self.query(query, deadline);
        self.local_reads.query(query, freshness, deadline, linearizable).await
    }

    /// Reads events of a partition: from this node's replica, as far as it has more, and then from the leader.
    /// A replica that was removed from the partition gets no further events, and may not know it.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn feed(&self, mut query: FeedQuery) -> Result<Option<FeedPage>, CallError> {
        if query.partition.get() >= self.count.get() {
            let reason = format!("there is no partition {}", query.partition);
            return Err(CallError::unavailable(reason));
        }
        if query.needs_drops && !self.level.reaches(FormatLevel::PRODUCERS).await {
            let reason = needs_level("a page of the merged feed", FormatLevel::PRODUCERS);
            return Err(CallError::unavailable(reason));
        }
        let consensus = &self.handlers.groups.consensus;
        if self.gate.is_following() {
            return self.handlers.entities.partitions.feed(query).await;
        }
        let group = consensus.group_status(query.partition).await;
        let own_id = consensus.node_id();
        let is_member = group.voters.contains(&own_id) || group.learners.contains(&own_id);
        if !query.needs_read_index
            && is_member
            && consensus.journal().failure(query.partition).is_none()
        {
            let stored = FeedQuery { wait_ms: 0, ..query.clone() };
            let Some(mut page) = self.handlers.entities.partitions.feed(stored).await? else {
                return Ok(None);
            };
            if page.has_news() || !page.is_last {
                // The leader may have more.
                page.is_last &= consensus.leading_term(query.partition).borrow().is_some();
                return Ok(Some(page));
            }
            query.after = page.position;
        }
        self.feed_of_leader(query).await
    }

    async fn feed_of_leader(&self, query: FeedQuery) -> Result<Option<FeedPage>, CallError> {
        let (partition, shows_dropped) = (query.partition, query.shows_dropped);
        if self.level.report().cluster < FormatLevel::PRODUCERS {
            return self.router.on_leader(partition, Feed(query.into_wire())).await;
        }
        let request = FeedWithDrops { query: query.into_wire(), shows_dropped };
        let page = self.router.on_leader(partition, request).await?;
        Ok(page.map(|(page, last_drop)| FeedPage { last_drop, ..page }))
    }

    /// Drops a dead letter that an entity sent, or sends it again. Returns whether it exists.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn resolve_dead_letter(
        &self,
        from: Address,
        id: EffectId,
        is_retried: bool,
    ) -> Result<bool, CallError> {
        self.on_leader(from, |from| ResolveDeadLetter { from, id, is_retried }).await
    }

    /// The ingress address of the node that leads an entity, if that is another node. `None` if
    /// the address is known to be unreachable for this node's clients.
    #[must_use]
    pub fn other_leader(&self, address: &Address) -> Option<SocketAddr> {
        self.status.liveness.client_address(self.router.other_leader(address)?)
    }

    /// Sends a request to an entity's leader. The request only reads, or can be repeated.
    pub(crate) async fn on_leader<T, R: Request<Reply = Result<T, CallError>>>(
        &self,
        address: Address,
        request: impl FnOnce(Address) -> R,
    ) -> Result<T, CallError> {
        self.check_leaders()?;
        let partition = self.count.partition_of(&address);
        let result = self.router.on_leader(partition, request(address.clone())).await;
        self.explain(&address, result).await
    }

    /// Checks that the cluster is of a kind that has leaders. A standby isn't.
    pub(crate) fn check_leaders(&self) -> Result<(), CallError> {
        if self.gate.is_following() { self.gate.check() } else { Ok(()) }
    }

    /// Adds the reason to an error if the entity's partition has lost its quorum.
    async fn explain<T>(
        &self,
        address: &Address,
        result: Result<T, CallError>,
    ) -> Result<T, CallError> {
        match result {
            Ok(reply) => Ok(reply),
            Err(error) => {
                let partition = self.count.partition_of(address);
                // Boxed, so that calls without an error don't reserve memory for it.
                Err(Box::pin(self.quorum_loss.explain(partition, error)).await)
            }
        }
    }

    /// Makes a change of a type on the metadata leader, and waits until this node has applied it.
    /// Returns its sequence number in the metadata.
    ///
    /// # Errors
    /// If the change is refused, or its outcome is unknown.
    pub async fn change_type(&self, change: TypeChange) -> Result<SequenceNumber, DeployError> {
        let request = ChangeType(change);
        let through = self.metadata.change(&request, TYPE_CHANGE_TIMEOUT).await?;
        self.type_sync.wait_for(through).await?;
        Ok(through)
    }

    /// Makes a change of a view on the metadata leader, and waits until this node knows it. Returns the version
    /// that is deployed afterwards, if there is one.
    ///
    /// # Errors
    /// If the change is refused, or its outcome is unknown.
    pub async fn change_view(
        &self,
        change: ViewChange,
    ) -> Result<Option<SequenceNumber>, ViewError> {
        let name = match &change {
            ViewChange::Deploy { name, .. } | ViewChange::Delete { name } => name.clone(),
        };
        let request = ChangeView(change);
        let version = self.metadata.change(&request, VIEW_CHANGE_TIMEOUT).await?;
        let is_known = self.deployed_views.wait_for(|deployed| match version {
            Some(version) => deployed.views.get(&name).is_some_and(|view| view.version >= version),
            None => !deployed.views.contains_key(&name),
        });
        // The change is made; this node may only show it a little later.
        let _ = tokio::time::timeout(DECISION_TIMEOUT, is_known).await;
        Ok(version)
    }

    /// Starts to drain a node.
    ///
    /// # Errors
    /// If the drain is refused, or there is no metadata leader.
    pub async fn drain(
        &self,
        node: NodeId,
        force: bool,
    ) -> Result<DrainResponse, ClusterChangeError> {
        self.decide(drain::Drain { node, force }).await
    }

    /// Cancels the drain of a node.
    ///
    /// # Errors
    /// If the node is unknown, or there is no metadata leader.
    pub async fn cancel_drain(&self, node: NodeId) -> Result<DrainResponse, ClusterChangeError> {
        self.decide(CancelDrain { node }).await
    }

    /// Sets the regions whose nodes should lead, and waits until this node knows them.
    ///
    /// # Errors
    /// If the regions are refused, or there is no metadata leader.
    pub async fn prefer_regions(&self, regions: Vec<Region>) -> Result<(), ClusterChangeError> {
        if !self.level.reaches(FormatLevel::REGIONS).await {
            let reason = needs_level("a preference for regions", FormatLevel::REGIONS);
            return Err(ClusterChangeError::Refused(reason));
        }
        let request = PreferRegions { regions };
        self.metadata.change(&request, NODE_CHANGE_TIMEOUT).await?;
        let recorded = &self.handlers.regions.recorded;
        let is_known = recorded.wait_for(|known| known.preferred == request.regions);
        // The change is made; this node may only show it a little later.
        let _ = tokio::time::timeout(DECISION_TIMEOUT, is_known).await;
        Ok(())
    }

    /// Makes a decision about a node on the metadata leader, and waits until this node knows it.
    async fn decide(
        &self,
        request: impl Request<Reply = Result<DrainResponse, ClusterChangeError>>,
    ) -> Result<DrainResponse, ClusterChangeError> {
        let response = self.metadata.change(&request, NODE_CHANGE_TIMEOUT).await?;
        if let Some(node) = NodeId::parse(&response.node) {
            let is_known = self
                .decisions
                .wait_for(|decisions| decisions.draining.contains(&node) == response.draining);
            // The decision is made; this node may only show it a little later.
            let _ = tokio::time::timeout(DECISION_TIMEOUT, is_known).await;
        }
        Ok(response)
    }

    /// Checks that a type is deployed and can be served.
    ///
    /// # Errors
    /// [`CallError::UnknownType`], or [`CallError::Unavailable`] if this node can't serve the
    /// type or doesn't know all types yet.
    pub fn check_type(&self, entity_type: &EntityType) -> Result<(), CallError> {
        self.type_sync.check_type(entity_type)
    }

    /// Checks that this node knows all deployed types.
    ///
    /// # Errors
    /// [`CallError::Unavailable`] while it is still loading them.
    pub fn check_types_synced(&self) -> Result<(), CallError> {
        self.type_sync.check_synced()
    }

    /// Handles an encoded request of another node, and returns the encoded response.
    pub async fn handle_message(&self, from: NodeId, message: Bytes) -> Bytes {
        self.server.handle_message(from, message).await
    }

    pub(crate) fn rpc(&self) -> &RpcClient {
        &self.rpc
    }

    pub(crate) fn server(&self) -> &Arc<RpcServer> {
        &self.server
    }
}
