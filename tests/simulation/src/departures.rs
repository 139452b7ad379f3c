//! Several nodes leave at once, as pods do: while others come late, or not at all.
//!
//! No partition may lose its majority at any moment, and nothing may be lost.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use stead_cluster::{HandoverMode, HandoverOptions, HandoverTimeout, hand_over};
use stead_model::{NodeId, Random};
use stead_node::TypeCatalog as _;
use tokio::sync::oneshot;

use crate::{
    layout::{MachineId, Scenario},
    network::Conditions,
    operator::Operator,
    trace::Trace,
    world::World,
};

/// How many times nodes are asked to leave in a run.
const WAVES: usize = 3;
/// The most nodes that stay.
const STAYING_MAX: u64 = 5;
/// The default. A lost request to another node can cost 30 seconds of it.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(300);

/// The result of a run.
#[derive(Debug, Default)]
pub struct Departures {
    /// How many nodes have left.
    pub exits: u64,
    /// The most nodes that were leaving at the same moment.
    pub simultaneous_max: usize,
    /// How often all nodes were leaving.
    pub all_left: u64,
    /// The first violated property, and how it is violated.
    pub violation: Option<(&'static str, String)>,
    /// The end of the trace.
    pub log: Vec<String>,
}

/// Starts and stops nodes, as Kubernetes would.
struct Orchestrator {
    world: World,
    random: Random,
    /// Whether a node that has left returns with its disk.
    has_volumes: bool,
    /// The nodes that were asked to leave, and the result of each handover.
    leaving: BTreeMap<MachineId, oneshot::Receiver<Result<(), HandoverTimeout>>>,
    /// When machines start.
    starts: BTreeMap<MachineId, u64>,
    /// How many machines may start when a leaving node has made room.
    pending: u64,
    result: Departures,
}

/// Runs a seed. With `has_volumes`, nodes return with their disks; otherwise new ones come. `mode` is what the
/// nodes hand over.
#[must_use]
pub fn run_departures(seed: u64, mode: HandoverMode, has_volumes: bool) -> Departures {
    stead_consensus::seed_rng(seed);
    let mut random = Random::new(seed);
    let mut world = World::new(Scenario::OneRoom, None, Trace::new(false), &mut random);
    world.handover = HandoverOptions { mode, timeout: HANDOVER_TIMEOUT, transfer_rate: 1 << 20 };
    world.create_cluster(&mut random);
    world
        .running_machines()
        .into_iter()
        .for_each(|machine| run_member_tasks(&world, machine, false));
    world.run_until("types are deployed", |world| world.operator.changes() > 1, |_| String::new());
    world.operator.is_stopping = true;
    let has_no_drain = |world: &World| Operator::has_converged(&world.machines);
    world.run_until("the operator's drains end", has_no_drain, |_| String::new());
    world.operator.keeps_drains = true;
    let mut orchestrator = Orchestrator {
        world,
        random,
        has_volumes,
        leaving: BTreeMap::new(),
        starts: BTreeMap::new(),
        pending: 0,
        result: Departures::default(),
    };
    orchestrator.run();
    let Orchestrator { world, result, .. } = orchestrator;
    Departures {
        violation: world.properties.violation.clone(),
        log: world.trace.recent(),
        ..result
    }
}

/// Runs what the product runs beside the core.
fn run_member_tasks(world: &World, machine: MachineId, has_returned: bool) {
    let Some(running) = world.machines.get(machine).and_then(|state| state.running.as_ref()) else {
        return;
    };
    let node = Arc::clone(&running.node);
    running.spawn(async move {
        while !node.core.type_sync.is_synced() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        node.core.details.set_ready();
        // As a node does that has drained itself, and returns.
        if has_returned {
            let _ = node.core.cancel_drain(node.id()).await;
        }
    });
}

impl Orchestrator {
    fn run(&mut self) {
        self.run_for(4_000);
        if self.random.one_in(2) {
            let (lost, delayed) = (self.random.below(10), self.random.below(100));
            let conditions =
                Conditions { lost, delayed, delay_ms_max: 200, ..Conditions::default() };
            self.world.network.set_conditions(conditions);
        }
        for _ in 0..WAVES {
            self.start_wave();
            let pause = self.random.within(0..12_000);
            self.run_for(pause);
        }
        while !self.world.has_violation() && !self.is_idle() {
            self.tick();
        }
        // The final checks expect three replicas.
        for _ in self.world.running_machines().len()..3 {
            self.schedule_new_machine(1);
        }
        self.run_for(2);
        self.check_components();
        if !self.world.has_violation() {
            self.world.network.set_conditions(Conditions::default());
            self.world.detector.stop_wrong_reports();
            self.world.operator.keeps_drains = false;
            self.world.check_recovery();
        }
    }

    fn is_idle(&self) -> bool {
        self.leaving.is_empty() && self.starts.is_empty()
    }

    fn run_for(&mut self, ms: u64) {
        let until = self.world.now + ms;
        while self.world.now < until && !self.world.has_violation() {
            self.tick();
        }
    }

    /// Asks some or all nodes to leave, and orders as many new ones as are needed for a random size.
    fn start_wave(&mut self) {
        let mut staying = self.world.running_machines();
        staying.retain(|machine| !self.leaving.contains_key(machine));
        let is_all = self.random.one_in(3);
        let (leaving, staying): (Vec<_>, Vec<_>) =
            staying.into_iter().partition(|_| is_all || self.random.one_in(2));
        leaving.into_iter().for_each(|machine| self.ask_to_leave(machine));
        self.result.simultaneous_max = self.result.simultaneous_max.max(self.leaving.len());
        self.result.all_left += u64::from(staying.is_empty());
        if self.has_volumes {
            return;
        }
        let coming = staying.len() as u64 + self.starts.len() as u64 + self.pending;
        let missing = self.random.within(1..STAYING_MAX + 1).saturating_sub(coming);
        if self.leaving.len() >= 3 && coming == 0 && self.random.one_in(3) {
            // The machines are full, until a node has left.
            self.pending += missing;
        } else {
            (0..missing).for_each(|_| self.schedule_new_machine(5_000));
        }
    }

    fn schedule_new_machine(&mut self, delay_ms_max: u64) {
        let machine = self.world.add_machine(self.random.fork());
        self.starts.insert(machine, self.world.now + self.random.below(delay_ms_max));
    }

    fn ask_to_leave(&mut self, machine: MachineId) {
        let state = self.world.machines.get(machine);
        let Some(running) = state.and_then(|state| state.running.as_ref()) else { return };
        self.world.trace.note(format_args!("m{machine} is asked to leave"));
        let (node, (sender, receiver)) = (Arc::clone(&running.node), oneshot::channel());
        running.spawn(async move {
            let result = hand_over(&node.core).await;
            node.core.executor.resign().await;
            let _ = sender.send(result);
        });
        self.leaving.insert(machine, receiver);
    }

    fn tick(&mut self) {
        self.world.tick();
        let now = self.world.now;
        let due: Vec<_> = self.starts.extract_if(.., |_, at| *at <= now).collect();
        for (machine, _) in due {
            self.world.start(machine);
            run_member_tasks(&self.world, machine, self.has_volumes);
        }
        let finished = |(machine, result): (&MachineId, &mut oneshot::Receiver<_>)| {
            Some((*machine, result.try_recv().ok()?))
        };
        let finished: Vec<(_, Result<(), _>)> =
            self.leaving.iter_mut().filter_map(finished).collect();
        for (machine, result) in finished {
            if let Err(error) = result {
                let violation = format!("m{machine}: {error}{}", self.world.describe_groups());
                self.world.properties.fail("handovers finish in time", violation);
            }
            self.exit(machine);
        }
    }

    fn exit(&mut self, machine: MachineId) {
        self.leaving.remove(&machine);
        self.result.exits += 1;
        self.world.stop(machine);
        self.check_majorities();
        if self.has_volumes {
            self.starts.insert(machine, self.world.now + self.random.within(100..4_000));
        } else if self.pending > 0 {
            self.pending -= 1;
            self.schedule_new_machine(2_000);
        }
    }

    /// Each group must have a running majority, according to the newest log that is left.
    fn check_majorities(&mut self) {
        let nodes = || self.world.machines.iter().filter_map(|machine| machine.running.as_ref());
        let is_running = |voter: &&NodeId| nodes().any(|running| running.node.id() == **voter);
        let has_stopped = |partition: &_| {
            let groups =
                nodes().map(|node| node.block_on(node.node.consensus.group_status(*partition)));
            let newest = groups.max_by_key(|group| (group.last_entry.term, group.last_entry.index));
            let configs = newest.map(|group| group.joint_config).unwrap_or_default();
            configs.is_empty()
                || configs
                    .iter()
                    .any(|voters| voters.iter().filter(is_running).count() * 2 <= voters.len())
        };
        if let Some(partition) = self.world.count.all_and_metadata().find(has_stopped) {
            let violation = format!("partition {partition}{}", self.world.describe_groups());
            self.world.properties.fail("no exit stops a partition", violation);
        }
    }

    /// Some node must have the component of each version, or a rollback would fail.
    fn check_components(&mut self) {
        let nodes = self.world.running_machines().into_iter().filter_map(|at| self.world.node(at));
        let catalogs: Vec<_> = nodes.map(|node| Arc::clone(&node.catalog)).collect();
        for hash in catalogs.iter().flat_map(|catalog| catalog.components_of_versions()) {
            if !catalogs.iter().any(|catalog| matches!(catalog.component(hash), Ok(Some(_)))) {
                self.world.properties.fail("no component is lost", hash.to_string());
            }
        }
    }
}
