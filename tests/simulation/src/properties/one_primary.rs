//! In one history, one cluster acknowledges commands, until the operator promotes the other. A node that knows of
//! another primary acknowledges none, and a fenced cluster commits no new outcomes, not even for its own effects.

use std::collections::{BTreeMap, BTreeSet};

use stead_api::ClusterRole;
use stead_model::{EntryId, Item, PartitionId};

use super::{Observation, Property};
use crate::layout::{Layout, MachineId, Site};

pub(super) struct OnePrimary {
    layout: Layout,
    /// The site that acknowledges commands, and the time of its first acknowledgement.
    serving: (Site, u64),
    /// The sites that were asked to take over, and have not acknowledged a command since.
    requested: BTreeSet<Site>,
    /// Since when each node has known of another primary.
    deposed_at: BTreeMap<MachineId, u64>,
    is_fenced: bool,
    /// The entries from before the fence. A new leader commits them, because they may have been acknowledged.
    earlier: BTreeSet<(PartitionId, EntryId)>,
}

impl OnePrimary {
    pub fn new(layout: Layout) -> Self {
        let (serving, requested, deposed_at, is_fenced, earlier) = Default::default();
        Self { layout, serving, requested, deposed_at, is_fenced, earlier }
    }

    fn acknowledge(&mut self, machine: MachineId, sent_at: u64, at: u64) -> Result<(), String> {
        if let Some(deposed_at) = self.deposed_at.get(&machine).filter(|since| **since < sent_at) {
            return Err(format!("it has known of another primary since {deposed_at}"));
        }
        let (site, (serving, since)) = (self.layout.site_of(machine), self.serving);
        // A response may be late.
        if site == serving || sent_at <= since {
            return Ok(());
        }
        if !self.requested.remove(&site) {
            return Err(format!("the other cluster has done so since {since}"));
        }
        self.serving = (site, at);
        Ok(())
    }
}

impl Property for OnePrimary {
    fn name(&self) -> &'static str {
        "only the primary accepts commands"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::PromotionRequested { machine } => {
                self.requested.insert(self.layout.site_of(*machine));
            }
            Observation::Role { machine, role: ClusterRole::Standby | ClusterRole::Fenced, at } => {
                self.deposed_at.entry(*machine).or_insert(*at);
            }
            Observation::Role { machine, .. } => _ = self.deposed_at.remove(machine),
            Observation::Fenced => self.is_fenced = true,
            Observation::Logged { entry, .. } if !self.is_fenced => {
                self.earlier.insert((entry.partition, entry.id()));
            }
            Observation::Committed { entry } if self.is_fenced => {
                let is_new = !self.earlier.contains(&(entry.partition, entry.id()));
                if let Some((outcome, _)) = Item::outcomes(&entry.items).next().filter(|_| is_new) {
                    return Err(format!("the fenced cluster has committed {outcome:?}"));
                }
            }
            Observation::Acknowledged { operation, machine, sent_at, at } => {
                return self.acknowledge(*machine, *sent_at, *at).map_err(|problem| {
                    format!(
                        "m{machine} has acknowledged {operation:?}, sent at {sent_at}; {problem}"
                    )
                });
            }
            _ => {}
        }
        Ok(())
    }
}
