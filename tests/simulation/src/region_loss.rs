//! The end of a run with regions: placement spreads the voters, and the cluster survives the loss of a region.

use std::collections::BTreeSet;

use stead_journal::disk::sim::UnsyncedWrites;
use stead_model::{NodeId, PartitionId, Random};

use crate::{
    faults::Fault,
    layout::{MachineId, Site},
    world::World,
};

const NO_MAJORITY: &str = "no region has a majority";

impl World {
    /// Cuts a site off from all others. Returns the cut directions.
    pub fn cut_off(&mut self, site: Site) -> Vec<(MachineId, MachineId)> {
        self.faults.count(Fault::SiteCut);
        self.trace.note(format_args!("site {site} is cut off"));
        let inside = self.layout.machines_in(site);
        let outside = (0..self.machines.len()).filter(|machine| !inside.contains(machine));
        let pairs = outside.flat_map(|a| inside.clone().flat_map(move |b| [(a, b), (b, a)]));
        let cuts: Vec<_> = pairs.collect();
        cuts.iter().for_each(|(from, to)| self.network.set_cut(*from, *to, true));
        cuts
    }

    /// All machines of a site lose power.
    pub fn black_out(&mut self, site: Site, random: &mut Random) {
        self.faults.count(Fault::SiteCrash);
        for machine in self.layout.machines_in(site) {
            self.crash(machine, Some(UnsyncedWrites::Random(random.next_u64())));
        }
    }

    /// Loses a region of a recovered cluster. The others must serve meanwhile, and so must the replicas of a
    /// region that is only cut off, for local reads.
    pub fn lose_region(&mut self, random: &mut Random) {
        self.run_until(NO_MAJORITY, Self::is_spread, |_| String::new());
        if self.has_violation() {
            return;
        }
        let sites: Vec<Site> = self.layout.sites().collect();
        let site = random.choose(&sites).copied().unwrap_or(0);
        let lost: BTreeSet<MachineId> = self.layout.machines_in(site).collect();
        let mut readable = self.clients.entities().to_vec();
        readable.retain(|address| self.has_voter_in(self.count.partition_of(address), site));
        let (lost_at, is_cut) = (self.now, random.one_in(2));
        if is_cut {
            self.cut_off(site);
        } else {
            self.black_out(site, random);
        }

        self.clients.avoided.clone_from(&lost);
        self.clients.start_final_operations(self.now);
        self.finish_operations("the other regions serve while one is lost");
        if is_cut {
            self.clients.avoided =
                (0..self.machines.len()).filter(|at| !lost.contains(at)).collect();
            self.clients.start_final_local_reads(self.now, readable);
            self.finish_operations("a region that is cut off serves local reads");
        }
        self.clients.avoided.clear();
        if random.one_in(3) {
            self.outlast_grace(lost_at);
        }

        self.heal();
        self.check_recovery();
        self.run_until(NO_MAJORITY, Self::is_spread, |_| String::new());
    }

    /// A region stays away for longer than a node may. Its replicas must not move to the other regions yet.
    fn outlast_grace(&mut self, lost_at: u64) {
        self.run_for(2 * self.placement.grace_ms);
        if self.now - lost_at >= self.placement.region_grace_ms {
            return;
        }
        let is_concentrated = |partition: &PartitionId| {
            self.voters(*partition).is_some_and(|voters| !self.survives_any_region(&voters))
        };
        if let Some(partition) = self.count.all_and_metadata().find(is_concentrated) {
            let violation = format!("partition {partition}{}", self.describe_groups());
            self.properties.fail(NO_MAJORITY, violation);
        }
    }

    /// Whether each partition would survive the loss of any region.
    fn is_spread(&self) -> bool {
        self.now.is_multiple_of(100)
            && self.count.all_and_metadata().all(|partition| {
                self.voters(partition).is_some_and(|voters| self.survives_any_region(&voters))
            })
    }

    fn survives_any_region(&self, voters: &BTreeSet<NodeId>) -> bool {
        let sites: Vec<Site> = voters.iter().filter_map(|voter| self.site_of(*voter)).collect();
        let elsewhere = |lost| sites.iter().filter(|site| **site != lost).count();
        self.layout.sites().all(|lost| elsewhere(lost) * 2 > voters.len())
    }

    fn has_voter_in(&self, partition: PartitionId, site: Site) -> bool {
        let voters = self.voters(partition).unwrap_or_default();
        voters.into_iter().any(|voter| self.site_of(voter) == Some(site))
    }

    /// `None` for a node that has lost its disk.
    fn site_of(&self, node: NodeId) -> Option<Site> {
        self.network.machine_of(node).map(|machine| self.layout.site_of(machine))
    }
}
