//! The nemesis: injects random faults, and ends each after a while.

use std::collections::BTreeSet;

use stead_journal::disk::sim::UnsyncedWrites;
use stead_model::{NodeId, PartitionId, Random};

use crate::{
    faults::Fault,
    layout::{MachineId, Scenario, Site},
    network::Conditions,
    pair::RoleChange,
    planted_bug::PlantedBug,
    world::World,
};

/// The largest error of a clock, in milliseconds.
const CLOCK_ERROR_MS_MAX: u64 = 40 * 60 * 1_000;

/// The kinds of faults that a run can have. The more often a kind is listed, the more likely it is. A
/// symmetric partition stands for all network partitions, and a delayed message for all message faults.
const KINDS: [Fault; 23] = [
    Fault::PowerLoss,
    Fault::PowerLoss,
    Fault::PowerLoss,
    Fault::TornWrite,
    Fault::Kill,
    Fault::Stop,
    Fault::SymmetricPartition,
    Fault::SymmetricPartition,
    Fault::SymmetricPartition,
    Fault::SymmetricPartition,
    Fault::SymmetricPartition,
    Fault::MessageDelayed,
    Fault::MessageDelayed,
    Fault::SlowDisk,
    Fault::SlowDisk,
    Fault::ClockJump,
    Fault::Pause,
    Fault::Pause,
    Fault::LeadershipTransfer,
    Fault::LeadershipTransfer,
    Fault::HangingDisk,
    Fault::EnginePanic,
    Fault::FailedDisk,
];

/// Further kinds in a run with several data centres.
const SITE_KINDS: [Fault; 4] = [Fault::SiteCut, Fault::SiteCut, Fault::SiteCut, Fault::SiteCrash];
/// The kinds that strike in the middle of a switchover or a promotion.
const INTERRUPTIONS: [Fault; 6] = [
    Fault::PowerLoss,
    Fault::PowerLoss,
    Fault::Kill,
    Fault::Pause,
    Fault::SiteCut,
    Fault::SiteCrash,
];

/// A scheduled action. Most end a fault.
enum Repair {
    /// Restores cut directions.
    Connect(Vec<(MachineId, MachineId)>),
    /// Ends message faults.
    NormalConditions,
    /// Starts a machine, with its disk or with an empty one.
    Start { machine: MachineId, keeps_disk: bool },
    /// Restores a machine: replaces a failed disk, ends the hang of a disk, or restarts a node with a
    /// panicked engine.
    Restore(MachineId),
    /// Transfers a partition back to its earlier leader.
    TransferBack(PartitionId, NodeId),
    /// Promotes the standby, or switches over to it.
    ChangeRoles(RoleChange),
    /// Injects a fault while roles are changing.
    Interrupt,
}

/// Injects faults.
pub struct Nemesis {
    random: Random,
    next_at: u64,
    /// The longest pause between two faults.
    pause_ms_max: u64,
    repairs: Vec<(u64, Repair)>,
    /// The kinds of this run. Runs with few kinds of faults find more bugs than runs with all of
    /// them, because faults hide each other ("swarm testing", Groce et al. 2012).
    kinds: Vec<Fault>,
    /// The first fault that impairs a node is the last, and isn't repaired.
    has_lasting_fault: bool,
    /// What the operator does with a standby in this run, and when next.
    role_changes: &'static [RoleChange],
    next_role_change_at: u64,
}

impl Nemesis {
    /// Creates a nemesis with random kinds and a random rate of faults. A planted bug may choose the kinds.
    pub fn new(mut random: Random, scenario: Scenario, planted_bug: Option<PlantedBug>) -> Self {
        let pause_ms_max = random.within(150..2_500);
        // The cluster is created first.
        let next_at = random.within(500..2_500);
        let kinds = match planted_bug.and_then(PlantedBug::revealed_by) {
            Some(kinds) => kinds.to_vec(),
            None => {
                let mut kinds: Vec<_> = KINDS.into_iter().filter(|_| random.one_in(3)).collect();
                let has_sites = scenario != Scenario::OneRoom;
                kinds.extend(SITE_KINDS.into_iter().filter(|_| has_sites && random.one_in(2)));
                kinds
            }
        };
        let role_changes: &[RoleChange] = match random.below(4) {
            _ if scenario != Scenario::Standby => &[],
            _ if planted_bug.is_some() => &[RoleChange::Switchover],
            0 => &[RoleChange::Forced],
            1 => &[RoleChange::Switchover, RoleChange::Forced],
            2 => &[RoleChange::Switchover, RoleChange::Switchover, RoleChange::Forced],
            _ => &[RoleChange::Switchover],
        };
        // The standby copies the primary first.
        let next_role_change_at = random.within(2_500..6_000);
        let has_lasting_fault = planted_bug.is_some_and(PlantedBug::needs_lasting_fault);
        Self {
            next_at,
            random,
            pause_ms_max,
            repairs: Vec::new(),
            kinds,
            has_lasting_fault,
            role_changes,
            next_role_change_at,
        }
    }

    /// Runs the repairs that are due, and injects the next fault when it is due.
    pub fn tick(&mut self, world: &mut World) {
        if self.has_lasting_fault && (0..world.machines.len()).any(|at| world.is_impaired(at)) {
            return;
        }
        let now = world.now;
        let (due, later): (Vec<_>, Vec<_>) = self.repairs.drain(..).partition(|(at, _)| *at <= now);
        self.repairs = later;
        for (_, repair) in due {
            self.repair(world, repair);
        }
        if self.next_at <= now {
            self.next_at = now + 1 + self.random.below(self.pause_ms_max);
            if let Some(kind) = self.random.choose(&self.kinds).copied() {
                self.inject(world, kind);
            }
        }
        if self.next_role_change_at <= now {
            self.next_role_change_at = now + self.random.within(300..4_000);
            self.plan_role_change(world);
        }
    }

    fn plan_role_change(&mut self, world: &mut World) {
        let Some(drawn) = self.random.choose(self.role_changes).copied() else { return };
        let change = world.pair.interrupted.unwrap_or(drawn);
        if world.properties.is_forked() && world.have_roles_settled() {
            world.rebuild_standby(&mut self.random);
        } else if world.may_change_roles(change) {
            // Most forced promotions have a reason.
            match self.random.below(4) {
                _ if change == RoleChange::Switchover => {}
                0 | 1 => self.cut_site(world, world.pair.primary),
                2 => self.crash_site(world, world.pair.primary),
                _ => {}
            }
            self.schedule(world, 1_000, Repair::ChangeRoles(change));
        }
    }

    fn cut_site(&mut self, world: &mut World, site: Site) {
        let cuts = world.cut_off(site);
        self.schedule(world, 6_000, Repair::Connect(cuts));
    }

    fn crash_site(&mut self, world: &mut World, site: Site) {
        world.black_out(site, &mut self.random);
        let returns_at = world.now + self.random.below(5_000);
        for machine in world.layout.machines_in(site) {
            let start = Repair::Start { machine, keeps_disk: true };
            self.repairs.push((returns_at + self.random.within(20..1_000), start));
        }
    }

    fn repair(&mut self, world: &mut World, repair: Repair) {
        match repair {
            Repair::Connect(cuts) => {
                world.trace.note(format_args!("reconnected: {cuts:?}"));
                for (from, to) in cuts {
                    world.network.set_cut(from, to, false);
                }
            }
            Repair::NormalConditions => world.network.set_conditions(Conditions::default()),
            Repair::TransferBack(partition, to) => self.transfer(world, partition, to),
            Repair::ChangeRoles(change) => {
                world.change_roles(change, &mut self.random);
                if self.random.one_in(3) {
                    self.schedule(world, 400, Repair::Interrupt);
                }
            }
            Repair::Interrupt => {
                let kind = self.random.choose(&INTERRUPTIONS).copied().unwrap_or(Fault::Kill);
                self.inject(world, kind);
            }
            Repair::Restore(machine) => {
                if world.repair(machine) {
                    self.restart_later(world, machine);
                }
            }
            Repair::Start { machine, keeps_disk } => {
                if world.node(machine).is_some() {
                    return;
                }
                if !keeps_disk && world.can_lose_disk(machine) {
                    world.faults.count(Fault::DiskLoss);
                    world.trace.note(format_args!("m{machine} has lost its disk"));
                    world.empty_disk(machine);
                } else {
                    world.faults.count(Fault::Restart);
                }
                world.start(machine);
            }
        }
    }

    fn schedule(&mut self, world: &World, delay_ms_max: u64, repair: Repair) {
        let at = world.now + self.random.within(20..delay_ms_max);
        self.repairs.push((at, repair));
    }

    fn restart_later(&mut self, world: &World, machine: MachineId) {
        let keeps_disk = !self.random.one_in(3);
        self.schedule(world, 2_500, Repair::Start { machine, keeps_disk });
    }

    fn inject(&mut self, world: &mut World, kind: Fault) {
        let Some(machine) = self.random.choose(&world.running_machines()).copied() else { return };
        match kind {
            Fault::PowerLoss => {
                let unsynced = match self.random.below(4) {
                    0 => UnsyncedWrites::Lost,
                    1 => UnsyncedWrites::Kept,
                    _ => UnsyncedWrites::Random(self.random.next_u64()),
                };
                world.faults.count(Fault::PowerLoss);
                world.crash(machine, Some(unsynced));
                self.restart_later(world, machine);
            }
            Fault::TornWrite => {
                if let Some(state) = world.machines.get(machine) {
                    state.disk.lose_power_after(self.random.within(1..12));
                    world.faults.count(Fault::TornWrite);
                }
                self.restart_later(world, machine);
            }
            Fault::Kill => {
                world.faults.count(Fault::Kill);
                world.crash(machine, None);
                self.restart_later(world, machine);
            }
            Fault::Stop => {
                world.faults.count(Fault::Stop);
                world.stop(machine);
                self.restart_later(world, machine);
            }
            Fault::SymmetricPartition => self.partition_network(world),
            Fault::SiteCut => self.cut_site(world, world.layout.site_of(machine)),
            Fault::SiteCrash => self.crash_site(world, world.layout.site_of(machine)),
            Fault::MessageDelayed => self.degrade_network(world),
            Fault::SlowDisk => {
                world.faults.count(Fault::SlowDisk);
                let delay_ms_max = self.random.within(5..400);
                let until = world.now + self.random.within(50..3_000);
                world.trace.note(format_args!("m{machine}: slow disk, {delay_ms_max} ms"));
                if let Some(state) = world.machines.get_mut(machine) {
                    (state.disk_delay_ms_max, state.slow_until) = (delay_ms_max, until);
                }
            }
            Fault::ClockJump => {
                world.faults.count(Fault::ClockJump);
                let error = self.random.below(2 * CLOCK_ERROR_MS_MAX).cast_signed()
                    - CLOCK_ERROR_MS_MAX.cast_signed();
                world.trace.note(format_args!("m{machine}: the clock is wrong by {error} ms"));
                if let Some(state) = world.machines.get(machine) {
                    state.clock.set_error(error);
                }
            }
            Fault::Pause => {
                world.faults.count(Fault::Pause);
                let until = world.now + self.random.within(20..3_000);
                world.trace.note(format_args!("m{machine} is paused until {until}"));
                if let Some(state) = world.machines.get_mut(machine) {
                    state.paused_until = until;
                }
            }
            Fault::LeadershipTransfer => self.transfer_leadership(world),
            Fault::HangingDisk => {
                world.hang_disk(machine);
                self.schedule(world, 12_000, Repair::Restore(machine));
            }
            Fault::EnginePanic => {
                world.panic_engine(machine);
                self.schedule(world, 8_000, Repair::Restore(machine));
            }
            Fault::FailedDisk => {
                let write_points = self.random.below(12);
                let files = self.random.choose(&["", "log", "partitions"]).copied().unwrap_or("");
                world.fail_disk(machine, write_points, files);
                self.schedule(world, 8_000, Repair::Restore(machine));
            }
            other => unreachable!("{other} isn't in a list of kinds"),
        }
    }

    fn partition_network(&mut self, world: &mut World) {
        let machines = world.machines.len();
        let (mut left, mut right) = (BTreeSet::new(), BTreeSet::new());
        if self.random.one_in(2) {
            // Isolates the leader of an entity partition.
            let is_leader = |machine: &MachineId| {
                world.node(*machine).is_some_and(|node| {
                    let mut partitions = world.count.all();
                    partitions
                        .any(|partition| node.consensus.leading_term(partition).borrow().is_some())
                })
            };
            let leaders: Vec<MachineId> = (0..machines).filter(is_leader).collect();
            let isolated = self.random.choose(&leaders).copied().unwrap_or(0);
            left.insert(isolated);
            right.extend((0..machines).filter(|machine| *machine != isolated));
        } else {
            for machine in 0..machines {
                if self.random.one_in(2) {
                    left.insert(machine)
                } else {
                    right.insert(machine)
                };
            }
        }
        let directions = |from: &BTreeSet<MachineId>, to: &BTreeSet<MachineId>| {
            let pairs = from.iter().flat_map(|from| to.iter().map(move |to| (*from, *to)));
            pairs.collect::<Vec<_>>()
        };
        let (fault, cuts) = match self.random.below(5) {
            0 | 1 => {
                let cuts = [directions(&left, &right), directions(&right, &left)].concat();
                (Fault::SymmetricPartition, cuts)
            }
            2 | 3 => (Fault::OneWayPartition, directions(&left, &right)),
            _ => {
                // One machine still reaches all others.
                let bridge = self.random.below(machines as u64);
                let bridge = usize::try_from(bridge).unwrap_or(0);
                left.remove(&bridge);
                right.remove(&bridge);
                let cuts = [directions(&left, &right), directions(&right, &left)].concat();
                (Fault::BridgedPartition, cuts)
            }
        };
        if cuts.is_empty() {
            return;
        }
        world.faults.count(fault);
        world.trace.note(format_args!("{fault}: {left:?} and {right:?}"));
        for (from, to) in &cuts {
            world.network.set_cut(*from, *to, true);
        }
        self.schedule(world, 4_000, Repair::Connect(cuts));
    }

    fn degrade_network(&mut self, world: &World) {
        let conditions = Conditions {
            lost: self.random.below(200),
            delayed: self.random.below(300),
            delay_ms_max: self.random.within(20..1_500),
            duplicated: self.random.below(150),
            reordered: self.random.below(500),
        };
        world.trace.note(format_args!("{conditions:?}"));
        world.network.set_conditions(conditions);
        self.schedule(world, 3_000, Repair::NormalConditions);
    }

    fn transfer_leadership(&mut self, world: &mut World) {
        let nodes: Vec<NodeId> =
            world.primary_machines().iter().filter_map(|machine| machine.node).collect();
        let partitions: Vec<PartitionId> = world.count.all_and_metadata().collect();
        let (Some(&partition), Some(&to)) =
            (self.random.choose(&partitions), self.random.choose(&nodes))
        else {
            return;
        };
        self.transfer(world, partition, to);
    }

    /// Makes the leader of a partition transfer its leadership.
    fn transfer(&mut self, world: &mut World, partition: PartitionId, to: NodeId) {
        for machine in world.running_machines() {
            if let Some(node) = world.node(machine)
                && node.consensus.leading_term(partition).borrow().is_some()
                && node.id() != to
            {
                let leader = node.id();
                node.consensus.transfer_leadership(partition, to);
                world.faults.count(Fault::LeadershipTransfer);
                let short = to.short();
                world.trace.note(format_args!("m{machine}: transfer {partition} to {short}"));
                // Transfer back while proposals of the earlier term are still in transit.
                if self.random.one_in(2) {
                    self.schedule(world, 300, Repair::TransferBack(partition, leader));
                }
            }
        }
    }
}
