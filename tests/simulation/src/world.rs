//! The state of a run: machines, network, clients and operator. Each tick advances all of them by a
//! millisecond, on one thread.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use stead_api::ClusterRole;
use stead_cluster::HandoverOptions;
use stead_journal::disk::sim::{SimDisk, UnsyncedWrites};
use stead_model::{ClusterId, NodeId, PartitionCount, PartitionId, Random, Term};
use stead_placement::{Replicas, Settings};
use tokio::sync::oneshot;

use crate::{
    catalog::ComponentDisk,
    clients::Clients,
    clock::MachineClock,
    failure_detector::FailureDetector,
    faults::{Fault, Faults},
    layout::{Layout, MachineId, Scenario},
    machine::{FailedDisk, Machine},
    network::{Delivery, Network, Packet, Payload, Protocol},
    node::{Node, NodeOptions, NodeProfile, RunningNode},
    observer::Observer,
    operator::Operator,
    pair::Pair,
    planted_bug::PlantedBug,
    properties::{Observation, Properties},
    trace::Trace,
};

/// How often the stores of each node are read.
const STORE_INTERVAL_MS: u64 = 250;
const FIRST_CLUSTER: ClusterId = ClusterId(1);
const SECOND_CLUSTER: ClusterId = ClusterId(2);

/// The state of a run.
pub struct World {
    /// Where the machines are.
    pub layout: Layout,
    /// The roles of the clusters, if there are two.
    pub pair: Pair,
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
    pub placement: Settings,
    /// Whether a pause stops the monotonic clock, as the suspension of a virtual machine may. Nodes can't know the
    /// age of their state then.
    pauses_stop_clocks: bool,
    profile: NodeProfile,
}

impl World {
    pub fn new(
        scenario: Scenario,
        planted_bug: Option<PlantedBug>,
        trace: Trace,
        random: &mut Random,
    ) -> Self {
        let faults = Faults::default();
        let run_ms = Arc::new(AtomicU64::new(0));
        let is_focused = planted_bug.and_then(PlantedBug::revealed_by).is_some();
        let layout = Layout::new(scenario, is_focused, random);
        let network = Network::new(layout.clone(), random.fork(), trace.clone(), faults.clone());
        // A cut of one partition is always consistent.
        let partitions = random.within(if scenario == Scenario::Standby { 2..4 } else { 1..4 });
        let partitions = u16::try_from(partitions).unwrap_or(1);
        let machines = (0..layout.machine_count()).map(|machine| {
            let cluster =
                if layout.is_same_cluster(0, machine) { FIRST_CLUSTER } else { SECOND_CLUSTER };
            Machine::new(cluster, MachineClock::new(Arc::clone(&run_ms)), random.fork())
        });
        let machines = machines.collect();
        let has_local_reads =
            planted_bug.map_or_else(|| random.one_in(2), PlantedBug::is_in_local_reads);
        let (clients, entities) =
            if is_focused { (9, 3) } else { (2 + random.below(4), 2 + random.below(8)) };
        let clients =
            usize::try_from(clients).unwrap_or(2).max(if has_local_reads { 3 } else { 2 });
        let regions = layout.sites().filter_map(|site| layout.region(site)).collect();
        Self {
            pair: Pair::default(),
            pauses_stop_clocks: !has_local_reads && scenario != Scenario::Standby,
            machines,
            network,
            count: PartitionCount::new(partitions).expect("a valid count"),
            now: 0,
            properties: Properties::new(layout.clone()),
            lost_nodes: BTreeSet::new(),
            logged_terms: BTreeMap::new(),
            run_ms,
            planted_bug,
            observer: Observer::default(),
            detector: FailureDetector::new(layout.clone(), random.fork(), faults.clone()),
            clients: Clients::new(
                random.fork(),
                clients,
                entities,
                has_local_reads,
                faults.clone(),
            ),
            operator: Operator::new(regions, random.fork(), trace.clone(), faults.clone()),
            handover: HandoverOptions::default(),
            placement: Settings {
                replicas: Replicas::Three,
                grace_ms: 2_500,
                region_grace_ms: if random.one_in(2) { 4_000 } else { 600_000 },
                lag_entries_max: 50,
                ..Settings::default()
            },
            profile: NodeProfile::new(random),
            layout,
            trace,
            faults,
        }
    }

    /// Adds a machine with an empty disk, without starting it.
    pub fn add_machine(&mut self, random: Random) -> MachineId {
        let clock = MachineClock::new(Arc::clone(&self.run_ms));
        self.machines.push(Machine::new(FIRST_CLUSTER, clock, random));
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

    /// Whether a machine has a node that has joined its cluster.
    pub fn has_joined(&self, machine: MachineId) -> bool {
        self.node(machine).is_some_and(|node| node.has_joined())
    }

    /// The numbers of the primary's machines. Without a standby, these are all.
    pub fn primary_range(&self) -> Range<MachineId> {
        match self.layout.scenario {
            Scenario::Standby => self.layout.machines_in(self.pair.primary),
            Scenario::OneRoom | Scenario::Regions => 0..self.machines.len(),
        }
    }

    /// The primary's machines.
    pub fn primary_machines(&self) -> &[Machine] {
        self.machines.get(self.primary_range()).unwrap_or_default()
    }

    /// The numbers of the other cluster's machines, in a run with a standby.
    pub fn standby_machines(&self) -> Range<MachineId> {
        self.layout.machines_in(self.pair.standby())
    }

    /// Gives a machine that is down an empty disk.
    pub fn empty_disk(&mut self, machine: MachineId) {
        let Some(state) = self.machines.get_mut(machine) else { return };
        (state.disk, state.components) = (SimDisk::new(), ComponentDisk::default());
        (state.role_disk, state.creates_standby) = (Arc::default(), false);
        self.lost_nodes.extend(state.node.take());
    }

    /// Starts the node on a machine.
    pub fn start(&mut self, machine: MachineId) {
        let Some(state) = self.machines.get_mut(machine) else { return };
        state.starts += 1;
        let options = NodeOptions {
            role_disk: Arc::clone(&state.role_disk),
            cluster: state.cluster,
            creates_standby: state.creates_standby,
            layout: self.layout.clone(),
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
                // A replica logs an entry only after its vote for that term is durable. A standby doesn't vote.
                let has_voted = !running.node.consensus.is_suspended();
                for partition in self.count.all_and_metadata() {
                    let Some(logged) =
                        self.logged_terms.remove(&(node, partition)).filter(|_| has_voted)
                    else {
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
                    self.properties
                        .observe(machine, &Observation::Failure { machine, error: &error });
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
            self.read_node(&running.node);
        }
        let Some(state) = self.machines.get_mut(machine) else { return };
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
            Ok(()) => self.read_node(&node),
            Err(_) if state.disk.power_is_off() || state.failed_disk.is_some() => {}
            Err(error) => {
                let error = format!("the node doesn't shut down cleanly: {error}");
                self.properties.observe(machine, &Observation::Failure { machine, error: &error });
            }
        }
        let Some(state) = self.machines.get_mut(machine) else { return };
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
        if self.layout.scenario == Scenario::Standby {
            let has_role = |at: MachineId| match self.primary_range().contains(&at) {
                true => self.role(at) == Some(ClusterRole::Primary),
                false => self.role(at) == Some(ClusterRole::Standby),
            };
            let is_calm = self.pair.pending.is_none()
                && self.pair.interrupted.is_none()
                && !self.properties.is_forked()
                && (0..self.machines.len()).all(has_role);
            // A new node learns its role from the others of its cluster.
            if !is_calm || !self.primary_range().contains(&machine) {
                return is_calm && self.standby_machines().len() > 1;
            }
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
                .primary_machines()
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
        for machine in 0..self.machines.len() {
            let Some(state) = self.machines.get_mut(machine) else { continue };
            if is_paused(machine) {
                let running = state.running.as_ref().filter(|_| !self.pauses_stop_clocks);
                running.inspect(|running| running.advance_clock());
                continue;
            }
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
        let primary = self.machines.get(self.primary_range()).unwrap_or_default();
        self.operator.tick(now, primary);
        self.poll_role_change();
    }

    /// Advances the run by some time, or until a property is violated.
    pub fn run_for(&mut self, ms: u64) {
        let until = self.now + ms;
        while self.now < until && !self.has_violation() {
            self.tick();
        }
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
        // The machine may have lost its disk, and run another node now.
        if to != node.id() || !node.has_joined() {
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
            Protocol::Peer => running.spawn(async move {
                let response = node.core.standby.exchange(message).await;
                network.respond(&packet, Delivery::Response(response));
            }),
        }
    }

    /// Reports the state of all nodes to the properties.
    fn observe(&mut self) {
        for machine in 0..self.machines.len() {
            let Some(node) = &self.node(machine).cloned() else { continue };
            self.read_node(node);
            let Some(state) = self.machines.get(machine) else { continue };
            let stopped = node.take_stopped_replicas();
            let is_explained = state
                .failed_disk
                .is_some_and(|failed| state.disk.faults_injected() > failed.faults_before);
            if is_explained {
                continue;
            }
            for error in stopped.into_iter().chain(node.join_error()) {
                self.properties.observe(machine, &Observation::Failure { machine, error: &error });
            }
            // Each machine's stores are read at another time, to spread the work.
            if (self.now + machine as u64 * 7).is_multiple_of(STORE_INTERVAL_MS) {
                for partition in self.count.all_and_metadata() {
                    self.observer.read_store(node, partition, &mut self.properties);
                }
            }
        }
    }

    pub fn has_violation(&self) -> bool {
        self.properties.violation.is_some()
    }

    /// Starts all machines, and creates the groups on one or three of the primary's.
    pub fn create_cluster(&mut self, random: &mut Random) {
        if self.layout.scenario == Scenario::Standby {
            self.create_standby();
        }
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
