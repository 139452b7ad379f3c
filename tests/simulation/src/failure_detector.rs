//! The simulated failure detector, in place of SWIM. Its reports are late, and sometimes wrong.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use stead_api::NodeLiveness;
use stead_cluster::KnownNode;
use stead_model::{NodeId, Random, Region};

use crate::{
    faults::{Fault, Faults},
    layout::{Layout, MachineId},
    machine::Machine,
    network::Network,
    trace::Trace,
};

/// How often the detector compares its reports with the network.
const POLL_INTERVAL_MS: u64 = 20;

/// Reports the liveness of nodes to the other nodes.
pub struct FailureDetector {
    layout: Layout,
    random: Random,
    faults: Faults,
    /// All nodes that ever existed, and their machines.
    nodes: BTreeMap<NodeId, MachineId>,
    /// The last report to each machine's node about each node.
    reported: BTreeMap<(MachineId, NodeId), bool>,
    /// The next report to each machine's node about each node, and its time.
    due: BTreeMap<(MachineId, NodeId), (u64, bool)>,
    is_reliable: bool,
    next_poll: u64,
}

impl FailureDetector {
    /// Creates a detector that knows no nodes.
    pub fn new(layout: Layout, random: Random, faults: Faults) -> Self {
        Self {
            layout,
            random,
            faults,
            nodes: BTreeMap::new(),
            reported: BTreeMap::new(),
            due: BTreeMap::new(),
            is_reliable: false,
            next_poll: 0,
        }
    }

    /// A node has started. It knows nothing about the others yet.
    pub fn start_node(&mut self, machine: MachineId, node: NodeId) {
        self.nodes.insert(node, machine);
        self.reported.retain(|(at, _), _| *at != machine);
        self.due.retain(|(at, _), _| *at != machine);
        self.next_poll = 0;
    }

    /// Machines start a new cluster, which never hears of their earlier nodes.
    pub fn forget_nodes_on(&mut self, machines: &Range<MachineId>) {
        self.nodes.retain(|_, at| !machines.contains(at));
    }

    /// Polls at the next tick.
    pub fn poll_now(&mut self, now: u64) {
        self.next_poll = now;
    }

    /// Injects no more wrong reports.
    pub fn stop_wrong_reports(&mut self) {
        self.is_reliable = true;
    }

    /// Polls if that is due, and delivers the reports that are due.
    pub fn tick(&mut self, now: u64, machines: &[Machine], network: &Network, trace: &Trace) {
        if self.next_poll <= now {
            self.next_poll = now + POLL_INTERVAL_MS;
            self.poll(now, machines, network);
        }
        let due: Vec<_> =
            self.due.iter().filter(|(_, (at, _))| *at <= now).map(|(key, _)| *key).collect();
        for (at, other) in due {
            let Some((_, is_alive)) = self.due.remove(&(at, other)) else { continue };
            let Some(running) = machines.get(at).and_then(|machine| machine.running.as_ref())
            else {
                continue;
            };
            self.reported.insert((at, other), is_alive);
            let short = other.short();
            trace.note(format_args!("m{at} notes that {short} is alive: {is_alive}"));
            let node = &running.node;
            running.enter(|| {
                node.liveness.set_known(self.known_nodes(at, node.id()));
                node.liveness.set_reachable(other, is_alive);
            });
            node.consensus.set_liveness(other, is_alive);
            node.consensus.set_regions(self.regions());
        }
    }

    fn regions(&self) -> BTreeMap<NodeId, Region> {
        let region = |at: &MachineId| self.layout.region(self.layout.site_of(*at));
        self.nodes.iter().filter_map(|(node, at)| Some((*node, region(at)?))).collect()
    }

    /// The nodes that were reported to a machine's node, and itself.
    fn known_nodes(&self, at: MachineId, own_id: NodeId) -> BTreeMap<NodeId, KnownNode> {
        let reported = self.reported.iter().filter(|((machine, _), _)| *machine == at);
        let nodes = reported.map(|((_, node), is_alive)| (*node, *is_alive));
        let address = std::net::SocketAddr::from(([127, 0, 0, 1], 1));
        let known = |(node, is_alive)| {
            let liveness = if is_alive { NodeLiveness::Alive } else { NodeLiveness::Unreachable };
            let known =
                KnownNode { liveness, zone: None, peer_address: address, ingress_address: address };
            (node, known)
        };
        nodes.chain([(own_id, true)]).map(known).collect()
    }

    fn poll(&mut self, now: u64, machines: &[Machine], network: &Network) {
        let responding: BTreeSet<NodeId> = machines
            .iter()
            .filter(|machine| machine.running.is_some() && machine.paused_until <= now)
            .filter_map(|machine| machine.node)
            .collect();
        let is_up = |at: MachineId| machines.get(at).is_some_and(|m| m.running.is_some());
        let nodes: Vec<_> = self.nodes.iter().map(|(node, at)| (*node, *at)).collect();
        for at in (0..machines.len()).filter(|at| is_up(*at)) {
            for (node, machine) in &nodes {
                let is_own = *machine == at && responding.contains(node);
                if is_own || !self.layout.is_same_cluster(at, *machine) {
                    continue;
                }
                let connected = |a, b| network.reaches(a, b) && network.reaches(b, a);
                let is_direct = connected(at, *machine);
                // SWIM also probes through other nodes.
                let is_reached = is_direct
                    || (0..machines.len())
                        .filter(|between| {
                            is_up(*between) && self.layout.is_same_cluster(at, *between)
                        })
                        .any(|between| connected(at, between) && connected(between, *machine));
                let mut is_alive = responding.contains(node) && is_reached;
                let mut delay = match (is_alive, is_direct) {
                    (true, _) => self.random.within(1..400),
                    // A broken connection is noticed soon.
                    (false, true) => self.random.within(1..60),
                    // Some nodes notice it much later than others. A leader that notices its own
                    // isolation late could serve stale reads.
                    (false, false) if self.random.one_in(3) => self.random.within(200..6_000),
                    (false, false) => self.random.within(200..1_500),
                };
                delay += self.layout.delay_ms(*machine, at, &mut self.random);
                if self.reported.get(&(at, *node)) == Some(&is_alive) {
                    self.due.remove(&(at, *node));
                    if self.is_reliable || !self.random.one_in(1_500) {
                        continue;
                    }
                    self.faults.count(Fault::WrongLiveness);
                    is_alive = !is_alive;
                    delay = 0;
                } else if self.due.contains_key(&(at, *node)) {
                    continue;
                }
                self.due.insert((at, *node), (now + delay, is_alive));
            }
        }
    }
}
