//! A simulated node: the product's journal, consensus, partitions and cluster core, on a runtime of
//! its own. The run advances the runtime's clock. A crash drops the runtime with everything that
//! was in progress.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::{Arc, Mutex, OnceLock, PoisonError},
    time::Duration,
};

use futures::FutureExt as _;
use stead_cluster::{
    Core, CoreOptions, EgressOptions, HandoverOptions, LivenessTable, NodeBlocklist, OwnDetails,
    StandbyOptions, cluster_mode,
};
use stead_consensus::{Consensus, ConsensusEvents, DeferredProposal, SimulationOptions};
use stead_journal::{JournalOptions, disk::sim::SimDisk};
use stead_model::{
    ClusterId, LogIndex, NodeId, PartitionCount, PartitionId, Random, RoundTrip, Term,
};
use stead_node::{Clock, PartitionEvents, Partitions, TypeCatalog};
use stead_partition::EngineConfig;
use stead_placement::Settings;
use tokio::runtime::Runtime;

use crate::{
    catalog::{ComponentDisk, SimulatedCatalog},
    clock::MachineClock,
    guests::NativeGuests,
    journal_scheduler::{JournalExecutor, JournalScheduler},
    layout::{Layout, MachineId},
    network::{Network, NetworkInterface},
    peer_link::SimulatedLink,
    planted_bug::PlantedBug,
    role_disk::RoleDisk,
    trace::Trace,
};

/// The maximum number of partition turns in one millisecond.
const TURNS_MAX: u32 = 200;
/// How often partitions are checked for time-outs and idle entities.
const TICK_INTERVAL_MS: u64 = 50;
/// The same between regions, where batches start at a fixed pace.
const PACED_TICK_INTERVAL_MS: u64 = 4;

/// The parts of a node that the rest of the simulation uses.
pub struct Node {
    /// The machine on which the node runs.
    pub machine: MachineId,
    /// The number of partitions.
    pub count: PartitionCount,
    /// The machine's clock.
    pub clock: MachineClock,
    /// The Raft groups.
    pub consensus: Consensus,
    /// The cluster core.
    pub core: Core<NativeGuests>,
    /// The entity types.
    pub catalog: Arc<SimulatedCatalog>,
    /// The liveness of the other nodes. The simulated failure detector updates it.
    pub liveness: LivenessTable,
    /// The removed nodes.
    pub removed: NodeBlocklist,
    /// The stored role in a pair of clusters.
    pub role_disk: Arc<RoleDisk>,
    /// Whether the node has taken up its role. Until then it accepts no connections.
    joined: OnceLock<Result<(), String>>,
    /// The stopped replicas that were reported already.
    reported: Mutex<BTreeSet<PartitionId>>,
}

impl Node {
    /// The node's id.
    pub fn id(&self) -> NodeId {
        self.consensus.node_id()
    }

    /// Whether the node has joined its cluster, and serves.
    pub fn has_joined(&self) -> bool {
        self.joined.get().is_some_and(Result::is_ok)
    }

    /// Why the node has failed to join its cluster.
    pub fn join_error(&self) -> Option<String> {
        self.joined.get()?.clone().err()
    }

    /// Takes up the stored role, and starts the node's tasks.
    async fn join(self: Arc<Self>, cluster: ClusterId, creates_standby: bool) {
        let core = &self.core;
        // The role applies from the first poll on.
        self.role_disk.mark_changed();
        let mut result = core.standby.join(cluster).await;
        if creates_standby && result.is_ok() {
            result = core.standby.create().await;
        }
        let _ = self.joined.set(result.map_err(|error| format!("the node doesn't join: {error}")));
        if !self.has_joined() {
            return;
        }
        for task in core.tasks().into_iter().chain([core.standby.run()]) {
            tokio::spawn(task);
        }
        tokio::spawn(core.follow_level().map(drop));
        core.controller.run().await;
    }

    /// The replicas that have stopped since the last call, and why.
    pub fn take_stopped_replicas(&self) -> Vec<String> {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        let stopped = self.consensus.stopped_replicas().into_iter();
        let new = stopped.filter(|(partition, _)| reported.insert(*partition));
        new.map(|(partition, reason)| format!("the replica of {partition} has stopped: {reason}"))
            .collect()
    }
}

/// Writes leadership changes to the trace, and forwards all events to the partitions.
struct TracedEvents {
    machine: MachineId,
    trace: Trace,
    partitions: Arc<PartitionEvents<NativeGuests>>,
}

impl ConsensusEvents for TracedEvents {
    fn became_leader(&self, partition: PartitionId, term: Term) {
        self.trace.note(format_args!("m{} leads {partition} in term {term}", self.machine));
        self.partitions.became_leader(partition, term);
    }

    fn became_follower(&self, partition: PartitionId, leader: Option<NodeId>) {
        let short = leader.map(NodeId::short);
        self.trace.note(format_args!("m{} follows {short:?} in {partition}", self.machine));
        self.partitions.became_follower(partition, leader);
    }

    fn applied(&self, partition: PartitionId, through: LogIndex) {
        self.partitions.applied(partition, through);
    }
}

/// The limits and delays of the nodes, drawn for each run.
#[derive(Debug, Clone, Copy)]
pub struct NodeProfile {
    /// The maximum number of active entities of a partition.
    active_max: usize,
    /// The maximum number of queued requests of a partition.
    queued_max: usize,
    /// The longest delay until committed entries are applied, in milliseconds.
    apply_delay_ms_max: u64,
    /// One in this many proposals is delayed on its way to consensus.
    delayed_proposals: u64,
    proposal_delay_ms_max: u64,
}

impl NodeProfile {
    /// Draws a profile.
    pub fn new(random: &mut Random) -> Self {
        Self {
            active_max: random.choose(&[1, 2, 4]).copied().unwrap_or(4),
            queued_max: random.choose(&[1, 2, 128]).copied().unwrap_or(128),
            apply_delay_ms_max: random.choose(&[4, 4, 40]).copied().unwrap_or(4),
            proposal_delay_ms_max: random.choose(&[1, 30, 400]).copied().unwrap_or(1),
            delayed_proposals: random.within(2..30),
        }
    }
}

/// How a node is started.
pub struct NodeOptions {
    pub machine: MachineId,
    pub disk: SimDisk,
    pub components: ComponentDisk,
    pub role_disk: Arc<RoleDisk>,
    pub cluster: ClusterId,
    pub creates_standby: bool,
    pub layout: Layout,
    pub count: PartitionCount,
    pub network: Network,
    pub clock: MachineClock,
    pub trace: Trace,
    pub random: Random,
    pub planted_bug: Option<PlantedBug>,
    pub placement: Settings,
    pub handover: HandoverOptions,
    pub profile: NodeProfile,
}

/// A node that runs.
pub struct RunningNode {
    pub node: Arc<Node>,
    partitions: Partitions<NativeGuests>,
    runtime: Runtime,
    executor: Arc<JournalExecutor>,
    scheduler: JournalScheduler,
    random: Random,
    next_tick: u64,
    tick_interval_ms: u64,
    profile: NodeProfile,
    /// Proposals on their way to consensus, in order, and when each arrives.
    proposals: VecDeque<(u64, DeferredProposal)>,
    new_proposals: Arc<Mutex<Vec<DeferredProposal>>>,
}

fn journal_options(count: PartitionCount, planted_bug: Option<PlantedBug>) -> JournalOptions {
    JournalOptions {
        partitions: count,
        segment_bytes: 32 << 10,
        checkpoint_interval_ms: 900,
        checkpoint_bytes: 24 << 10,
        cache_bytes: 2 << 20,
        log_bytes_max: 1 << 30,
        log_cache_bytes: 6 << 10,
        planted_bug: planted_bug.and_then(PlantedBug::of_journal),
        ..JournalOptions::default()
    }
}

fn engine_config(
    planted_bug: Option<PlantedBug>,
    profile: NodeProfile,
    round_trip: RoundTrip,
) -> EngineConfig {
    EngineConfig {
        round_trip,
        mailbox_max: 32,
        queued_max: profile.queued_max,
        batch_items_max: 8,
        in_flight_max: 4,
        active_max: profile.active_max,
        idle_ms_max: 700,
        replay_events_max: 5,
        replays_max: 2,
        activation_retry_ms: 200,
        planted_bug: planted_bug.and_then(PlantedBug::of_engine),
        ..EngineConfig::default()
    }
}

impl RunningNode {
    /// Starts a node.
    ///
    /// # Errors
    /// Why the node can't start.
    pub fn start(options: NodeOptions, now: u64) -> Result<Self, String> {
        let NodeOptions { machine, count, clock, trace, mut random, profile, planted_bug, .. } =
            options;
        let (layout, role_disk) = (options.layout, options.role_disk);
        let round_trip = layout.round_trip();
        let mut seed = [0; 32];
        random.fill(&mut seed);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(tokio::runtime::RngSeed::from_bytes(&seed))
            .unhandled_panic(tokio::runtime::UnhandledPanic::ShutdownRuntime)
            .build()
            .map_err(|error| error.to_string())?;
        let events = Arc::new(PartitionEvents::default());
        let interface =
            NetworkInterface { network: options.network, machine, node: Arc::new(OnceLock::new()) };
        let executor = JournalExecutor::new(random.fork(), clock.clone());
        let new_proposals: Arc<Mutex<Vec<DeferredProposal>>> = Arc::default();
        let deferred = Arc::clone(&new_proposals);
        let starting = Consensus::open_simulated(
            Arc::new(options.disk),
            journal_options(count, planted_bug),
            cluster_mode(&*role_disk, Arc::new(interface.clone())).map_err(|e| e.to_string())?,
            Arc::new(TracedEvents { machine, trace, partitions: Arc::clone(&events) }),
            SimulationOptions {
                executor: Arc::clone(&executor) as _,
                planted_bug: planted_bug.and_then(PlantedBug::of_consensus),
                proposal_hook: Some(Box::new(move |proposal| {
                    deferred.lock().unwrap_or_else(PoisonError::into_inner).push(proposal);
                })),
            },
        );
        let started = runtime
            .block_on(async { tokio::time::timeout(Duration::from_secs(60), starting).await });
        let (consensus, _) = started
            .map_err(|_| "opening the journal takes too long")?
            .map_err(|e| e.to_string())?;
        let _ = interface.node.set(consensus.node_id());

        let node_clock = {
            let clock = clock.clone();
            Clock::new(move || clock.now())
        };
        let config = engine_config(planted_bug, profile, round_trip);
        let partitions =
            Partitions::new(count, consensus.clone(), node_clock.clone(), &config, &events);
        let catalog = Arc::new(SimulatedCatalog::new(options.components, partitions.clone()));
        let removed = NodeBlocklist::default();
        let liveness = LivenessTable::new(consensus.node_id(), node_clock.clone(), removed.clone());
        let peers = layout.peers_of(machine);
        let link = (!peers.is_empty())
            .then(|| Arc::new(SimulatedLink::new(interface.clone(), peers)) as _);
        let site = layout.site_of(machine);
        let ingress_url = link.is_some().then(|| format!("http://site-{site}.example"));
        let core = Core::new(CoreOptions {
            region: layout.region(site),
            round_trip,
            standby: StandbyOptions { link, ingress_url, follows: options.creates_standby },
            role_storage: Arc::clone(&role_disk) as _,
            level_max: stead_model::FormatLevel::LATEST,
            consensus: consensus.clone(),
            count,
            partitions: partitions.clone(),
            catalog: Arc::clone(&catalog) as Arc<dyn TypeCatalog>,
            clock: node_clock,
            transport: Arc::new(interface),
            removed: removed.clone(),
            liveness: liveness.clone(),
            problems: Arc::new(Vec::new),
            counters: Arc::new(Default::default),
            placement: options.placement,
            details: OwnDetails::new(None, options.handover),
            egress: EgressOptions::default(),
            planted_bug: planted_bug.and_then(PlantedBug::of_cluster),
        });
        let (joined, reported) = Default::default();
        let node = Arc::new(Node {
            machine,
            count,
            clock,
            consensus,
            core,
            catalog,
            liveness,
            removed,
            role_disk,
            joined,
            reported,
        });
        runtime.spawn(Arc::clone(&node).join(options.cluster, options.creates_standby));
        Ok(Self {
            node,
            tick_interval_ms: if round_trip.0.is_zero() {
                TICK_INTERVAL_MS
            } else {
                PACED_TICK_INTERVAL_MS
            },
            partitions,
            runtime,
            executor,
            scheduler: JournalScheduler::new(now, profile.apply_delay_ms_max),
            random,
            next_tick: now,
            profile,
            proposals: VecDeque::new(),
            new_proposals,
        })
    }

    /// Spawns a task on the node.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    /// Calls a function within the node's runtime.
    pub fn enter<T>(&self, call: impl FnOnce() -> T) -> T {
        let _guard = self.runtime.enter();
        call()
    }

    /// Runs a future that completes without the passing of simulated time.
    pub fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }

    /// Lets the engine of a partition panic.
    pub fn panic_engine(&self, partition: PartitionId) {
        self.enter(|| self.partitions.run_queue().inject_panic(usize::from(partition.get())));
    }

    /// Advances the node by a millisecond. On a slow disk, steps of the journal may take
    /// `disk_delay_ms_max` longer. `None`: the disk hangs.
    pub fn tick(&mut self, now: u64, disk_delay_ms_max: Option<u64>) {
        self.runtime.block_on(async { tokio::time::sleep(Duration::from_millis(1)).await });
        let Self { node, executor, random, .. } = self;
        if let Some(delay_ms_max) = disk_delay_ms_max {
            self.scheduler.run(now, &node.consensus, executor, random, delay_ms_max);
        }
        // The workers may be busy.
        if !self.random.one_in(4) {
            self.run_partitions(now);
        }
        self.defer_new_proposals(now);
        while self.proposals.front().is_some_and(|(due, _)| *due <= now) {
            if let Some((_, proposal)) = self.proposals.pop_front() {
                proposal.submit();
            }
        }
    }

    /// Lets a millisecond pass on the node's monotonic clock, without running its tasks.
    pub fn advance_clock(&self) {
        // The first poll advances the clock; the second would yield to the tasks.
        self.enter(|| tokio::time::advance(Duration::from_millis(1)).now_or_never());
    }

    fn run_partitions(&mut self, now: u64) {
        if self.next_tick <= now {
            self.next_tick = now + self.tick_interval_ms;
            self.partitions.tick();
        }
        for _ in 0..TURNS_MAX {
            if !self.partitions.run_queue().run_next() {
                break;
            }
        }
    }

    /// A proposal goes from a worker to the consensus thread, and either may be busy. The
    /// proposals of a node keep their order.
    fn defer_new_proposals(&mut self, now: u64) {
        let new =
            std::mem::take(&mut *self.new_proposals.lock().unwrap_or_else(PoisonError::into_inner));
        for proposal in new {
            let is_delayed = self.random.one_in(self.profile.delayed_proposals);
            let delay =
                if is_delayed { self.random.below(self.profile.proposal_delay_ms_max) } else { 0 };
            let previous = self.proposals.back().map_or(0, |(due, _)| *due);
            self.proposals.push_back((previous.max(now + delay), proposal));
        }
    }

    /// Shuts the node down cleanly.
    pub fn stop(self) -> Result<(), String> {
        let consensus = self.node.consensus.clone();
        self.runtime.block_on(async move {
            consensus.stop_campaigning();
            consensus.close_simulated().await.map_err(|error| error.to_string())
        })
    }
}
