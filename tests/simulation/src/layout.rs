//! Where the machines of a run are: their data centres, and the latencies between those.

use std::{fmt, ops::Range, time::Duration};

use stead_model::{Random, Region, RoundTrip};

/// The number of a machine. The node on it changes when its disk is lost.
pub type MachineId = usize;
/// The number of a data centre.
pub type Site = usize;

/// The numbers of machines in each region. With two regions, one of them has the majorities.
const REGION_SIZES: [&[usize]; 8] = [
    &[1, 1, 1],
    &[1, 1, 1],
    &[2, 1, 1],
    &[1, 2, 1],
    &[3, 1, 1],
    &[1, 2, 2],
    &[1, 1, 1, 1],
    &[2, 1],
];

/// The kind of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Scenario {
    /// One cluster without regions.
    OneRoom,
    /// One cluster in several regions.
    Regions,
    /// A primary and its standby.
    Standby,
}

impl Scenario {
    /// The scenario of a seed. Any four consecutive seeds have all scenarios.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        match seed % 4 {
            1 => Self::Regions,
            3 => Self::Standby,
            _ => Self::OneRoom,
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::OneRoom => "one-room",
            Self::Regions => "regions",
            Self::Standby => "standby",
        })
    }
}

/// The data centres of a run. Each is a region of the only cluster, or has one of two clusters.
#[derive(Debug, Clone)]
pub struct Layout {
    pub scenario: Scenario,
    /// The machines of each site at the start.
    sites: Vec<Range<MachineId>>,
    /// The least time from one site to another, in milliseconds. The two directions differ.
    latencies_ms: Vec<Vec<u64>>,
    /// How much longer a message between sites may take.
    jitter_ms: u64,
}

impl Layout {
    /// Draws a layout. A small one has a cluster of three machines.
    pub fn new(scenario: Scenario, is_small: bool, random: &mut Random) -> Self {
        let mut choose = |sizes: &[usize]| random.choose(sizes).copied().unwrap_or(3);
        let sizes = match scenario {
            Scenario::OneRoom if is_small => vec![3],
            Scenario::OneRoom => vec![choose(&[3, 4, 5])],
            Scenario::Regions if is_small => vec![1, 1, 1],
            Scenario::Regions => random.choose(&REGION_SIZES).copied().unwrap_or(&[3]).to_vec(),
            Scenario::Standby => vec![3, choose(&[1, 2, 3])],
        };
        let sites = sizes.iter().scan(0, |end, size| {
            *end += size;
            Some(*end - size..*end)
        });
        let latency_ms_max = random.choose(&[10, 40, 80]).copied().unwrap_or(40);
        let mut row = |_| sizes.iter().map(|_| random.within(2..latency_ms_max)).collect();
        let latencies_ms = sizes.iter().map(&mut row).collect();
        let jitter_ms = random.within(1..2 + latency_ms_max / 4);
        Self { scenario, sites: sites.collect(), latencies_ms, jitter_ms }
    }

    /// All sites.
    pub fn sites(&self) -> Range<Site> {
        0..self.sites.len()
    }

    /// The machines of a site at the start.
    pub fn machines_in(&self, site: Site) -> Range<MachineId> {
        self.sites.get(site).cloned().unwrap_or_default()
    }

    /// The number of machines at the start.
    pub fn machine_count(&self) -> usize {
        self.sites.last().map_or(0, |site| site.end)
    }

    /// The site of a machine. Machines that are added later are in the first.
    pub fn site_of(&self, machine: MachineId) -> Site {
        self.sites.iter().position(|site| site.contains(&machine)).unwrap_or(0)
    }

    /// Whether the nodes on two machines belong to one cluster.
    pub fn is_same_cluster(&self, a: MachineId, b: MachineId) -> bool {
        self.scenario != Scenario::Standby || self.site_of(a) == self.site_of(b)
    }

    /// The machines of the other cluster.
    pub fn peers_of(&self, machine: MachineId) -> Vec<MachineId> {
        (0..self.machine_count()).filter(|other| !self.is_same_cluster(machine, *other)).collect()
    }

    /// The name of a site, if it is a region.
    pub fn region(&self, site: Site) -> Option<Region> {
        (self.scenario == Scenario::Regions).then(|| format!("r{site}").parse().expect("a name"))
    }

    /// The longest round trip within a cluster, as an operator would set it.
    pub fn round_trip(&self) -> RoundTrip {
        let pairs = self.sites().flat_map(|a| self.sites().map(move |b| (a, b)));
        let longest = pairs.map(|(a, b)| self.latency_ms(a, b) + self.latency_ms(b, a)).max();
        match longest.filter(|_| self.scenario == Scenario::Regions) {
            Some(ms) => RoundTrip(Duration::from_millis(ms + 2 * self.jitter_ms)),
            None => RoundTrip::default(),
        }
    }

    /// Draws the time that the distance between two machines adds to a message.
    pub fn delay_ms(&self, from: MachineId, to: MachineId, random: &mut Random) -> u64 {
        match self.latency_ms(self.site_of(from), self.site_of(to)) {
            0 => 0,
            latency_ms => latency_ms + random.below(self.jitter_ms + 1),
        }
    }

    fn latency_ms(&self, from: Site, to: Site) -> u64 {
        let latency_ms = self.latencies_ms.get(from).and_then(|row| row.get(to));
        latency_ms.copied().filter(|_| from != to).unwrap_or(0)
    }
}
