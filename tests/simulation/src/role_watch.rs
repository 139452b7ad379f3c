//! Follows the roles and cuts of the nodes in a pair, and forks the run's history at a forced promotion.

use std::collections::BTreeMap;

use stead_api::ClusterRole;
use stead_model::{EntryId, LogIndex, PartitionId};

use crate::{
    faults::Fault,
    layout::{MachineId, Scenario},
    node::Node,
    pair::RoleChange,
    properties::Observation,
    world::World,
};

impl World {
    /// Reads a node's role and logs. The role comes first, because it decides to which history the logs belong.
    pub fn read_node(&mut self, node: &Node) {
        let has_new_role =
            self.layout.scenario == Scenario::Standby && node.role_disk.take_change();
        if has_new_role {
            self.read_role(node);
        }
        if self.properties.is_abandoned(node.machine) && self.replicates_promoted_logs(node) {
            self.properties.rejoin(node.machine);
        }
        let has_new_logs = self.observer.read_logs(node, &self.trace, &mut self.properties);
        if (has_new_role || has_new_logs) && self.role(node.machine) == Some(ClusterRole::Standby) {
            self.read_cut(node);
        }
    }

    /// The last role of a machine's node.
    pub fn role(&self, machine: MachineId) -> Option<ClusterRole> {
        let (node, role) = self.pair.roles.get(&machine)?;
        (self.machines.get(machine)?.node == Some(*node)).then_some(*role)
    }

    /// A node with a new disk runs its groups, and may get entries before it hears of the promotion.
    fn replicates_promoted_logs(&self, node: &Node) -> bool {
        let has_entries =
            |partition| node.consensus.journal().log(partition).state().last != EntryId::default();
        self.primary_range().contains(&node.machine)
            && !node.consensus.is_suspended()
            && self.count.all_and_metadata().any(has_entries)
    }

    fn read_role(&mut self, node: &Node) {
        let (machine, role) = (node.machine, node.core.standby.status().role);
        let base = node.core.standby.promoted_cut();
        let era = base.values().map(|entry| entry.term).max();
        if era > self.pair.era {
            self.trace.note(format_args!("m{machine} is promoted after {base:?}"));
            match self.pair.change_under_way() {
                Some(RoleChange::Switchover) => self.faults.count(Fault::Switchover),
                Some(RoleChange::Forced) => self.fork_history(&base),
                None => self.properties.fail("only operators promote", format!("m{machine}")),
            }
            (self.pair.primary, self.pair.era) = (self.layout.site_of(machine), era);
            self.pair.interrupted = None;
        }
        if era == self.pair.era && role != ClusterRole::Fenced && self.properties.rejoin(machine) {
            // All its entries must be part of the surviving history.
            self.observer.forget(machine);
        }
        if self.pair.roles.insert(machine, (node.id(), role)) != Some((node.id(), role)) {
            self.trace.note(format_args!("m{machine} has the role {role:?}"));
        }
        self.properties.observe(machine, &Observation::Role { machine, role, at: self.now });
    }

    fn fork_history(&mut self, base: &BTreeMap<PartitionId, EntryId>) {
        self.faults.count(Fault::ForcedPromotion);
        let base = base.iter().map(|(partition, entry)| (*partition, entry.index)).collect();
        let lost = self.properties.fork(&base);
        self.observer.fork(base);
        self.operator.forget_deployments();
        self.clients.acknowledged.retain(|operation| !lost.contains_key(&operation.id));
        self.pair.first_loss_at = lost.values().copied().min();
        lost.keys().for_each(|_| self.faults.count(Fault::LostCommand));
    }

    /// Reports what a node of the standby has committed, unless it says that it is still copying.
    fn read_cut(&mut self, node: &Node) {
        if node.core.standby.cut().is_none() {
            return;
        }
        let (machine, consensus) = (node.machine, &node.consensus);
        let partitions = || self.count.all_and_metadata();
        let committed: BTreeMap<PartitionId, LogIndex> = partitions()
            .map(|partition| (partition, consensus.journal().log(partition).state().committed))
            .collect();
        // Only a leader's engine hands out effects.
        if let Some(led) = partitions().find(|led| consensus.leading_term(*led).borrow().is_some())
        {
            self.properties.fail("a standby sends no effects", format!("m{machine} leads {led}"));
        }
        self.properties.observe(machine, &Observation::Cut { machine, committed: &committed });
    }
}
