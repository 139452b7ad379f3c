//! Counts the bytes of all connections, by the region of the peer.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use stead_model::Region;

/// The most regions with counters of their own. Further regions count as no region.
const REGIONS_MAX: usize = 64;

/// The traffic with the nodes of one region, since this node started. Handshakes and the overhead of
/// TLS and TCP don't count.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RegionTraffic {
    /// The region; `None` for nodes without one.
    pub region: Option<Region>,
    /// What this node has sent.
    pub sent: ByteCounts,
    /// What this node has received.
    pub received: ByteCounts,
}

/// The bytes of one direction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ByteCounts {
    /// Before compression.
    pub plain: u64,
    /// After compression.
    pub wire: u64,
}

#[derive(Debug, Default)]
pub(crate) struct RegionCounters {
    pub(crate) sent: ByteCounters,
    pub(crate) received: ByteCounters,
}

#[derive(Debug, Default)]
pub(crate) struct ByteCounters {
    plain: AtomicU64,
    wire: AtomicU64,
}

impl ByteCounters {
    pub(crate) fn add_plain(&self, bytes: usize) {
        self.plain.fetch_add(bytes as u64, Relaxed);
    }

    pub(crate) fn add_wire(&self, bytes: usize) {
        self.wire.fetch_add(bytes as u64, Relaxed);
    }

    fn read(&self) -> ByteCounts {
        ByteCounts { plain: self.plain.load(Relaxed), wire: self.wire.load(Relaxed) }
    }
}

/// The counters of all regions.
#[derive(Debug, Default)]
pub(crate) struct TrafficTable(Mutex<BTreeMap<Option<Region>, Arc<RegionCounters>>>);

impl TrafficTable {
    pub(crate) fn counters(&self, region: Option<Region>) -> Arc<RegionCounters> {
        let mut table = self.0.lock();
        let has_room = table.len() < REGIONS_MAX || table.contains_key(&region);
        Arc::clone(table.entry(region.filter(|_| has_room)).or_default())
    }

    pub(crate) fn read(&self) -> Vec<RegionTraffic> {
        let table = self.0.lock();
        let traffic = table.iter().map(|(region, counters)| RegionTraffic {
            region: region.clone(),
            sent: counters.sent.read(),
            received: counters.received.read(),
        });
        traffic.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regions_beyond_the_limit_share_their_counters() {
        let table = TrafficTable::default();
        for number in (0..100).chain([0]) {
            table.counters(format!("r{number}").parse().ok()).sent.add_wire(1);
        }
        let sent: Vec<_> = table.read().iter().map(|traffic| traffic.sent.wire).collect();
        assert_eq!(sent.len(), REGIONS_MAX + 1);
        assert_eq!(sent.first_chunk(), Some(&[36, 2, 1]));
    }
}
