//! Opens and stops a node: alone, or as a member of a cluster.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use stead_api::StatusService as _;
use stead_bootstrap::{Seed, SeedResolver, Settings as BootstrapSettings};
use stead_collections::{CollectionOptions, Collections, RedbStorage};
use stead_consensus::ClusterMode;
use stead_egress::EgressOptions;
use stead_gossip::{Config as GossipConfig, Gossip, GossipOptions, Identity, Zone};
use stead_journal::JournalError;
use stead_model::{ClusterId, FormatLevel, NodeId, Region, RoundTrip, SequenceNumber};
use stead_node::{
    Node, NodeOptions, NodeThreads, OpenError, SandboxGuests, TypeCatalog, run_blocking,
};
use stead_placement::Settings;
use stead_transport::{
    BlockedPeers, ChannelLimits, MutualTls, PerChannel, Transport, TransportConfig,
};
use stead_views::{ViewOptions, Views};
use tokio::{
    runtime::{Handle, Runtime},
    task::JoinHandle,
};

use crate::{
    collections::{GuestReader, NodeAccess},
    core::{Core, CoreOptions},
    handover::{
        departure::{HandoverTimeout, hand_over},
        options::{HandoverMode, HandoverOptions},
        own_drain::OwnDrain,
    },
    membership::{
        admission::Admission,
        bootstrap::ClusterDiscovery,
        cluster_file::ClusterFile,
        error::JoinError,
        initial_replication::InitialReplication,
        liveness::LivenessTable,
        monitor::{Monitor, known_nodes},
        node_blocklist::NodeBlocklist,
        state::MembershipState,
    },
    operations::{network_faults::NetworkFaults, node_details::OwnDetails},
    options::{ClusterOptions, ServiceOptions},
    rpc::{
        limits::channel_limits,
        node_transport::{IncomingMessages, NodeTransport},
    },
    standby::{RoleFile, StandbyOptions, cluster_mode},
    view_copies::ViewCopies,
    view_feeds::ViewFeeds,
};

/// How often the seeds are resolved again: names get new addresses.
const SEEDS_INTERVAL: Duration = Duration::from_secs(5);
/// How often a starting node checks whether it is ready.
const READINESS_INTERVAL: Duration = Duration::from_millis(250);
/// How often the size of the journal is read, for the estimate of a handover.
const JOURNAL_SIZE_INTERVAL: Duration = Duration::from_secs(10);
/// The directory of views, in that of the node.
const VIEWS_DIRECTORY: &str = "views";
/// How long a stopping node waits until others have its updates of collections.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the transport and the views may take to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// A node, alone or in a cluster. Cheap to clone; all clones are the same node.
#[derive(Clone)]
pub struct Cluster(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    pub node: Node,
    pub core: Arc<Core<SandboxGuests>>,
    /// `None` for a node without a cluster.
    pub member: Option<Member>,
    pub views: Arc<Views>,
    pub collections: Arc<Collections>,
    /// Taken when the node starts its tasks.
    collections_task: Mutex<Option<BoxFuture<'static, ()>>>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

/// The parts that only a clustered node has.
pub(crate) struct Member {
    pub state: Arc<MembershipState>,
    pub faults: NetworkFaults,
    pub initial_replication: InitialReplication,
    pub own_drain: OwnDrain,
    /// Whether the data directory belonged to a cluster when the node started.
    was_member: bool,
    gossip: Gossip,
    transport: NodeTransport,
    liveness: LivenessTable,
}

/// The threads of a node.
pub struct ClusterThreads {
    node: NodeThreads,
    /// The transport has a runtime of its own, so that nothing delays its heartbeats.
    transport: Option<Runtime>,
}

impl Cluster {
    /// Opens a node. Blocks meanwhile.
    ///
    /// Without options for a cluster, the node is ready when this returns. Otherwise it joins or
    /// creates a cluster afterwards; [`node_status`](stead_api::StatusService::node_status)
    /// reports when it is ready.
    ///
    /// # Errors
    /// If the node or its sockets can't be opened.
    pub fn open(
        mut options: NodeOptions,
        services: ServiceOptions,
        cluster: Option<ClusterOptions>,
        runtime: &Handle,
    ) -> Result<(Self, ClusterThreads), OpenError> {
        let file = ClusterFile::load(&options.directory)
            .map_err(|error| OpenError::Cluster(error.to_string()))?;
        let reader = Arc::new(GuestReader::default());
        options.sandbox.collections = Some(Arc::clone(&reader) as _);
        match (cluster, file) {
            (None, Some(file)) => Err(OpenError::Cluster(format!(
                "{} has the data of a node of cluster {}: set cluster.enabled=true, or use \
                 another directory",
                options.directory.display(),
                file.cluster
            ))),
            (None, None) => Self::open_single(options, services, &reader, runtime),
            (Some(cluster), file) => {
                Self::open_member(options, services, &reader, cluster, file, runtime)
            }
        }
    }

    fn open_single(
        options: NodeOptions,
        ServiceOptions { egress, views, collections, standby, level_max }: ServiceOptions,
        reader: &GuestReader,
        runtime: &Handle,
    ) -> Result<(Self, ClusterThreads), OpenError> {
        let directory = options.directory.clone();
        let (node, threads) = Node::open(options, ClusterMode::SingleNode)?;
        // The node may have waited for a cluster before.
        InitialReplication::of(&directory).finish().map_err(|source| OpenError::System {
            action: "writing to the data directory",
            source,
        })?;
        node.wait_for_leadership()?;
        let removed = NodeBlocklist::default();
        let liveness =
            LivenessTable::new(node.consensus().node_id(), node.clock().clone(), removed.clone());
        let transport = NodeTransport::default();
        let problems = node.clone();
        let core = core(
            &node,
            CoreParts {
                transport: &transport,
                removed,
                liveness,
                region: None,
                round_trip: RoundTrip::default(),
                placement: Settings::default(),
                details: OwnDetails::new(None, HandoverOptions::default()),
                level_max,
                egress,
                standby,
                role_file: RoleFile::of(&directory),
                problems: Arc::new(move || problems.problems()),
            },
        );
        let cluster = Self::new(node, core, None, &directory, views, collections, reader);
        let (standby, own_id) = (&cluster.0.core.standby, cluster.0.node.consensus().node_id());
        runtime
            .block_on(standby.join(ClusterId(own_id.get())))
            .map_err(|error| OpenError::Cluster(error.to_string()))?;
        for task in cluster.tasks().into_iter().chain([standby.run()]) {
            cluster.spawn(runtime, task);
        }
        let types = &cluster.0.core.type_sync;
        runtime
            .block_on(types.wait_for_replica())
            .map_err(|error| OpenError::Types(error.to_string()))?;
        runtime
            .block_on(types.wait_until_synced(SequenceNumber(0)))
            .map_err(|_| OpenError::Types("loading them timed out; see the log".into()))?;
        Ok((cluster, ClusterThreads { node: threads, transport: None }))
    }

    fn open_member(
        options: NodeOptions,
        ServiceOptions { egress, views, collections, standby, level_max }: ServiceOptions,
        reader: &GuestReader,
        cluster: ClusterOptions,
        file: Option<ClusterFile>,
        runtime: &Handle,
    ) -> Result<(Self, ClusterThreads), OpenError> {
        let system = |action| move |source| OpenError::System { action, source };
        let directory = options.directory.clone();
        let limits =
            channel_limits(&options).map_err(|error| OpenError::Cluster(error.to_string()))?;
        let (blocked, removed) = (BlockedPeers::default(), NodeBlocklist::default());
        let transport = NodeTransport::default();
        let mode = cluster_mode(&RoleFile::of(&directory), Arc::new(transport.clone()))
            .map_err(|error| OpenError::Cluster(error.to_string()))?;
        let (node, threads) = Node::open(options, mode)?;
        let transport_runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("stead-transport")
            .enable_all()
            .build()
            .map_err(system("starting the transport's runtime"))?;
        let (own_id, epoch) = (node.consensus().node_id(), node.clock().now().get());
        let gossip = start_gossip(&cluster, file, own_id, epoch)
            .map_err(|error| OpenError::Cluster(format!("gossip can't start: {error}")))?;
        let liveness = LivenessTable::new(own_id, node.clock().clone(), removed.clone());
        liveness.set_known(known_nodes(&gossip.members()));
        let state = Arc::new(MembershipState::default());
        let (problems, membership) = (node.clone(), Arc::clone(&state));
        let core = core(
            &node,
            CoreParts {
                transport: &transport,
                removed: removed.clone(),
                liveness: liveness.clone(),
                region: cluster.region.clone(),
                round_trip: cluster.round_trip,
                placement: cluster.placement.clone(),
                details: OwnDetails::new(cluster.machine.clone(), cluster.handover),
                level_max,
                egress,
                standby,
                role_file: RoleFile::of(&directory),
                problems: Arc::new(move || {
                    problems.problems().into_iter().chain(membership.problems()).collect()
                }),
            },
        );
        let faults = NetworkFaults {
            is_enabled: cluster.has_fault_injection,
            own_id,
            gossip: gossip.clone(),
            blocked,
        };
        let incoming = IncomingMessages {
            consensus: node.consensus().clone(),
            server: Arc::downgrade(core.server()),
            runtime: runtime.clone(),
            removed: removed.clone(),
        };
        let initial_replication = InitialReplication::of(&directory);
        if file.is_none() {
            initial_replication.mark_pending().map_err(system("writing to the data directory"))?;
        }
        let member = Member {
            state,
            faults,
            initial_replication,
            own_drain: OwnDrain::of(&directory),
            was_member: file.is_some(),
            gossip,
            transport,
            liveness,
        };
        let opened = Self::new(node, core, Some(member), &directory, views, collections, reader);
        let joining = Joining {
            cluster: opened.clone(),
            options: cluster,
            directory,
            file,
            epoch,
            limits,
            incoming,
            transport_runtime: transport_runtime.handle().clone(),
        };
        opened.spawn(runtime, Box::pin(joining.run()));
        Ok((opened, ClusterThreads { node: threads, transport: Some(transport_runtime) }))
    }

    fn new(
        node: Node,
        core: Core<SandboxGuests>,
        member: Option<Member>,
        directory: &Path,
        views: ViewOptions,
        collections: CollectionOptions,
        reader: &GuestReader,
    ) -> Self {
        let (storage, access) = (RedbStorage::open(directory), NodeAccess::new(&node, &core));
        let (collections, task) =
            Collections::open(Box::new(storage), Arc::new(access), collections);
        reader.connect(&collections, &core.catalog, &core.type_sync);
        let (directory, count) = (directory.join(VIEWS_DIRECTORY), node.partition_count());
        let (core, deployments) = (Arc::new(core), Arc::downgrade(node.deployments()));
        let feeds = ViewFeeds { core: Arc::downgrade(&core), deployments, count };
        let copies = ViewCopies { liveness: core.status.liveness.clone(), rpc: core.rpc().clone() };
        let views = Views::new(directory, Arc::new(feeds), views);
        let views = Arc::new(views.with_other_nodes(Arc::new(copies)));
        core.serve(&views, &collections);
        let (collections_task, tasks) = (Mutex::new(Some(task)), Mutex::default());
        Self(Arc::new(Inner { node, core, member, views, collections, collections_task, tasks }))
    }

    /// The tasks that run as long as the node is open.
    fn tasks(&self) -> Vec<BoxFuture<'static, ()>> {
        let (views, deployed) = (Arc::clone(&self.0.views), self.0.core.deployed_views.subscribe());
        let mut tasks = self.0.core.tasks();
        tasks.push(Box::pin(async move { views.run(deployed).await }));
        let core = &self.0.core;
        let (needed, executor) =
            (Arc::clone(&core.handlers.prerequisites), Arc::clone(&core.executor));
        tasks.push(Box::pin(async move { executor.pass_on_while_loading(&needed).await }));
        tasks.extend(self.0.collections_task.lock().take());
        tasks
    }

    fn spawn(&self, runtime: &Handle, task: BoxFuture<'static, ()>) {
        let task = runtime.spawn(task);
        self.0.tasks.lock().push(task);
    }

    /// Serves on until the cluster can do without this node, as far as its [`HandoverMode`] asks for that.
    ///
    /// # Errors
    /// If that takes too long. The node must stop nevertheless.
    pub async fn hand_over(&self) -> Result<(), HandoverTimeout> {
        let (Some(member), core) = (&self.0.member, &self.0.core) else { return Ok(()) };
        let has_joined = member.was_member || member.state.cluster().is_some();
        if core.details.handover.mode == HandoverMode::Leaderships
            || !has_joined
            || member.state.has_failed()
            || self.0.node.consensus().is_suspended()
        {
            return Ok(());
        }
        let is_draining = || core.decisions.current().draining.contains(&core.rpc().own_id());
        if !is_draining()
            && let Err(error) = member.own_drain.mark()
        {
            tracing::warn!(%error, "if this node restarts, `stead node drain --undo` may be needed");
        }
        let result = hand_over(core).await;
        // If this node returns, it needs replicas like a new one.
        if is_draining()
            && member.own_drain.is_marked()
            && let Err(error) = member.initial_replication.mark_pending()
        {
            tracing::warn!(%error, "if this node restarts, it will be ready before it has replicas");
        }
        result
    }

    /// Tells leaving nodes when this node has become ready for callers.
    async fn report_readiness(self) {
        let details = &self.0.core.details;
        // Without a handover, only a readiness check may finish the initial replication: its initial delay
        // is what keeps a rollout safe.
        let hands_over = details.handover.mode != HandoverMode::Leaderships;
        while !self.node_status().ready || hands_over && self.awaits_replicas().await {
            tokio::time::sleep(READINESS_INTERVAL).await;
        }
        details.set_ready();
    }

    /// Keeps the estimate of this node's handover up to date.
    async fn report_journal_size(self) {
        let details = &self.0.core.details;
        if details.handover.mode != HandoverMode::Replicas {
            return;
        }
        loop {
            let consensus = self.0.node.consensus().clone();
            if let Ok(status) = run_blocking(move || consensus.journal().status()).await {
                details.set_journal_bytes(status.bytes);
            }
            tokio::time::sleep(JOURNAL_SIZE_INTERVAL).await;
        }
    }

    /// Transfers all leaderships to other nodes, and accepts no new ones. Returns whether all
    /// were transferred.
    pub async fn resign(&self) -> bool {
        self.0.member.is_none() || self.0.core.executor.resign().await
    }

    /// Leaves the cluster until the next start, and stops all tasks.
    pub async fn leave(&self) {
        let collections = &self.0.collections;
        if !collections.flush(FLUSH_TIMEOUT).await && collections.status().unsent_updates > 0 {
            tracing::warn!(
                "other nodes may lack updates of collections; keep this node's data directory"
            );
        }
        if let Some(member) = &self.0.member
            && let Err(error) = member.gossip.leave().await
        {
            tracing::debug!(%error, "the other nodes were not notified that this node stops");
        }
        // A task that joins the cluster may still spawn others, until it is aborted itself.
        while let Some(task) = self.0.take_task() {
            task.abort();
            let _ = task.await;
        }
        let stop_transport = async {
            let member = self.0.member.as_ref();
            if let Some(transport) = member.and_then(|member| member.transport.transport()) {
                transport.stop(STOP_TIMEOUT).await;
            }
        };
        let stop_views = tokio::time::timeout(STOP_TIMEOUT, self.0.views.stop());
        let (views_stopped, ()) = tokio::join!(stop_views, stop_transport);
        if views_stopped.is_err() {
            tracing::warn!("the databases of views were not closed in time; no rows are lost");
        }
    }

    /// This machine's part of the cluster.
    #[must_use]
    pub fn node(&self) -> &Node {
        &self.0.node
    }
}

impl Inner {
    /// Removes the first task from the list.
    fn take_task(&self) -> Option<JoinHandle<()>> {
        let mut tasks = self.tasks.lock();
        (!tasks.is_empty()).then(|| tasks.remove(0))
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // Needed only if `leave` was not called: the tasks would keep the journal open.
        while let Some(task) = self.take_task() {
            task.abort();
        }
    }
}

/// The dependencies of a node's core, except the node itself.
struct CoreParts<'a> {
    transport: &'a NodeTransport,
    removed: NodeBlocklist,
    liveness: LivenessTable,
    region: Option<Region>,
    round_trip: RoundTrip,
    placement: Settings,
    details: OwnDetails,
    level_max: FormatLevel,
    egress: EgressOptions,
    standby: StandbyOptions,
    role_file: RoleFile,
    problems: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}

fn core(node: &Node, parts: CoreParts<'_>) -> Core<SandboxGuests> {
    let counting_node = node.clone();
    Core::new(CoreOptions {
        consensus: node.consensus().clone(),
        count: node.partition_count(),
        partitions: node.partitions().clone(),
        catalog: Arc::clone(node.deployments()) as Arc<dyn TypeCatalog>,
        clock: node.clock().clone(),
        transport: Arc::new(parts.transport.clone()),
        removed: parts.removed,
        liveness: parts.liveness,
        problems: parts.problems,
        counters: Arc::new(move || counting_node.counters()),
        region: parts.region,
        round_trip: parts.round_trip,
        placement: parts.placement,
        details: parts.details,
        egress: parts.egress,
        standby: parts.standby,
        role_storage: Arc::new(parts.role_file),
        level_max: parts.level_max,
        planted_bug: None,
    })
}

fn start_gossip(
    options: &ClusterOptions,
    file: Option<ClusterFile>,
    node: NodeId,
    epoch: u64,
) -> Result<Gossip, String> {
    let identity = Identity {
        epoch,
        node,
        gossip: options.addresses.gossip,
        peer: options.addresses.peer,
        ingress: options.addresses.ingress,
        zone: Zone::new(&options.zone).map_err(|error| error.to_string())?,
    };
    let socket = options.gossip_socket.try_clone().map_err(|error| error.to_string())?;
    Gossip::start(GossipOptions {
        config: GossipConfig::for_round_trip(options.round_trip),
        identity,
        cluster: file.map(|file| file.cluster),
        socket,
        seed: rand::random(),
        secret: options.secret.clone(),
        delays: options.link_delays.clone(),
    })
    .map_err(|error| error.to_string())
}

/// Joins the cluster, and starts the tasks of a member.
struct Joining {
    cluster: Cluster,
    options: ClusterOptions,
    directory: PathBuf,
    file: Option<ClusterFile>,
    epoch: u64,
    limits: PerChannel<ChannelLimits>,
    incoming: IncomingMessages,
    transport_runtime: Handle,
}

impl Joining {
    async fn run(self) {
        let cluster = self.cluster.clone();
        let Some(member) = &cluster.0.member else { return };
        if let Err(error) = self.join(member).await {
            member.fail(&cluster.0.node, &error).await;
        }
    }

    async fn join(self, member: &Member) -> Result<(), JoinError> {
        let Self { cluster, options, directory, file, epoch, limits, incoming, .. } = self;
        let (node, core, runtime) = (&cluster.0.node, &cluster.0.core, Handle::current());
        let file = match file {
            Some(file) => file,
            None => find_cluster(node, member, &options, &directory).await?,
        };
        let id = file.cluster;
        tracing::info!(cluster = %id, is_new = file.is_creating, "this node is in a cluster");
        core.level.refresh().await?;
        core.standby.join(id).await?;
        if file.is_creating && core.standby.is_to_follow() {
            if has_groups(node).await {
                return Err(JoinError::StandbyWithData);
            }
            core.standby.create().await?;
        }
        // Removed nodes must be known before the first message of one.
        core.decisions.refresh().await;
        for task in cluster.tasks() {
            cluster.spawn(&runtime, task);
        }
        // This node may lead partitions as soon as the others hear from it, and a leader needs
        // the types. If they can't be read, `TypeSync` has logged it.
        let _ = core.type_sync.wait_for_replica().await;
        let mut config = TransportConfig {
            limits,
            region: options.region.clone(),
            delays: options.link_delays.clone(),
            blocked: member.faults.blocked.clone(),
            ..TransportConfig::new(node.consensus().node_id(), epoch, id)
        }
        .with_round_trip(options.round_trip);
        if let Some(secret) = &options.secret {
            config.security = Arc::new(MutualTls::new(secret).map_err(JoinError::Tls)?);
        }
        let (transport, events) = Transport::start(
            config,
            options.listener,
            Arc::new(incoming),
            &self.transport_runtime,
        )?;
        let transport = Arc::new(transport);
        node.consensus().limit_snapshot_transfers(options.snapshot_transfers);
        member.transport.connect(Arc::clone(&transport));
        let admission = Admission {
            own_id: node.consensus().node_id(),
            gossip: member.gossip.clone(),
            liveness: member.liveness.clone(),
            rpc: core.rpc().clone(),
            level: Arc::clone(&core.level),
        };
        if member.was_member {
            admission.check_seeds(&transport, &options.seeds).await?;
        }
        member.transport.open_raft();
        member.state.set_joined(id);
        let monitor = Monitor {
            own_id: node.consensus().node_id(),
            gossip: member.gossip.clone(),
            transport,
            consensus: node.consensus().clone(),
            liveness: member.liveness.clone(),
            duplicate: Arc::clone(&member.state.duplicate),
            level: Arc::clone(&core.level),
        };
        cluster.spawn(&runtime, Box::pin(monitor.run(events)));
        let seeds = refresh_seeds(member.gossip.clone(), options.seeds);
        cluster.spawn(&runtime, Box::pin(seeds));
        if file.is_creating {
            if !node.consensus().is_suspended() {
                create_groups(node).await?;
            }
            store(ClusterFile { is_creating: false, ..file }, &directory).await?;
        }
        cluster.spawn(&runtime, core.standby.run());
        let controller = Arc::clone(&core.controller);
        cluster.spawn(&runtime, Box::pin(async move { controller.run().await }));
        cluster.spawn(&runtime, Box::pin(cluster.clone().report_readiness()));
        cluster.spawn(&runtime, Box::pin(cluster.clone().report_journal_size()));
        let (own_drain, returned) = (member.own_drain.clone(), cluster.clone());
        cluster.spawn(&runtime, Box::pin(async move { own_drain.cancel(&returned.0.core).await }));
        if !member.was_member {
            let types = Arc::clone(&core.type_sync);
            cluster.spawn(&runtime, Box::pin(async move { types.fetch_earlier_versions().await }));
        }
        let (watched, level) = (Arc::downgrade(&cluster.0), core.follow_level());
        cluster.spawn(
            &runtime,
            Box::pin(async move {
                let error = tokio::select! {
                    error = admission.watch() => error,
                    error = level => error.into(),
                };
                if let Some(inner) = watched.upgrade()
                    && let Some(member) = &inner.member
                {
                    member.fail(&inner.node, &error).await;
                }
            }),
        );
        Ok(())
    }
}

impl Member {
    /// Ends this node's membership. The node keeps running, and reports the error.
    async fn fail(&self, node: &Node, error: &JoinError) {
        self.state.set_failed(error);
        if matches!(error, JoinError::Removed | JoinError::Level(_)) {
            node.consensus().stop_campaigning();
            self.transport.close_raft();
            if let Err(error) = self.gossip.leave().await {
                tracing::debug!(%error, "the other nodes were not notified that this node leaves");
            }
        }
    }
}

/// Finds or creates a cluster for a node that was in none.
async fn find_cluster(
    node: &Node,
    member: &Member,
    options: &ClusterOptions,
    directory: &Path,
) -> Result<ClusterFile, JoinError> {
    let discovery = ClusterDiscovery {
        gossip: member.gossip.clone(),
        resolver: SeedResolver::system(),
        state: Arc::clone(&member.state),
        seeds: options.seeds.clone(),
        settings: BootstrapSettings {
            node: node.consensus().node_id(),
            expected_nodes: options.expected_nodes,
            may_create: options.may_create,
            has_seeds: !options.seeds.is_empty(),
            grace: options.bootstrap_grace,
            round_trip: options.round_trip,
        },
        directory: directory.to_owned(),
    };
    let file = discovery.run().await?;
    if !file.is_creating && has_groups(node).await {
        return Err(JoinError::HasOwnData);
    }
    store(file, directory).await?;
    member.gossip.enter(file.cluster).await?;
    Ok(file)
}

async fn store(file: ClusterFile, directory: &Path) -> Result<(), JoinError> {
    let directory = directory.to_owned();
    Ok(tokio::task::spawn_blocking(move || file.store(&directory)).await??)
}

/// Whether the node has Raft groups from running without a cluster. They would conflict with the
/// cluster's groups of the same partitions.
async fn has_groups(node: &Node) -> bool {
    let groups = node.consensus().group_statuses().await;
    groups.iter().any(|group| !group.voters.is_empty())
}

/// Creates the Raft groups of a new cluster, with this node as the only voter. Placement adds
/// the others.
async fn create_groups(node: &Node) -> Result<(), JoinError> {
    let consensus = node.consensus();
    for partition in node.partition_count().all_and_metadata() {
        if consensus.group_status(partition).await.voters.is_empty() {
            consensus.bootstrap(partition, [consensus.node_id()]).await?;
        }
    }
    Ok(())
}

async fn refresh_seeds(gossip: Gossip, seeds: Vec<Seed>) {
    let resolver = SeedResolver::system();
    loop {
        let addresses = resolver.resolve(&seeds).await.addresses;
        if gossip.join(addresses.into_iter().collect()).is_err() && !gossip.is_running() {
            return;
        }
        tokio::time::sleep(SEEDS_INTERVAL).await;
    }
}

impl ClusterThreads {
    /// Stops the threads and closes the stores; see [`NodeThreads::close`].
    ///
    /// # Errors
    /// As [`NodeThreads::close`].
    pub fn close(self) -> Result<(), JournalError> {
        let closed = self.node.close();
        if let Some(transport) = self.transport {
            transport.shutdown_timeout(STOP_TIMEOUT);
        }
        closed
    }
}
