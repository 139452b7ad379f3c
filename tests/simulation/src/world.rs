//! The state of a run: machines, network, clients and operator. Each tick advances all of them by a
//! millisecond, on one thread.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use stead_cluster::HandoverOptions;
use stead_journal::disk::sim::UnsyncedWrites;
use stead_model::{NodeId, PartitionCount, PartitionId, Random, Term};
use stead_placement::{Replicas, Settings};
use tokio::sync::oneshot;

use crate::{
    clients::Clients,
    clock::MachineClock,
    failure_detector::FailureDetector,
    faults::{Fault, Faults},
    machine::{FailedDisk, Machine},
    network::{Delivery, MachineId, Network, Packet, Payload, Protocol},
    node::{Node, NodeOptions, NodeProfile, RunningNode},
    observer::Observer,
    operator::Operator,
    planted_bug::PlantedBug,
    properties::{Observation, Properties},
    trace::Trace,
};

/// How often the stores of each node are read.
const STORE_INTERVAL_MS: u64 = 250;

/// The state of a run.
pub struct World {
    /// The machines.
    pub machines: Vec<Machine>,
    /// The network.
    pub network: Network,
    /// The trace.
    pub trace: Trace,
    /// The counters of faults.
    pub faults: Faults,
    /// The number of partitions.
    pub count: PartitionCount,
    /// The simulated time, in milliseconds.
    pub now: u64,
    /// Nodes that lost their disks.
    pub lost_nodes: BTreeSet<NodeId>,
    pub properties: Properties,
    /// The term of the last entry that each replica had logged when its node crashed.
    logged_terms: BTreeMap<(NodeId, PartitionId), Term>,
    run_ms: Arc<AtomicU64>,
    planted_bug: Option<PlantedBug>,
    pub observer: Observer,
    pub detector: FailureDetector,
    pub clients: Clients,
    pub operator: Operator,
    /// What nodes hand over before they stop.
    pub handover: HandoverOptions,
    placement: Settings,
    profile: NodeProfile,
}

impl World {
    pub fn new(planted_bug: Option<PlantedBug>, trace: Trace, random: &mut Random) -> Self {
        let faults = Faults::default();
        let run_ms = Arc::new(AtomicU64::new(0));
        let network = Network::new(random.fork(), trace.clone(), faults.clone());
        let is_focused = planted_bug.and_then(PlantedBug::revealed_by).is_some();
        let machine_count = if is_focused { 3 } else { 3 + random.below(3) };
        let partitions = 1 + u16::try_from(random.below(3)).unwrap_or(0);
        let machines = (0..machine_count)
            .map(|_| Machine::new(MachineClock::new(Arc::clone(&run_ms)), random.fork()));
        let machines = machines.collect();
        let (clients, entities) =
            if is_focused { (9, 3) } else { (2 + random.below(4), 2 + random.below(8)) };
        let clients = usize::try_from(clients).unwrap_or(2);
        Self {
            machines,
            network,
            count: PartitionCount::new(partitions).expect("a valid count"),
            now: 0,
            properties: Properties::default(),
            lost_nodes: BTreeSet::new(),
            logged_terms: BTreeMap::new(),
            run_ms,
            planted_bug,
            observer: Observer::default(),
            detector: FailureDetector::new(random.fork(), faults.clone()),
            clients: Clients::new(random.fork(), clients, entities, faults.clone()),
            operator: Operator::new(random.fork(), trace.clone(), faults.clone()),
            handover: HandoverOptions::default(),
            placement: Settings {
                replicas: Replicas::Three,
                grace_ms: 2_500,
                lag_entries_max: 50,
                ..Settings::default()
            },
            profile: NodeProfile::new(random),
            trace,
            faults,
        }
    }

    /// Adds a machine with an empty disk, without starting it.
    pub fn add_machine(&mut self, random: Random) -> MachineId {
        self.machines.push(Machine::new(MachineClock::new(Arc::clone(&self.run_ms)), random));
        self.machines.len() - 1
    }

    /// The machines with a running node.
    pub fn running_machines(&self) -> Vec<MachineId> {
        (0..self.machines.len()).filter(|machine| self.node(*machine).is_some()).collect()
    }

    /// The running node on a machine.
    pub fn node(&self, machine: MachineId) -> Option<&Arc<Node>> {
        Some(&self.machines.get(machine)?.running.as_ref()?.node)
    }

    /// Starts the node on a machine.
    pub fn start(&mut self, machine: MachineId) {
        let Some(state) = self.machines.get_mut(machine) else { return };
        let options = NodeOptions {
            machine,
            disk: state.disk.clone(),
            components: state.components.clone(),
            count: self.count,
            network: self.network.clone(),
            clock: state.clock.clone(),
            trace: self.trace.clone(),
            random: state.random.fork(),
            planted_bug: self.planted_bug,
            placement: self.placement.clone(),
            handover: self.handover,
            profile: self.profile,
        };
        match RunningNode::start(options, self.now) {
            Ok(running) => {
                let node = running.node.id();
                self.trace.note(format_args!("m{machine} starts as node {}", node.short()));
                self.network.start_node(machine, node);
                self.detector.start_node(machine, node);
                state.node = Some(node);
                // A replica logs an entry only after its vote for that term is durable.
                for partition in self.count.all_and_metadata() {
                    let Some(logged) = self.logged_terms.remove(&(node, partition)) else {
                        continue;
                    };
                    let term =
                        running.block_on(running.node.consensus.group_status(partition)).term;
                    if term < logged {
                        let violation = format!(
                            "partition {partition} on m{machine} fell from term {logged} to {term}"
                        );
                        self.properties.fail("votes survive crashes", violation);
                    }
                }
                state.running = Some(running);
            }
            Err(error) => {
                // A scheduled power loss can happen during the start.
                if !state.disk.power_is_off() {
                    let error = format!("the node doesn't start: {error}");
                    self.properties.observe(&Observation::Failure { machine, error: &error });
                }
            }
        }
    }

    /// Crashes a machine. With `unsynced`, it loses power; otherwise only the process is killed.
    pub fn crash(&mut self, machine: MachineId, unsynced: Option<UnsyncedWrites>) {
        let Some(state) = self.machines.get_mut(machine) else { return };
        let Some(running) = state.running.take() else { return };
        for partition in self.count.all_and_metadata() {
            let term = running.node.consensus.journal().log(partition).state().last.term;
            self.logged_terms.insert((running.node.id(), partition), term);
        }
        // Asking a node for its status lets it run between two ticks. It may have committed and replied meanwhile.
        if !state.disk.power_is_off() {
            self.observer.read_logs(&running.node, &self.trace, &mut self.properties);
        }
        // Replace the disk first, so that writes of the dropped process don't reach it.
        state.disk = match unsynced {
            Some(unsynced) => state.disk.restart_after_power_loss(unsynced),
            None => state.disk.restart_after_kill(),
        };
        state.end_process_faults();
        self.trace.note(format_args!("m{machine} crashes: {unsynced:?}"));
        self.network.stop_node(machine);
        self.observer.forget(machine);
        self.detector.poll_now(self.now);
        drop(running);
    }

    /// Shuts the node on a machine down cleanly.
    pub fn stop(&mut self, machine: MachineId) {
        let Some(state) = self.machines.get_mut(machine) else { return };
        let Some(running) = state.running.take() else { return };
        self.trace.note(format_args!("m{machine} stops"));
        self.network.stop_node(machine);
        let node = Arc::clone(&running.node);
        match running.stop() {
            // Entries that were committed during the shutdown may be acknowledged.
            Ok(()) => self.observer.read_logs(&node, &self.trace, &mut self.properties),
            Err(_) if state.disk.power_is_off() || state.failed_disk.is_some() => {}
            Err(error) => {
                let error = format!("the node doesn't shut down cleanly: {error}");
                self.properties.observe(&Observation::Failure { machine, error: &error });
            }
        }
        state.disk = state.disk.restart_after_kill();
        state.end_process_faults();
        self.observer.forget(machine);
        self.detector.poll_now(self.now);
    }

    /// Makes all syncs of some files fail, after `write_points` more writes.
    pub fn fail_disk(&mut self, machine: MachineId, write_points: u64, files: &'static str) {
        let Some(state) = self.machines.get_mut(machine) else { return };
        if state.failed_disk.is_some() || state.running.is_none() {
            return;
        }
        self.faults.count(Fault::FailedDisk);
        self.trace
            .note(format_args!("m{machine}: syncs of {files:?} fail after {write_points} writes"));
        state.disk.fail_sync_after(write_points, files);
        let faults_before = state.disk.faults_injected();
        state.failed_disk = Some(FailedDisk { files, faults_before });
    }

    /// Lets the disk of a running machine hang.
    pub fn hang_disk(&mut self, machine: MachineId) {
        let Some(state) = self.machines.get_mut(machine) else { return };
        if state.is_impaired() || state.running.is_none() {
            return;
        }
        self.faults.count(Fault::HangingDisk);
        self.trace.note(format_args!("m{machine}: the disk hangs"));
        state.has_hanging_disk = true;
    }

    /// Lets the engine of a partition panic, if the machine's node leads one.
    pub fn panic_engine(&mut self, machine: MachineId) {
        let Some(state) = self.machines.get_mut(machine) else { return };
        let Some(running) = state.running.as_ref().filter(|_| !state.is_impaired()) else { return };
        let leads = |partition: &PartitionId| {
            running.node.consensus.leading_term(*partition).borrow().is_some()
        };
        let Some(partition) = self.count.all().find(leads) else { return };
        self.faults.count(Fault::EnginePanic);
        self.trace.note(format_args!("m{machine}: the engine of {partition} panics"));
        running.panic_engine(partition);
        state.has_panicked = true;
    }

    pub fn is_impaired(&self, machine: MachineId) -> bool {
        self.machines.get(machine).is_some_and(Machine::is_impaired)
    }

    /// Ends the faults of a machine that last until they are repaired. Returns whether the machine
    /// must be started again.
    pub fn repair(&mut self, machine: MachineId) -> bool {
        let Some(state) = self.machines.get_mut(machine) else { return false };
        if std::mem::take(&mut state.has_hanging_disk) {
            self.trace.note(format_args!("m{machine}: the disk responds again"));
        }
        if !state.is_impaired() {
            return false;
        }
        let seed = self.machines.get_mut(machine).map_or(0, |state| state.random.next_u64());
        self.crash(machine, Some(UnsyncedWrites::Random(seed)));
        true
    }

    /// Whether a machine can lose its disk without loss of data. Each partition of its node needs
    /// two other voters, and no member that lost its disk before. All nodes must have the deployed
    /// components. All other nodes must run: a stopped node may know of a newer membership.
    pub fn can_lose_disk(&self, machine: MachineId) -> bool {
        let Some(node) = self.machines.get(machine).and_then(|state| state.node) else {
            return false;
        };
        let mut others = (0..self.machines.len()).filter(|other| *other != machine);
        if others.any(|other| self.node(other).is_none() || self.is_impaired(other)) {
            return false;
        }
        // A node that lost its disk must first copy the components of the deployed types.
        if self
            .running_machines()
            .iter()
            .any(|at| !self.node(*at).is_some_and(|node| node.core.type_sync.is_synced()))
        {
            return false;
        }
        self.count.all_and_metadata().all(|partition| {
            let groups: Vec<_> = self
                .machines
                .iter()
                .filter_map(|state| state.running.as_ref())
                .map(|running| running.block_on(running.node.consensus.group_status(partition)))
                .filter(|group| !group.voters.is_empty())
                .collect();
            let Some(first) = groups.first() else { return false };
            groups.iter().all(|group| {
                let members = || group.voters.iter().chain(&group.learners);
                !group.is_joint
                    && group.voters == first.voters
                    && (!members().any(|member| *member == node) || group.voters.len() >= 3)
                    && !members().any(|member| self.lost_nodes.contains(member))
            })
        })
    }

    /// Advances everything by a millisecond.
    pub fn tick(&mut self) {
        self.now += 1;
        self.run_ms.store(self.now, Ordering::Relaxed);
        self.trace.set_now(self.now);
        let now = self.now;
        let paused: Vec<bool> =
            self.machines.iter().map(|machine| machine.paused_until > now).collect();
        let is_paused = |machine: MachineId| paused.get(machine).copied().unwrap_or(false);
        for packet in self.network.arrivals(now, is_paused) {
            self.deliver(packet);
        }
        self.detector.tick(now, &self.machines, &self.network, &self.trace);
        for machine in (0..self.machines.len()).filter(|machine| !is_paused(*machine)) {
            let Some(state) = self.machines.get_mut(machine) else { continue };
            let delay_ms_max = if state.slow_until > now { state.disk_delay_ms_max } else { 0 };
            let delay_ms_max = (!state.has_hanging_disk).then_some(delay_ms_max);
            let Some(running) = &mut state.running else { continue };
            running.tick(now, delay_ms_max);
            if state.disk.power_is_off() {
                let unsynced = UnsyncedWrites::Random(state.random.next_u64());
                self.crash(machine, Some(unsynced));
            }
        }
        self.observe();
        self.clients.tick(now, &self.machines, &mut self.properties);
        self.operator.tick(now, &self.machines);
    }

    /// Delivers a request to the node on its machine.
    fn deliver(&self, packet: Packet) {
        let Some(running) = self.machines.get(packet.to).and_then(|state| state.running.as_ref())
        else {
            return;
        };
        let Payload::Request { protocol, from, to, message } = packet.payload.clone() else {
            return;
        };
        let (node, network) = (Arc::clone(&running.node), self.network.clone());
        if to != node.id() {
            // The machine lost its disk, and runs another node now.
            return network.respond(&packet, Delivery::Refused);
        }
        match protocol {
            Protocol::Raft if node.removed.contains(from) => {}
            Protocol::Raft => {
                let (sender, response) = oneshot::channel();
                let respond = |response: Vec<u8>| drop(sender.send(response));
                running.enter(|| node.consensus.handle_message(from, message, respond));
                running.spawn(async move {
                    if let Ok(response) = response.await {
                        network.respond(&packet, Delivery::Response(response.into()));
                    }
                });
            }
            Protocol::Rpc => running.spawn(async move {
                let response = node.core.handle_message(from, message).await;
                network.respond(&packet, Delivery::Response(response));
            }),
        }
    }

    /// Reports the state of all nodes to the properties.
    fn observe(&mut self) {
        for state in &self.machines {
            let Some(running) = &state.running else { continue };
            let node = &running.node;
            self.observer.read_logs(node, &self.trace, &mut self.properties);
            let stopped = node.take_stopped_replicas();
            let is_explained = state
                .failed_disk
                .is_some_and(|failed| state.disk.faults_injected() > failed.faults_before);
            if is_explained {
                continue;
            }
            for error in stopped {
                let machine = node.machine;
                self.properties.observe(&Observation::Failure { machine, error: &error });
            }
            // Each machine's stores are read at another time, to spread the work.
            if (self.now + node.machine as u64 * 7).is_multiple_of(STORE_INTERVAL_MS) {
                for partition in self.count.all_and_metadata() {
                    self.observer.read_store(node, partition, &mut self.properties);
                }
            }
        }
    }

    pub fn has_violation(&self) -> bool {
        self.properties.violation.is_some()
    }

    /// Starts all machines, and creates the groups on one or three of them.
    pub fn create_cluster(&mut self, random: &mut Random) {
        for machine in 0..self.machines.len() {
            self.start(machine);
        }
        let nodes: Vec<NodeId> = self.machines.iter().filter_map(|machine| machine.node).collect();
        let voters = if random.one_in(2) { 3 } else { 1 };
        let Some(running) = self.machines.first().and_then(|machine| machine.running.as_ref())
        else {
            return;
        };
        for partition in self.count.all_and_metadata() {
            let voters: Vec<NodeId> = nodes.iter().copied().take(voters).collect();
            let (node, trace) = (Arc::clone(&running.node), self.trace.clone());
            running.spawn(async move {
                if let Err(error) = node.consensus.bootstrap(partition, voters).await {
                    trace.note(format_args!("{error}"));
                }
            });
        }
    }
}
