//! The machines, the network between them, and the cluster's metadata.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use stead_collections::{CollectionOptions, Collections, Role, Roster};
use stead_crdt::State;
use stead_model::{NodeId, Random, RoundTrip};
use tokio::{task::AbortHandle, time::Instant};

use crate::{Fault, disk::Disk, follower::Follower, ledger::Ledger, network::Access, standby::Cut};

/// All of a run. No task holds the lock while it calls the product.
pub(crate) struct World(Mutex<Cluster>);

pub(crate) struct Cluster {
    pub random: Random,
    pub options: CollectionOptions,
    /// What the nodes are told. The network is as fast with any value.
    pub round_trip: RoundTrip,
    /// The machines of the primary.
    pub machines: BTreeMap<NodeId, Machine>,
    pub standby: BTreeMap<NodeId, Machine>,
    pub promotions: u64,
    /// Whether the primary refuses updates, for a switchover.
    pub is_closed: bool,
    /// Whether the primary's Raft groups are suspended, for a switchover.
    pub is_sealed: bool,
    pub departed: BTreeSet<NodeId>,
    /// The broken links, each with the time of its repair.
    pub cuts: BTreeMap<(NodeId, NodeId), Instant>,
    /// The faults of this run that are not over yet.
    pub enabled: BTreeSet<Fault>,
    /// Whether the failure detector takes all nodes for alive.
    pub is_detector_blind: bool,
    pub leader: Option<NodeId>,
    /// All recorded rosters.
    pub rosters: Vec<Roster>,
    pub ledger: Ledger,
    pub faults: BTreeMap<Fault, u64>,
    pub trace: Option<Vec<String>>,
    pub started_at: Instant,
    last_id: u64,
}

#[derive(Default)]
pub(crate) struct Machine {
    pub disk: Disk,
    pub process: Option<Process>,
    pub clock_offset_ms: i64,
    /// The latest copy that the machine was seen to have.
    pub state: State,
    /// On the standby: the latest cut that the machine has stored.
    pub cut: Option<Arc<Cut>>,
}

#[derive(Clone)]
pub(crate) struct Process {
    pub node: NodeId,
    pub id: u64,
    pub collections: Arc<Collections>,
    pub follower: Arc<Follower>,
    tasks: [AbortHandle; 2],
}

impl World {
    /// Starts a cluster without faults.
    pub fn new(random: Random, options: CollectionOptions, nodes: u64) -> Arc<Self> {
        let cluster = Cluster {
            random,
            options,
            round_trip: RoundTrip::default(),
            machines: BTreeMap::new(),
            standby: BTreeMap::new(),
            promotions: 0,
            is_closed: false,
            is_sealed: false,
            departed: BTreeSet::new(),
            cuts: BTreeMap::new(),
            enabled: BTreeSet::new(),
            is_detector_blind: false,
            leader: None,
            rosters: Vec::new(),
            ledger: Ledger::default(),
            faults: BTreeMap::new(),
            trace: None,
            started_at: Instant::now(),
            last_id: 0,
        };
        let world = Arc::new(Self(cluster.into()));
        (0..nodes).for_each(|_| world.add_machine(Disk::default()));
        world
    }

    pub fn lock(&self) -> MutexGuard<'_, Cluster> {
        self.0.lock()
    }

    /// Adds a machine with a new node id, and starts it.
    pub fn add_machine(self: &Arc<Self>, disk: Disk) {
        let mut cluster = self.lock();
        let node = NodeId(cluster.next_id().into());
        cluster.machines.insert(node, Machine { disk, ..Machine::default() });
        drop(cluster);
        self.start(node);
    }

    /// Adds an empty machine to the standby, and starts it.
    pub fn add_standby_machine(self: &Arc<Self>) {
        let mut cluster = self.lock();
        let node = NodeId(cluster.next_id().into());
        cluster.standby.insert(node, Machine::default());
        drop(cluster);
        self.start(node);
    }

    /// Starts a machine's process, unless it runs or the machine is gone.
    pub fn start(self: &Arc<Self>, node: NodeId) {
        let mut cluster = self.lock();
        let (id, options) = (cluster.next_id(), cluster.options.clone());
        let Some(machine) = cluster.machine(node).filter(|m| m.process.is_none()) else {
            return;
        };
        let disk = Box::new(machine.disk.clone());
        cluster.note(format_args!("node {} starts", node.get()));
        drop(cluster);
        let access = Arc::new(Access { world: Arc::clone(self), node, process: id });
        let (collections, run) = Collections::open(disk, access, options);
        assert_eq!(collections.failure(), None, "a node reads what it has stored");
        collections.set_role(self.lock().role_of(node));
        let follower = Arc::<Follower>::default();
        let follow = Arc::clone(&follower).run(Arc::clone(&collections));
        let tasks = [tokio::spawn(run).abort_handle(), tokio::spawn(follow).abort_handle()];
        let process = Process { node, id, collections, follower, tasks };
        self.lock().machine_mut(node).expect("it was found above").process = Some(process);
    }

    /// Waits for a random time below a bound.
    pub async fn pause(&self, ms_max: u64) {
        let ms = self.lock().random.below(ms_max);
        tokio::time::sleep(Duration::from_millis(ms)).await;
    }
}

impl Cluster {
    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub fn note(&mut self, event: impl Display) {
        let ms = self.started_at.elapsed().as_millis();
        if let Some(trace) = &mut self.trace {
            trace.push(format!("{ms:>7} {event}"));
        }
    }

    pub fn count(&mut self, fault: Fault) {
        *self.faults.entry(fault).or_default() += 1;
    }

    pub fn roster(&self) -> Roster {
        self.rosters.last().cloned().unwrap_or_default()
    }

    pub fn process(&self, node: NodeId) -> Option<&Process> {
        self.machine(node)?.process.as_ref()
    }

    /// The machines of a node's cluster.
    pub fn site_of(&self, node: NodeId) -> &BTreeMap<NodeId, Machine> {
        if self.standby.contains_key(&node) { &self.standby } else { &self.machines }
    }

    pub fn machine(&self, node: NodeId) -> Option<&Machine> {
        self.site_of(node).get(&node)
    }

    pub fn machine_mut(&mut self, node: NodeId) -> Option<&mut Machine> {
        self.machines.get_mut(&node).or(self.standby.get_mut(&node))
    }

    pub fn role_of(&self, node: NodeId) -> Role {
        match (self.standby.contains_key(&node), self.is_closed) {
            (true, _) => Role::Following,
            (false, true) => Role::Closed { promotions: self.promotions },
            (false, false) => Role::Primary { promotions: self.promotions },
        }
    }

    pub fn is_running(&self, node: NodeId, process: u64) -> bool {
        self.process(node).is_some_and(|running| running.id == process)
    }

    pub fn processes(&self) -> Vec<Process> {
        self.machines.values().filter_map(|machine| machine.process.clone()).collect()
    }

    pub fn any_node(&mut self) -> NodeId {
        let nodes: Vec<_> = self.machines.keys().copied().collect();
        *self.random.choose(&nodes).expect("a cluster has machines")
    }

    pub fn any_process(&mut self) -> Option<Process> {
        let node = self.any_node();
        self.process(node).cloned()
    }

    /// Kills a machine's process.
    pub fn stop(&mut self, node: NodeId) {
        let Some(machine) = self.machine_mut(node) else { return };
        machine.refresh();
        machine.disk = machine.disk.detach();
        machine
            .process
            .take()
            .into_iter()
            .flat_map(|process| process.tasks)
            .for_each(|task| task.abort());
    }

    /// Ends all processes, which refer to the world in turn.
    pub fn stop_all(&mut self) {
        let nodes = Vec::from_iter(self.machines.keys().chain(self.standby.keys()).copied());
        nodes.into_iter().for_each(|node| self.stop(node));
    }

    /// Kills a machine's process, and gives the machine another disk.
    pub fn exchange_disk(&mut self, node: NodeId, disk: Disk) {
        self.stop(node);
        self.note_loss(node);
        let machine = self.machines.entry(node).or_default();
        (machine.disk, machine.state) = (disk, State::default());
    }

    /// Removes a machine from the cluster, with its disk.
    pub fn remove(&mut self, node: NodeId) {
        self.exchange_disk(node, Disk::default());
        self.machines.remove(&node);
        self.departed.insert(node);
    }

    /// The cluster has lost a node's copy.
    pub fn note_loss(&mut self, node: NodeId) {
        let mut copies = self.copies_of_members();
        copies.remove(&node);
        if let Some(machine) = self.machines.get(&node) {
            self.ledger.note_loss(&machine.state, &Vec::from_iter(copies.into_values()));
        }
    }

    /// The copies whose updates the cluster has promised to wait for.
    pub fn copies_of_members(&mut self) -> BTreeMap<NodeId, State> {
        self.machines.values_mut().for_each(Machine::refresh);
        let members = self.rosters.last().into_iter().flat_map(|roster| roster.members.keys());
        members.filter_map(|node| Some((*node, self.machines.get(node)?.state.clone()))).collect()
    }

    /// Breaks a link in one direction, at least until a time.
    pub fn cut(&mut self, link: (NodeId, NodeId), repaired_at: Instant) {
        let until = self.cuts.entry(link).or_insert(repaired_at);
        *until = repaired_at.max(*until);
    }

    /// Breaks a node's links to the other nodes of its cluster.
    pub fn isolate(&mut self, node: NodeId, repaired_at: Instant) {
        let others = self.site_of(node).keys().copied().filter(|other| *other != node);
        for other in Vec::from_iter(others) {
            self.cut((node, other), repaired_at);
            self.cut((other, node), repaired_at);
        }
    }

    pub fn reaches(&self, from: NodeId, to: NodeId) -> bool {
        self.cuts.get(&(from, to)).is_none_or(|repaired_at| *repaired_at <= Instant::now())
    }

    /// Whether a node of the primary runs its Raft groups, and reaches a majority in both directions.
    pub fn has_quorum(&self, node: NodeId) -> bool {
        let is_connected = |other: &&NodeId| {
            self.process(**other).is_some()
                && self.reaches(node, **other)
                && self.reaches(**other, node)
        };
        self.process(node).is_some()
            && self.machines.contains_key(&node)
            && !self.is_sealed
            && self.machines.keys().filter(is_connected).count() > self.machines.len() / 2
    }

    /// Any node that could win an election.
    pub fn elect(&mut self) -> Option<NodeId> {
        let nodes = self.machines.keys().copied().filter(|node| self.has_quorum(*node));
        let candidates: Vec<_> = nodes.collect();
        self.random.choose(&candidates).copied()
    }
}

impl Machine {
    pub fn refresh(&mut self) {
        if let Some(state) = self.process.as_ref().and_then(|process| process.collections.state()) {
            self.state = state;
        }
    }
}
