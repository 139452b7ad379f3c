//! The end of a run with a standby: the clusters agree on their roles, and the standby catches up.

use stead_model::Random;

use crate::{layout::MachineId, pair::RoleChange, properties::Observation, world::World};

/// How long a fenced cluster may take for the commands that were in progress.
const FENCING_MS: u64 = 1_500;
/// How long clients call a fenced cluster, and its timers become due.
const FENCED_MS: u64 = 1_500;
/// How often a switchover may be refused after the faults, and the pause between the attempts.
const SWITCHOVER_ATTEMPTS: u32 = 10;
const SWITCHOVER_PAUSE_MS: u64 = 1_000;

impl World {
    /// After the faults, exactly one cluster serves, the other follows, and a switchover succeeds.
    pub fn recover_pair(&mut self, random: &mut Random) {
        self.settle_roles(random);
        if self.pair.era.is_none() || random.one_in(2) {
            self.switch_over(random);
        }
        self.check_recovery();
        self.run_until("the standby catches up", Self::has_caught_up, Self::describe_roles);
        if self.has_violation() {
            return;
        }
        for machine in self.standby_machines() {
            let Some(node) = self.node(machine).cloned() else { continue };
            for partition in self.count.all_and_metadata() {
                self.observer.read_store(&node, partition, &mut self.properties);
            }
        }
    }

    fn settle_roles(&mut self, random: &mut Random) {
        let property = "one cluster is the primary once they meet";
        self.run_until(property, Self::have_roles_settled, Self::describe_roles);
        if self.has_violation() || !self.properties.is_forked() {
            return;
        }
        self.run_for(FENCING_MS);
        if let Some(fenced) = self.standby_machines().find(|at| self.properties.is_abandoned(*at)) {
            self.properties.observe(fenced, &Observation::Fenced);
        }
        self.run_for(FENCED_MS);
        self.rebuild_standby(random);
        self.run_until(property, Self::have_roles_settled, Self::describe_roles);
    }

    /// Switches over under load, or completes a forced promotion that was interrupted.
    fn switch_over(&mut self, random: &mut Random) {
        let has_cut = |world: &Self, machine| {
            world.node(machine).is_some_and(|node| node.core.standby.cut().is_some())
        };
        let follows = |world: &Self| {
            world.now.is_multiple_of(100) && world.standby_machines().all(|at| has_cut(world, at))
        };
        self.run_until("the standby follows", follows, Self::describe_roles);
        let era = self.pair.era;
        for _ in 0..SWITCHOVER_ATTEMPTS {
            if self.has_violation() {
                return;
            }
            self.change_roles(self.pair.interrupted.unwrap_or(RoleChange::Switchover), random);
            let is_answered = |world: &Self| world.pair.pending.is_none();
            self.run_until("a switchover ends", is_answered, Self::describe_roles);
            if self.has_violation() || self.pair.era > era {
                return self.settle_roles(random);
            }
            self.run_for(SWITCHOVER_PAUSE_MS);
        }
        self.properties.fail("a switchover succeeds without faults", self.describe_roles());
    }

    /// Whether each node of the standby has applied all that the primary has committed.
    fn has_caught_up(&self) -> bool {
        let has_applied = |machine: MachineId| {
            self.node(machine).is_some_and(|node| {
                self.count.all_and_metadata().all(|partition| {
                    *node.consensus.applied(partition).borrow()
                        == self.observer.committed(partition)
                })
            })
        };
        self.now.is_multiple_of(20) && self.standby_machines().all(has_applied)
    }

    fn describe_roles(&self) -> String {
        let describe = |machine| {
            let standby = &self.node(machine)?.core.standby;
            Some(format!("\n  m{machine}: {:?}, cut {:?}", standby.status(), standby.cut()))
        };
        (0..self.machines.len()).filter_map(describe).collect()
    }
}
