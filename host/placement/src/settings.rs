//! The operator's settings for placement.

use std::num::NonZeroU16;

use stead_model::Region;

/// The number of replicas of each partition. It is odd, because a fourth replica tolerates no
/// more failures than three do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Replicas {
    /// One replica: no failure is tolerated.
    One,
    /// Three replicas: one failure is tolerated.
    #[default]
    Three,
    /// Five replicas: two failures are tolerated.
    Five,
}

/// The configured number of replicas is not supported.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a partition has 1, 3 or 5 replicas, not {0}")]
pub struct ReplicasError(u8);

impl Replicas {
    /// The number.
    #[must_use]
    pub const fn get(self) -> usize {
        match self {
            Self::One => 1,
            Self::Three => 3,
            Self::Five => 5,
        }
    }
}

impl TryFrom<u8> for Replicas {
    type Error = ReplicasError;

    fn try_from(count: u8) -> Result<Self, ReplicasError> {
        match count {
            1 => Ok(Self::One),
            3 => Ok(Self::Three),
            5 => Ok(Self::Five),
            other => Err(ReplicasError(other)),
        }
    }
}

/// The operator's settings for placement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The number of replicas of each partition.
    pub replicas: Replicas,
    /// How long a node may be unreachable before its replicas are replaced, in milliseconds.
    pub grace_ms: u64,
    /// How long all nodes of a region may be unreachable before their replicas are replaced, in milliseconds.
    pub region_grace_ms: u64,
    /// The regions whose nodes should lead, the most preferred first.
    pub preferred_regions: Vec<Region>,
    /// The most replicas that are copied at the same time in the whole cluster.
    pub moves_max: NonZeroU16,
    /// The most replicas that are copied to one node at the same time.
    pub moves_per_node_max: NonZeroU16,
    /// The most leaderships that one plan transfers for balance. Transfers away from draining
    /// nodes don't count: they all start at once.
    pub leader_moves_max: NonZeroU16,
    /// How many entries a replica may lack and still count as caught up. The replicas of a
    /// busy partition always lack a few.
    pub lag_entries_max: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            replicas: Replicas::default(),
            grace_ms: 10_000,
            region_grace_ms: 3_600_000,
            preferred_regions: Vec::new(),
            moves_max: const { NonZeroU16::new(4).unwrap() },
            moves_per_node_max: const { NonZeroU16::new(2).unwrap() },
            leader_moves_max: const { NonZeroU16::new(8).unwrap() },
            lag_entries_max: 1_000,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_1_3_and_5_replicas_are_accepted() {
        for count in 0..=u8::MAX {
            match Replicas::try_from(count) {
                Ok(replicas) => assert_eq!(replicas.get(), usize::from(count)),
                Err(error) => assert!(![1, 3, 5].contains(&count), "{error}"),
            }
        }
    }
}
