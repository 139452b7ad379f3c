//! Opens and stops a node: alone, or as a member of a cluster.

mod joining;

use std::{path::Path, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use stead_api::StatusService as _;
use stead_collections::{CollectionOptions, Collections, RedbStorage};
use stead_consensus::ClusterMode;
use stead_egress::EgressOptions;
use stead_gossip::Gossip;
use stead_journal::JournalError;
use stead_model::{ClusterId, FormatLevel, Region, RoundTrip, SequenceNumber};
use stead_node::{
    Node, NodeOptions, NodeThreads, OpenError, SandboxGuests, TypeCatalog, run_blocking,
};
use stead_placement::Settings;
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
        cluster_file::ClusterFile, initial_replication::InitialReplication,
        liveness::LivenessTable, node_blocklist::NodeBlocklist, state::MembershipState,
    },
    operations::{network_faults::NetworkFaults, node_details::OwnDetails},
    options::{ClusterOptions, ServiceOptions},
    rpc::node_transport::NodeTransport,
    standby::{RoleFile, StandbyOptions},
    view_copies::ViewCopies,
    view_feeds::ViewFeeds,
};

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
