//! Opens a node as a member: starts gossip and the transport, and finds or creates the cluster.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use stead_bootstrap::{Seed, SeedResolver, Settings as BootstrapSettings};
use stead_gossip::{Config as GossipConfig, Gossip, GossipOptions, Identity, Zone};
use stead_model::NodeId;
use stead_node::{Node, NodeOptions, OpenError};
use stead_transport::{
    BlockedPeers, ChannelLimits, MutualTls, PerChannel, Transport, TransportConfig,
};
use tokio::runtime::Handle;

use super::{Cluster, ClusterThreads, CoreParts, Member, core};
use crate::{
    collections::GuestReader,
    handover::own_drain::OwnDrain,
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
    standby::{RoleFile, cluster_mode},
};

/// How often the seeds are resolved again: names get new addresses.
const SEEDS_INTERVAL: Duration = Duration::from_secs(5);

impl Cluster {
    pub(super) fn open_member(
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
