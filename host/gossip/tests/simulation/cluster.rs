//! A simulated cluster: the product's protocol, with a simulated network and clock.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use stead_gossip::{Action, Config, Identity, Input, Liveness, MembershipEvent, Swim, Zone};
use stead_model::{ClusterId, NodeId, Random};

pub const CLUSTER: ClusterId = ClusterId(0xC1);

/// The datagrams that a socket buffers for a suspended node.
const SOCKET_BUFFER_MAX: usize = 200;

/// How the network treats datagrams.
#[derive(Debug, Clone, Copy)]
pub struct Network {
    pub loss_per_mille: u64,
    pub duplicates_per_mille: u64,
    pub delay_min: Duration,
    pub delay_max: Duration,
}

impl Network {
    pub const HEALTHY: Self = Self {
        loss_per_mille: 0,
        duplicates_per_mille: 0,
        delay_min: Duration::from_micros(100),
        delay_max: Duration::from_millis(2),
    };
}

pub struct Node {
    pub swim: Swim,
    is_running: bool,
    is_suspended: bool,
    socket_buffer: Vec<(SocketAddr, Vec<u8>)>,
}

/// An event that a node published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoggedEvent {
    pub at: Duration,
    pub node: usize,
    pub event: MembershipEvent,
}

/// Nodes are named by their index; each has one address.
pub struct Cluster {
    pub now: Duration,
    pub nodes: Vec<Node>,
    pub network: Network,
    /// The round trip between two nodes, beyond the delays of the network.
    pub round_trip: fn(usize, usize) -> Duration,
    pub log: Vec<LoggedEvent>,
    /// A hash of all actions, to compare runs.
    pub digest: u64,
    pub sent: u64,
    pub lost: u64,
    pub duplicated: u64,
    config: Config,
    seed: u64,
    random: Random,
    cut_links: BTreeSet<(usize, usize)>,
    datagrams: BTreeMap<(Duration, u64), (usize, SocketAddr, Vec<u8>)>,
    queued: u64,
}

/// The address of a node.
pub fn address(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, (node / 200) as u8, (node % 200) as u8 + 1], 8082))
}

/// The identity of a node with this id at the address of `node`.
pub fn identity(id: u128, node: usize, epoch: u64) -> Identity {
    Identity {
        epoch,
        node: NodeId(id),
        gossip: address(node),
        peer: address(node),
        ingress: SocketAddr::new(address(node).ip(), 8080),
        zone: Zone::new(["zone-a", "zone-b", "zone-c"][node % 3]).expect("a zone"),
    }
}

impl Cluster {
    pub fn new(seed: u64) -> Self {
        Self::with_config(seed, Config::default())
    }

    pub fn with_config(seed: u64, config: Config) -> Self {
        Self {
            now: Duration::ZERO,
            nodes: Vec::new(),
            network: Network::HEALTHY,
            round_trip: |_, _| Duration::ZERO,
            log: Vec::new(),
            digest: 0xcbf2_9ce4_8422_2325,
            sent: 0,
            lost: 0,
            duplicated: 0,
            config,
            seed,
            random: Random::new(seed),
            cut_links: BTreeSet::new(),
            datagrams: BTreeMap::new(),
            queued: 0,
        }
    }

    /// A converged cluster. Node `n` has the id `n + 1` and the epoch 1,000.
    pub fn formed(seed: u64, count: usize) -> Self {
        Self::formed_with(seed, count, Config::default())
    }

    pub fn formed_with(seed: u64, count: usize, config: Config) -> Self {
        let mut cluster = Self::with_config(seed, config);
        for node in 0..count {
            cluster.start(identity(node as u128 + 1, node, 1_000), Some(CLUSTER));
            cluster.join(node);
        }
        cluster.run_until_converged(Duration::from_secs(30));
        // Until all updates have spread.
        cluster.run_for(Duration::from_secs(3));
        cluster.log.clear();
        cluster
    }

    /// Starts a node at its address, in place of an earlier one.
    pub fn start(&mut self, identity: Identity, cluster: Option<ClusterId>) {
        let at = (0..).find(|at| address(*at) == identity.gossip).expect("a simulated address");
        let seed = self.seed ^ self.random.next_u64();
        let swim = Swim::new(self.config.clone(), identity, cluster, seed, self.now);
        let swim = swim.expect("a valid configuration");
        let node = Node { swim, is_running: true, is_suspended: false, socket_buffer: Vec::new() };
        match self.nodes.get_mut(at) {
            Some(previous) => *previous = node,
            None => {
                assert_eq!(at, self.nodes.len(), "nodes start in the order of their addresses");
                self.nodes.push(node);
            }
        }
    }

    /// Gives a node the first two nodes as seeds.
    pub fn join(&mut self, node: usize) {
        self.input(node, Input::Join { addresses: &[address(0), address(1)] });
    }

    pub fn kill(&mut self, node: usize) {
        self.nodes[node].is_running = false;
        self.nodes[node].is_suspended = false;
    }

    pub fn is_running(&self, node: usize) -> bool {
        self.nodes[node].is_running
    }

    pub fn is_suspended(&self, node: usize) -> bool {
        self.nodes[node].is_suspended
    }

    pub fn suspend(&mut self, node: usize) {
        self.nodes[node].is_suspended = true;
    }

    /// Resumes a node. It reads its socket first, then checks its timers.
    pub fn resume(&mut self, node: usize) {
        self.nodes[node].is_suspended = false;
        self.read_socket(node);
        self.input(node, Input::Tick);
    }

    /// Resumes a node that checks its timers first.
    pub fn resume_timers_first(&mut self, node: usize) {
        self.nodes[node].is_suspended = false;
        self.input(node, Input::Tick);
        self.read_socket(node);
    }

    fn read_socket(&mut self, node: usize) {
        for (from, bytes) in std::mem::take(&mut self.nodes[node].socket_buffer) {
            self.input(node, Input::Datagram { from, bytes: &bytes });
        }
    }

    /// Cuts the link in one direction.
    pub fn cut(&mut self, from: usize, to: usize) {
        self.cut_links.insert((from, to));
    }

    /// Separates these nodes from all others.
    pub fn partition(&mut self, side: &[usize]) {
        for a in side.iter().copied() {
            for b in (0..self.nodes.len()).filter(|b| !side.contains(b)) {
                self.cut_links.extend([(a, b), (b, a)]);
            }
        }
    }

    pub fn heal(&mut self) {
        self.cut_links.clear();
        self.network = Network::HEALTHY;
    }

    pub fn input(&mut self, node: usize, input: Input<'_>) {
        assert!(self.nodes[node].is_running && !self.nodes[node].is_suspended);
        let actions = self.nodes[node].swim.handle(input, self.now);
        self.carry_out(node, actions);
    }

    pub fn enter(&mut self, node: usize, cluster: ClusterId) {
        let actions = self.nodes[node].swim.enter(cluster, self.now).expect("entered");
        self.carry_out(node, actions);
    }

    fn carry_out(&mut self, node: usize, actions: Vec<Action>) {
        for action in actions {
            self.add_to_digest(format!("{:?} {node} {action:?}", self.now).as_bytes());
            match action {
                Action::Send { to, bytes } => self.send(node, to, bytes),
                Action::Publish(event) => {
                    self.log.push(LoggedEvent { at: self.now, node, event: event.event });
                }
            }
        }
    }

    fn add_to_digest(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.digest = (self.digest ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    fn send(&mut self, from: usize, to: SocketAddr, bytes: Vec<u8>) {
        self.sent += 1;
        let Some(to) = (0..self.nodes.len()).find(|node| address(*node) == to) else { return };
        let Network { loss_per_mille, duplicates_per_mille, delay_min, delay_max } = self.network;
        if self.cut_links.contains(&(from, to)) || self.random.per_mille(loss_per_mille) {
            self.lost += 1;
            return;
        }
        let is_duplicated = self.random.per_mille(duplicates_per_mille);
        self.duplicated += u64::from(is_duplicated);
        for _ in 0..=u8::from(is_duplicated) {
            let distance = (self.round_trip)(from, to) / 2;
            let at = self.now + distance + self.random.duration(delay_min, delay_max);
            self.queued += 1;
            self.datagrams.insert((at, self.queued), (to, address(from), bytes.clone()));
        }
    }

    /// Delivers the next datagram or fires the next timer; false if neither is due before `end`.
    fn step(&mut self, end: Duration) -> bool {
        let arrival = self.datagrams.first_key_value().map(|((at, _), _)| *at);
        let timer = (self.nodes.iter().enumerate())
            .filter(|(_, node)| node.is_running && !node.is_suspended)
            .filter_map(|(at, node)| Some((node.swim.next_deadline()?, at)))
            .min();
        let next = arrival.into_iter().chain(timer.map(|(at, _)| at)).min();
        let Some(next) = next.filter(|next| *next <= end) else { return false };
        self.now = self.now.max(next);
        if arrival == Some(next)
            && let Some((_, (to, from, bytes))) = self.datagrams.pop_first()
        {
            self.deliver(to, from, bytes);
        } else if let Some((_, node)) = timer {
            self.input(node, Input::Tick);
        }
        true
    }

    fn deliver(&mut self, to: usize, from: SocketAddr, bytes: Vec<u8>) {
        let node = &mut self.nodes[to];
        if node.is_suspended && node.socket_buffer.len() < SOCKET_BUFFER_MAX {
            node.socket_buffer.push((from, bytes));
        } else if node.is_running && !node.is_suspended {
            self.input(to, Input::Datagram { from, bytes: &bytes });
        }
    }

    pub fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.step(end) {}
        self.now = end;
    }

    /// Runs until all running nodes know exactly each other; returns how long that took.
    pub fn run_until_converged(&mut self, max: Duration) -> Duration {
        let start = self.now;
        while self.now < start + max {
            self.run_for(Duration::from_millis(50));
            if self.difference().is_none() {
                return self.now - start;
            }
        }
        panic!("seed {}: {}", self.seed, self.difference().expect("not converged"));
    }

    /// Asserts that no event follows.
    pub fn assert_stable(&mut self, time: Duration) {
        self.log.clear();
        self.run_for(time);
        assert_eq!(self.log, [], "seed {}", self.seed);
    }

    /// A difference between what a running node knows and the running nodes.
    pub fn difference(&self) -> Option<String> {
        let running: Vec<_> = (0..self.nodes.len()).filter(|node| self.is_running(*node)).collect();
        running.iter().find_map(|node| {
            let members = self.nodes[*node].swim.members();
            let known: Vec<_> =
                members.alive().map(|member| (member.identity.clone(), member.liveness)).collect();
            let others = running.iter().filter(|other| *other != node);
            let mut expected: Vec<_> =
                others.map(|other| (self.identity(*other), Liveness::Alive)).collect();
            expected.sort_by_key(|(identity, _)| identity.node);
            (known != expected).then(|| format!("node {node} knows {known:#?}, not {expected:#?}"))
        })
    }

    pub fn events(&self, is_wanted: impl Fn(&LoggedEvent) -> bool) -> Vec<LoggedEvent> {
        self.log.iter().filter(|event| is_wanted(event)).cloned().collect()
    }

    /// The events that declare any node down.
    pub fn all_down_events(&self) -> Vec<LoggedEvent> {
        self.events(|logged| matches!(logged.event, MembershipEvent::Down(_)))
    }

    /// The events that declare this node down.
    pub fn down_events(&self, id: u128) -> Vec<LoggedEvent> {
        self.events(|logged| {
            matches!(&logged.event, MembershipEvent::Down(down) if down.node == NodeId(id))
        })
    }

    /// A node's current identity.
    pub fn identity(&self, node: usize) -> Identity {
        self.nodes[node].swim.members().own.clone()
    }
}
