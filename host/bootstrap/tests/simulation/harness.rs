//! A simulated network of nodes and their disks. One seed determines the whole run.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use stead_bootstrap::{AcceptorState, Action, Bootstrap, Envelope, Input, Settings, WaitingFor};
use stead_model::{ClusterId, NodeId, Random, RoundTrip};

/// How often a node discovers other nodes.
const DISCOVERY_INTERVAL_MS: u64 = 300;

/// The durable state of a node.
#[derive(Debug, Clone, Copy, Default)]
pub struct Disk {
    pub acceptor: AcceptorState,
    pub cluster: Option<ClusterId>,
}

struct Node {
    disk: Disk,
    /// The protocol, while the node is running and in no cluster.
    bootstrap: Option<Bootstrap>,
    is_running: bool,
    may_create: bool,
    expected_nodes: u32,
    incarnation: u64,
}

enum Event {
    Discover {
        node: NodeId,
        incarnation: u64,
    },
    Discovered {
        node: NodeId,
        incarnation: u64,
        clusters: BTreeSet<ClusterId>,
        unclustered: BTreeSet<NodeId>,
    },
    Deliver(Envelope),
}

/// The injected faults.
#[derive(Debug, Clone, Copy, Default)]
pub struct Faults {
    /// The share of messages and discovery responses that are lost.
    pub loss_percent: u64,
    /// The maximum message delay.
    pub delay_ms: u64,
    /// The probability that a node crashes before an action.
    pub crash_permille: u64,
    /// How long a majority waits for the remaining nodes.
    pub grace_ms: u64,
    /// When a node creates a cluster, it is isolated, and the other nodes restart.
    pub isolates_creator: bool,
    /// Planted bug: promises don't survive a restart.
    pub forgets_promises: bool,
}

pub struct Simulation {
    pub now: u64,
    pub random: Random,
    pub faults: Faults,
    nodes: BTreeMap<NodeId, Node>,
    events: BTreeMap<(u64, u64), Event>,
    event_count: u64,
    /// The links that lose all messages, as sender and receiver.
    pub blocked: BTreeSet<(NodeId, NodeId)>,
    /// The created clusters with their creators.
    pub created: BTreeSet<(ClusterId, NodeId)>,
    pub crashes: u64,
    pub lost: u64,
    /// All messages in order.
    pub trace: Vec<(u64, Envelope)>,
}

impl Simulation {
    pub fn new(seed: u64, count: u128, faults: Faults) -> Self {
        let mut random = Random::new(seed);
        let mut nodes = BTreeMap::new();
        for number in 1..=count {
            // The order of ids differs from the order of starts.
            let id = NodeId((u128::from(random.next_u64()) << 8) + number);
            let node = Node {
                disk: Disk::default(),
                bootstrap: None,
                is_running: false,
                may_create: true,
                expected_nodes: u32::try_from(count).expect("a small number"),
                incarnation: 0,
            };
            nodes.insert(id, node);
        }
        Self {
            now: 0,
            random,
            faults,
            nodes,
            events: BTreeMap::new(),
            event_count: 0,
            blocked: BTreeSet::new(),
            created: BTreeSet::new(),
            crashes: 0,
            lost: 0,
            trace: Vec::new(),
        }
    }

    pub fn ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("a known node")
    }

    pub fn disk(&self, id: NodeId) -> Disk {
        self.nodes[&id].disk
    }

    /// Makes a node a member of an existing cluster.
    pub fn set_cluster(&mut self, id: NodeId, cluster: ClusterId) {
        self.node(id).disk.cluster = Some(cluster);
    }

    pub fn forbid_creation(&mut self, id: NodeId) {
        self.node(id).may_create = false;
    }

    pub fn set_expected_nodes(&mut self, id: NodeId, expected_nodes: u32) {
        self.node(id).expected_nodes = expected_nodes;
    }

    pub fn is_running(&self, id: NodeId) -> bool {
        self.nodes[&id].is_running
    }

    pub fn start(&mut self, id: NodeId) {
        let (seed, now) = (self.random.next_u64(), self.now);
        let Faults { forgets_promises, grace_ms, .. } = self.faults;
        let node = self.node(id);
        assert!(!node.is_running, "the node is stopped");
        node.is_running = true;
        node.incarnation += 1;
        let settings = Settings {
            node: id,
            expected_nodes: node.expected_nodes,
            may_create: node.may_create,
            has_seeds: true,
            grace: Duration::from_millis(grace_ms),
            round_trip: RoundTrip::default(),
        };
        let acceptor = if forgets_promises { AcceptorState::default() } else { node.disk.acceptor };
        let is_unclustered = node.disk.cluster.is_none();
        node.bootstrap = is_unclustered.then(|| Bootstrap::new(settings, acceptor, seed));
        let incarnation = node.incarnation;
        let at = now + self.random.below(DISCOVERY_INTERVAL_MS);
        self.schedule(at, Event::Discover { node: id, incarnation });
    }

    pub fn stop(&mut self, id: NodeId) {
        let node = self.node(id);
        node.is_running = false;
        node.bootstrap = None;
    }

    /// Blocks all links of a node.
    pub fn isolate(&mut self, id: NodeId) {
        let others = self.ids().into_iter().filter(|other| *other != id);
        self.blocked.extend(others.flat_map(|other| [(id, other), (other, id)]));
    }

    fn restart_all_but(&mut self, id: NodeId) {
        for other in self.ids() {
            if other != id && self.is_running(other) {
                self.crashes += 1;
                self.stop(other);
                self.start(other);
            }
        }
    }

    pub fn can_reach(&self, from: NodeId, to: NodeId) -> bool {
        !self.blocked.contains(&(from, to))
    }

    fn is_lost(&mut self) -> bool {
        let lost = self.random.below(100) < self.faults.loss_percent;
        self.lost += u64::from(lost);
        lost
    }

    fn schedule(&mut self, at: u64, event: Event) {
        self.event_count += 1;
        self.events.insert((at, self.event_count), event);
    }

    /// Runs for `ms` milliseconds of simulated time.
    pub fn run(&mut self, ms: u64) {
        let until = self.now + ms;
        while let Some((&(at, number), _)) = self.events.first_key_value()
            && at <= until
        {
            let event = self.events.remove(&(at, number)).expect("the event was just found");
            self.now = at;
            self.handle(event);
        }
        self.now = until;
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Discover { node, incarnation } => self.discover(node, incarnation),
            Event::Discovered { node, incarnation, clusters, unclustered } => {
                if self.nodes[&node].incarnation == incarnation {
                    self.input(node, Input::Discovered { clusters, unclustered });
                }
            }
            Event::Deliver(envelope) => {
                if self.can_reach(envelope.from, envelope.to) {
                    self.input(envelope.to, Input::Received(envelope));
                }
            }
        }
    }

    fn discover(&mut self, id: NodeId, incarnation: u64) {
        let node = &self.nodes[&id];
        if node.incarnation != incarnation || node.bootstrap.is_none() {
            return;
        }
        let (mut clusters, mut unclustered) = (BTreeSet::new(), BTreeSet::new());
        for other in self.ids() {
            let is_linked = self.can_reach(id, other) && self.can_reach(other, id);
            if other == id || !is_linked || !self.nodes[&other].is_running || self.is_lost() {
                continue;
            }
            match self.nodes[&other].disk.cluster {
                Some(cluster) => drop(clusters.insert(cluster)),
                None => drop(unclustered.insert(other)),
            }
        }
        // The result may be outdated when the node handles it.
        let at = self.now + self.random.below(self.faults.delay_ms + 1);
        self.schedule(at, Event::Discovered { node: id, incarnation, clusters, unclustered });
        self.schedule(self.now + DISCOVERY_INTERVAL_MS, Event::Discover { node: id, incarnation });
    }

    fn input(&mut self, id: NodeId, input: Input) {
        let now = Duration::from_millis(self.now);
        let Some(bootstrap) = self.node(id).bootstrap.as_mut() else { return };
        for action in bootstrap.handle(input, now) {
            if self.random.below(1_000) < self.faults.crash_permille {
                self.crashes += 1;
                self.stop(id);
                return;
            }
            match action {
                Action::Persist(acceptor) => self.node(id).disk.acceptor = acceptor,
                Action::Send(envelope) => {
                    self.trace.push((self.now, envelope));
                    if !self.is_lost() {
                        let at = self.now + self.random.below(self.faults.delay_ms + 1);
                        self.schedule(at, Event::Deliver(envelope));
                        // A datagram may be delivered twice.
                        if self.random.below(20) == 0 {
                            let at = self.now + self.random.below(4 * DISCOVERY_INTERVAL_MS + 1);
                            self.schedule(at, Event::Deliver(envelope));
                        }
                    }
                }
                Action::Create(cluster) => {
                    self.created.insert((cluster, id));
                    self.join(id, cluster);
                    if self.faults.isolates_creator {
                        self.isolate(id);
                        self.restart_all_but(id);
                    }
                    return;
                }
                Action::Join(cluster) => {
                    self.join(id, cluster);
                    return;
                }
            }
        }
    }

    fn join(&mut self, id: NodeId, cluster: ClusterId) {
        let node = self.node(id);
        node.disk.cluster = Some(cluster);
        node.bootstrap = None;
    }

    /// What a node without a cluster waits for.
    pub fn waiting_for(&self, id: NodeId) -> Option<WaitingFor> {
        Some(self.nodes[&id].bootstrap.as_ref()?.waiting_for())
    }

    /// All clusters that were created or that a node is in.
    pub fn clusters(&self) -> BTreeSet<ClusterId> {
        let joined = self.nodes.values().filter_map(|node| node.disk.cluster);
        joined.chain(self.created.iter().map(|(cluster, _)| *cluster)).collect()
    }
}
