//! The addresses of the entities' leaders, as responses name them.

use std::{
    collections::{BTreeSet, HashMap},
    net::SocketAddr,
};

/// The most entities whose leaders are cached. Requests to others are forwarded.
const ENTITIES_MAX: usize = 100_000;
/// The most unreachable addresses that are remembered.
const UNREACHABLE_MAX: usize = 64;

/// A cache from an entity's number to the address of its leader.
#[derive(Debug, Default)]
pub struct LeaderCache {
    leaders: HashMap<u64, SocketAddr>,
    /// Addresses that are not used again.
    unreachable: BTreeSet<SocketAddr>,
}

impl LeaderCache {
    /// The address of an entity's leader, if it is known.
    pub fn leader(&self, entity: u64) -> Option<SocketAddr> {
        self.leaders.get(&entity).copied()
    }

    /// Stores what a response said about an entity's leader.
    pub fn insert(&mut self, entity: u64, leader: SocketAddr) {
        let has_space = self.leaders.len() < ENTITIES_MAX || self.leaders.contains_key(&entity);
        if has_space && !self.unreachable.contains(&leader) {
            self.leaders.insert(entity, leader);
        }
    }

    /// Forgets an entity's leader.
    pub fn remove(&mut self, entity: u64) {
        self.leaders.remove(&entity);
    }

    /// Forgets an address to which no connection could be opened.
    pub fn remove_unreachable(&mut self, address: SocketAddr) {
        self.leaders.retain(|_, leader| *leader != address);
        if self.unreachable.len() < UNREACHABLE_MAX {
            self.unreachable.insert(address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_address_is_removed_for_all_entities() {
        let (gone, alive) = (([127, 0, 0, 1], 1).into(), ([127, 0, 0, 1], 2).into());
        let mut cache = LeaderCache::default();
        for (entity, leader) in [(1, gone), (2, gone), (3, alive)] {
            cache.insert(entity, leader);
        }
        cache.remove_unreachable(gone);
        cache.insert(1, gone);
        assert_eq!([1, 2, 3].map(|entity| cache.leader(entity)), [None, None, Some(alive)]);
    }

    #[test]
    fn full_cache_keeps_and_updates_its_entities() {
        let leader = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let mut cache = LeaderCache::default();
        for entity in 0..=ENTITIES_MAX as u64 {
            cache.insert(entity, leader(1));
        }
        cache.insert(0, leader(2));
        assert_eq!(cache.leader(0), Some(leader(2)));
        assert_eq!(cache.leader(ENTITIES_MAX as u64), None);
    }
}
