//! Failure domains: the regions, zones and machines that nodes share, and what their loss does to a group.

use std::collections::{BTreeMap, BTreeSet};

use stead_model::{NodeId, Region};

use crate::view::{ClusterView, NodeState};

/// How many voters of a group exceed a minority, summed over all domains of each kind. A group without
/// excess survives the loss of any one domain. Regions count first. Machines conflict with zones only if the
/// nodes of a machine name different zones; then the machine counts, because its loss is the likelier one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Excess {
    pub(crate) regions: usize,
    machines: usize,
    zones: usize,
}

/// How far the voters of a group are from the preferred regions. Less is better.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Distance {
    /// A bit for each preferred region without a voter. The first region has the highest bit.
    regions_without_voter: u64,
    /// If some region must have a majority, it should be the first preferred one. Then all partitions
    /// survive the loss of the other region.
    excess_elsewhere: usize,
}

/// The domains of a node, as numbers. `None` is shared with no other node.
#[derive(Debug, Clone, Copy, Default)]
struct Location {
    region: Option<usize>,
    zone: Option<usize>,
    machine: Option<usize>,
    /// The position of the region among the preferred ones.
    preference: Option<usize>,
}

/// The domains of all nodes.
#[derive(Debug)]
pub(crate) struct Domains {
    locations: BTreeMap<NodeId, Location>,
    /// How many regions are preferred.
    preferred: usize,
}

impl Domains {
    /// A single region counts as none. Otherwise replicas would move while its nodes get the setting one by one.
    pub(crate) fn new(view: &ClusterView, preferred: &[Region]) -> Self {
        let members = view.nodes.values().filter(|node| node.state != NodeState::Removed);
        let has_regions =
            BTreeSet::from_iter(members.filter_map(|node| node.region.as_ref())).len() > 1;
        let preferred: Vec<_> = preferred.iter().take(u64::BITS as usize).collect();
        let (mut regions, mut zones, mut machines) = Default::default();
        let locations = view.nodes.iter().map(|(&node, view)| {
            let region = view.region.as_ref().filter(|_| has_regions);
            let location = Location {
                region: region.map(|region| number(&mut regions, region)),
                // Different regions may have zones of the same name.
                zone: view.zone.as_ref().map(|zone| number(&mut zones, (region, zone))),
                machine: view.machine.as_ref().map(|machine| number(&mut machines, machine)),
                preference: preferred.iter().position(|other| Some(*other) == region),
            };
            (node, location)
        });
        Self { locations: locations.collect(), preferred: preferred.len() }
    }

    fn location(&self, node: NodeId) -> Location {
        self.locations.get(&node).copied().unwrap_or_default()
    }

    /// A node's region, if the cluster has several.
    pub(crate) fn region(&self, node: NodeId) -> Option<usize> {
        self.location(node).region
    }

    /// The position of a node's region among the preferred ones. All other nodes have the next position.
    pub(crate) fn leader_rank(&self, node: NodeId) -> usize {
        self.location(node).preference.unwrap_or(self.preferred)
    }

    /// How many of region and zone two nodes share.
    pub(crate) fn closeness(&self, one: NodeId, other: NodeId) -> usize {
        let (one, other) = (self.location(one), self.location(other));
        let shares = |one: Option<usize>, other| usize::from(one.is_some() && one == other);
        shares(one.region, other.region) + shares(one.zone, other.zone)
    }

    /// The most voters of a group of `size` that fit on these nodes, if each region has only a minority.
    pub(crate) fn region_capacity(
        &self,
        nodes: impl Iterator<Item = NodeId>,
        size: usize,
    ) -> usize {
        let regions: Vec<_> = nodes.map(|node| self.region(node)).collect();
        regions.len() - excess(regions.iter().copied(), size)
    }

    /// Rates `voters`, which are all or some of a group of `size`.
    pub(crate) fn rate(&self, voters: &[NodeId], size: usize) -> (Excess, Distance) {
        let locations: Vec<_> = voters.iter().map(|&node| self.location(node)).collect();
        let excess_of =
            |domain: fn(&Location) -> Option<usize>| excess(locations.iter().map(domain), size);
        let excess = Excess {
            regions: excess_of(|location| location.region),
            zones: excess_of(|location| location.zone),
            machines: excess_of(|location| location.machine),
        };
        if self.preferred == 0 {
            return (excess, Distance::default());
        }
        let is_missing = |rank| locations.iter().all(|location| location.preference != Some(rank));
        let distance = Distance {
            regions_without_voter: (0..self.preferred)
                .fold(0, |bits, rank| bits << 1 | u64::from(is_missing(rank))),
            excess_elsewhere: excess_of(|location| {
                location.region.filter(|_| location.preference != Some(0))
            }),
        };
        (excess, distance)
    }
}

/// Numbers names in the order of their appearance.
fn number<T: Ord>(numbers: &mut BTreeMap<T, usize>, name: T) -> usize {
    let next = numbers.len();
    *numbers.entry(name).or_insert(next)
}

/// How many voters come after a minority of a group of `size` in their domain. A domain may always have one.
fn excess(domains: impl Iterator<Item = Option<usize>> + Clone, size: usize) -> usize {
    let minority = (size.saturating_sub(1) / 2).max(1);
    let is_excess = |&(position, domain): &(usize, Option<usize>)| {
        let earlier = domains.clone().take(position);
        domain.is_some() && earlier.filter(|other| *other == domain).count() >= minority
    };
    domains.clone().enumerate().filter(is_excess).count()
}
