//! The parts of a clustered node that need no sockets, connected to each other. The product and
//! the simulation run the same core.

use std::{collections::BTreeSet, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use stead_api::{
    CallError, ClusterChangeError, CommandReply, DeployError, DrainResponse, FeedPage, FeedQuery,
    NodeCounters, ProblemsBySubscription, TracedCommand, ViewError,
};
use stead_consensus::Consensus;
use stead_delivery::{EffectDelivery, EventLeases};
use stead_egress::{Egress, EgressOptions};
use stead_model::{
    Address, Command, EffectId, EntityType, FormatLevel, NodeId, PartitionCount, Query,
    SequenceNumber, TraceId,
};
use stead_node::{ActorGuests, Clock, Partitions, ServiceChange, TypeCatalog, TypeChange};
use stead_placement::Settings;
use stead_views::DeployedViews;
use tokio::time::Instant;

use crate::{
    backup::replica_reader::ReplicaReader,
    consumer_groups::client::ConsumerGroupClient,
    entity_server::EntityServer,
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
    placement::{
        controller::PlacementController, drain::Drain, executor::StepExecutor,
        step_tracker::StepTracker,
    },
    planted_bug::PlantedBug,
    recovery::{quorum_loss::QuorumLossDetector, quorum_recovery::QuorumRecovery},
    router::{LeaderDirectory, Router},
    rpc::{
        client::{RequestHandler, RpcClient, RpcTransport},
        messages::{Request, Response, expect_response},
        server::RpcServer,
    },
};

/// How long a change of the types may take.
const TYPE_CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a change of a view may take.
const VIEW_CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a change of the nodes may take.
const NODE_CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long this node may take to apply a recorded decision.
const DECISION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a node may take to report the problems of subscriptions.
const PROBLEMS_TIMEOUT: Duration = Duration::from_secs(1);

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
    /// The settings of placement.
    pub placement: Settings,
    /// This node's machine and handover.
    pub details: OwnDetails,
    /// What entities can reach outside the cluster.
    pub egress: EgressOptions,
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
    pub(crate) level: Arc<ClusterLevel>,
    pub(crate) consumer_groups: ConsumerGroupClient,
    count: PartitionCount,
    egress: Egress,
    rpc: RpcClient,
    server: Arc<RpcServer<G>>,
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
            placement: settings,
            details,
            egress,
            level_max,
            planted_bug,
        } = options;
        let own_id = consensus.node_id();
        let leaders: Arc<dyn LeaderDirectory> = Arc::new(consensus.clone());
        let replicas = settings.replicas.get();
        let rpc = RpcClient::new(own_id, transport);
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
        let executor =
            Arc::new(StepExecutor::new(consensus.clone(), count, liveness.clone(), rpc.clone()));
        let controller = Arc::new(PlacementController {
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
            log: log.clone(),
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
            log,
            sync: Arc::clone(&type_sync),
            catalog: Arc::clone(&catalog),
            clock,
            liveness: liveness.clone(),
            rpc: rpc.clone(),
        };
        let sync = Arc::clone(&type_sync);
        let problems = Arc::new(move || [problems(), Vec::from_iter(sync.problem())].concat());
        let server = Arc::new(RpcServer {
            consensus: consensus.clone(),
            count,
            removed,
            entities: EntityServer {
                consensus: consensus.clone(),
                count,
                partitions: partitions.clone(),
            },
            catalog: Arc::clone(&catalog),
            type_sync: Arc::clone(&type_sync),
            type_changes,
            view_changes,
            views: Default::default(),
            leases: Arc::new(EventLeases::new(consensus.clone(), Arc::clone(&catalog))),
            pause: Arc::default(),
            replicas: Arc::new(ReplicaReader::new(consensus.clone(), count)),
            health: HealthReporter::new(consensus, partitions, problems),
            details: Arc::clone(&details),
            counters,
            executor: Arc::clone(&executor),
            controller: Arc::clone(&controller),
            drain,
            level: Arc::clone(&level),
            recovery: Arc::clone(&recovery),
        });
        let handler: Arc<dyn RequestHandler> = Arc::clone(&server) as _;
        rpc.set_local(Arc::downgrade(&handler));
        let nodes = liveness.clone();
        let is_node = move |address| {
            nodes.known().values().any(|node| {
                [node.peer_address, node.ingress_address].iter().any(|known| known.ip() == address)
            })
        };
        Self {
            details,
            level,
            consumer_groups: ConsumerGroupClient::new(Arc::clone(&leaders), count, rpc.clone()),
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
            rpc,
            server,
        }
    }

    /// Lets other nodes copy these views.
    pub(crate) fn serve_views(&self, views: &Arc<stead_views::Views>) {
        self.server.views.get_or_init(|| Arc::clone(views));
    }

    /// The tasks that follow the metadata and carry out effects, for as long as the node runs. Only the
    /// first call returns all of them.
    #[must_use]
    pub fn tasks(&self) -> Vec<BoxFuture<'static, ()>> {
        let (types, decisions) = (Arc::clone(&self.type_sync), Arc::clone(&self.decisions));
        let (views, level) = (Arc::clone(&self.deployed_views), Arc::clone(&self.level));
        let mut tasks: Vec<BoxFuture<'static, ()>> = vec![
            Box::pin(async move { level.current.run().await }),
            Box::pin(async move { types.run().await }),
            Box::pin(async move { decisions.run().await }),
            Box::pin(async move { views.run().await }),
        ];
        let partitions = &self.server.entities.partitions;
        tasks.extend(partitions.take_deliveries().map(|deliveries| {
            let sender = EffectDelivery::new(
                Messages(self.router.clone(), Arc::clone(&self.type_sync)),
                Arc::clone(&self.catalog),
                self.egress.clone(),
                Arc::clone(&self.server.pause),
                Arc::clone(&self.server.leases),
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
        self.check_type(&command.address.entity_type)?;
        let result = self.router.command(&command, deadline).await;
        self.explain(&command.address, result).await
    }

    /// Sends a query to the leader of its entity's partition.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn query(&self, query: Query, deadline: Instant) -> Result<Vec<u8>, CallError> {
        self.check_type(&query.address.entity_type)?;
        let result = self.router.query(&query, deadline).await;
        self.explain(&query.address, result).await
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
        let consensus = &self.server.consensus;
        let group = consensus.group_status(query.partition).await;
        let own_id = consensus.node_id();
        let is_member = group.voters.contains(&own_id) || group.learners.contains(&own_id);
        if !query.needs_read_index
            && is_member
            && consensus.journal().failure(query.partition).is_none()
        {
            let stored = FeedQuery { wait_ms: 0, ..query.clone() };
            let Some(mut page) = self.server.entities.feed(stored).await? else { return Ok(None) };
            if !page.events.is_empty() || !page.is_last {
                // The leader may have more.
                page.is_last &= consensus.leading_term(query.partition).borrow().is_some();
                return Ok(Some(page));
            }
            query.after = page.position;
        }
        self.router.feed(&query).await
    }

    /// Adds up the problems of subscriptions that the live nodes have counted. Below [`FormatLevel::READERS`], other
    /// nodes don't report them.
    pub async fn subscription_problems(&self) -> ProblemsBySubscription {
        let mut sums = self.server.entities.partitions.subscription_problems();
        if self.level.report().cluster < FormatLevel::READERS {
            return sums;
        }
        let (peers, request) = (self.level.liveness.alive_peers(), Request::SubscriptionProblems);
        let extract = expect_response!(SubscriptionProblems);
        let reports = self.rpc.call_all(peers, &request, PROBLEMS_TIMEOUT, extract).await;
        for (key, problems) in reports.into_values().flatten() {
            sums.entry(key).or_default().add(&problems);
        }
        sums
    }

    /// Returns the commands that belong to one of the traces, ordered by time. If an id is that of a request, the
    /// request's trace is returned.
    ///
    /// # Errors
    /// If a partition has no leader, or a leader doesn't respond.
    pub async fn trace(
        &self,
        mut ids: Vec<TraceId>,
        count_max: usize,
    ) -> Result<Vec<TracedCommand>, CallError> {
        let commands = self.router.trace(&ids, count_max).await?;
        let mentioned = commands.iter().filter_map(|command| command.cause.trace_id.parse().ok());
        let others: BTreeSet<TraceId> = mentioned.filter(|id| !ids.contains(id)).collect();
        if others.is_empty() {
            return Ok(commands);
        }
        ids.extend(others);
        self.router.trace(&ids, count_max).await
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
        let request = Request::ResolveDeadLetter { from: from.clone(), id, is_retried };
        self.read(&from, request, expect_response!(DeadLetterResolved)).await
    }

    /// The ingress address of the node that leads an entity, if that is another node. `None` if
    /// the address is known to be unreachable for this node's clients.
    #[must_use]
    pub fn other_leader(&self, address: &Address) -> Option<SocketAddr> {
        self.status.liveness.client_address(self.router.other_leader(address)?)
    }

    /// Sends a request that reads something of an entity, or can be repeated.
    pub(crate) async fn read<T>(
        &self,
        address: &Address,
        request: Request,
        extract: impl Fn(Response) -> Option<Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let result = self.router.read(address, request, extract).await;
        self.explain(address, result).await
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
        let (request, extract) = (Request::ChangeType(change), expect_response!(TypeChanged));
        let through = self.metadata.change(&request, TYPE_CHANGE_TIMEOUT, extract).await?;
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
        let (request, extract) = (Request::ChangeView(change), expect_response!(ViewChanged));
        let version = self.metadata.change(&request, VIEW_CHANGE_TIMEOUT, extract).await?;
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
        self.decide(Request::Drain { node, force }).await
    }

    /// Cancels the drain of a node.
    ///
    /// # Errors
    /// If the node is unknown, or there is no metadata leader.
    pub async fn cancel_drain(&self, node: NodeId) -> Result<DrainResponse, ClusterChangeError> {
        self.decide(Request::CancelDrain { node }).await
    }

    /// Makes a decision about a node on the metadata leader, and waits until this node knows it.
    async fn decide(&self, request: Request) -> Result<DrainResponse, ClusterChangeError> {
        let extract = expect_response!(Drain);
        let response = self.metadata.change(&request, NODE_CHANGE_TIMEOUT, extract).await?;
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
        Arc::clone(&self.server).handle_message(from, message).await
    }

    pub(crate) fn rpc(&self) -> &RpcClient {
        &self.rpc
    }

    pub(crate) fn server(&self) -> &Arc<RpcServer<G>> {
        &self.server
    }
}
