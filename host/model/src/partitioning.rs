//! The mapping of entities to partitions.

use std::num::NonZeroU16;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::{Address, PartitionId};

/// There are 2 to the power of this many slots.
const SLOT_BITS: u32 = 12;

/// The number of entity partitions in a cluster, fixed when the cluster is created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u16", into = "u16")]
pub struct PartitionCount(NonZeroU16);

/// The partition count is out of range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the partition count must be from 1 to {max}, not {0}", max = PartitionCount::MAX)]
pub struct PartitionCountError(u16);

impl PartitionCount {
    /// The most partitions of a cluster: one for each slot.
    pub const MAX: u16 = 1 << SLOT_BITS;

    /// Checks a count.
    ///
    /// # Errors
    /// If it is 0 or over [`Self::MAX`].
    pub fn new(count: u16) -> Result<Self, PartitionCountError> {
        match NonZeroU16::new(count) {
            Some(nonzero) if count <= Self::MAX => Ok(Self(nonzero)),
            _ => Err(PartitionCountError(count)),
        }
    }

    /// The count.
    #[must_use]
    pub fn get(self) -> u16 {
        self.0.get()
    }

    /// All entity partitions, in order.
    pub fn all(self) -> impl Iterator<Item = PartitionId> {
        (0..self.get()).map(PartitionId)
    }

    /// The metadata partition, which follows the entity partitions.
    #[must_use]
    pub fn metadata(self) -> PartitionId {
        PartitionId(self.get())
    }

    /// All entity partitions in order, then the metadata partition.
    pub fn all_and_metadata(self) -> impl Iterator<Item = PartitionId> {
        (0..=self.get()).map(PartitionId)
    }

    /// The partition of an entity. Stored data is found by this mapping, so it must never change.
    ///
    /// The first 12 bits of XXH3 (64 bits, seed 0) of `type`, a zero byte and `id` are the entity's
    /// *slot*. Each partition has a contiguous range of slots, so that it can be split later.
    #[must_use]
    pub fn partition_of(self, address: &Address) -> PartitionId {
        let slot = address_hash(address) >> (u64::BITS - SLOT_BITS);
        let partition = (slot * u64::from(self.get())) >> SLOT_BITS;
        PartitionId(u16::try_from(partition).expect("it is below the count"))
    }
}

/// XXH3 of `type`, a zero byte and `id`.
fn address_hash(address: &Address) -> u64 {
    let (entity_type, id) =
        (address.entity_type.as_str().as_bytes(), address.id.as_str().as_bytes());
    // Each request needs the hash several times. For short texts, the streaming hasher takes most of its time to
    // initialise its state.
    let mut text = [0; 128];
    let length = entity_type.len() + 1 + id.len();
    if let Some(text) = text.get_mut(..length) {
        let (front, back) = text.split_at_mut(entity_type.len() + 1);
        front.iter_mut().zip(entity_type).for_each(|(to, from)| *to = *from);
        back.copy_from_slice(id);
        return xxh3_64(text);
    }
    let mut hasher = Xxh3::new();
    hasher.update(entity_type);
    hasher.update(&[0]);
    hasher.update(id);
    hasher.digest()
}

impl Default for PartitionCount {
    /// 12 partitions: few, because larger log entries cost less for each command. 2, 3, 4, 6 and 12
    /// nodes can lead equally many.
    fn default() -> Self {
        Self(const { NonZeroU16::new(12).unwrap() })
    }
}

impl TryFrom<u16> for PartitionCount {
    type Error = PartitionCountError;

    fn try_from(count: u16) -> Result<Self, PartitionCountError> {
        Self::new(count)
    }
}

impl From<PartitionCount> for u16 {
    fn from(count: PartitionCount) -> u16 {
        count.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored data is found by this mapping. If this test fails, existing clusters lose their
    /// entities.
    #[test]
    fn entity_partitions_never_change() {
        let count = PartitionCount::new(64).expect("a count");
        let partition = |text: &str| {
            let address = text.parse().expect("an address");
            count.partition_of(&address).get()
        };
        let found = ["cart/42", "cart/43", "account/alice", "sensor/é 漢/🛒"].map(partition);
        assert_eq!(found, GOLDEN);
    }

    const GOLDEN: [u16; 4] = [15, 61, 31, 31];

    #[test]
    fn hash_of_short_and_long_addresses_is_that_of_their_text() {
        for length in [1, 121, 122, 123, 124, 512] {
            let id = "i".repeat(length);
            let address = format!("cart/{id}").parse().expect("an address");
            assert_eq!(address_hash(&address), xxh3_64(format!("cart\0{id}").as_bytes()));
        }
    }

    #[test]
    fn entities_spread_evenly_over_partitions() {
        let count = PartitionCount::new(64).expect("a count");
        let mut sizes = vec![0_u32; usize::from(count.get())];
        for id in 0..64_000 {
            let address = format!("cart/{id}").parse().expect("an address");
            sizes[usize::from(count.partition_of(&address).get())] += 1;
        }
        assert!(sizes.iter().all(|&size| (850..1150).contains(&size)), "{sizes:?}");
    }
}
