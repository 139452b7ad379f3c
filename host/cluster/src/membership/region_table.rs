//! The regions of the nodes, and when each region has returned from an outage.

use std::collections::{BTreeMap, BTreeSet};

use stead_model::{NodeId, Region};
use tokio::time::Instant;

/// What a node knows about regions.
#[derive(Default)]
pub(super) struct RegionTable {
    pub nodes: BTreeMap<NodeId, Region>,
    /// The regions whose nodes should lead, the most preferred first.
    pub preferred: Vec<Region>,
    /// Since when each region has had a reachable node. Regions without one are left out.
    reachable_since: BTreeMap<Region, Instant>,
}

impl RegionTable {
    /// Notes which regions have a reachable node now.
    pub fn observe(&mut self, is_reachable: impl Fn(NodeId) -> bool) {
        let reachable = self.nodes.iter().filter(|(node, _)| is_reachable(**node));
        let regions: BTreeSet<&Region> = reachable.map(|(_, region)| region).collect();
        self.reachable_since.retain(|region, _| regions.contains(region));
        for region in regions {
            self.reachable_since.entry(region.clone()).or_insert_with(Instant::now);
        }
    }

    /// Since when a node's region has had a reachable node, if it has one now.
    pub fn reachable_since(&self, node: NodeId) -> Option<Instant> {
        self.reachable_since.get(self.nodes.get(&node)?).copied()
    }
}
