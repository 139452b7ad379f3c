//! The settings of a node's copy.

use std::time::Duration;

/// The settings of a node's copy.
#[derive(Debug, Clone)]
pub struct CollectionOptions {
    /// With so much memory in use, updates that need more are refused. Those of other nodes are always applied.
    pub bytes_max: usize,
    /// How long a repeated idempotency key is recognized.
    pub key_retention: Duration,
    /// The shortest time between two epochs.
    pub cleanup_interval: Duration,
    /// How long the cleanup waits for an absent node.
    pub absence_max: Duration,
    /// The least size of the deltas that are kept in memory for other nodes, and on disk before a checkpoint.
    pub log_bytes_min: usize,
    /// The size of the parts in which a state is stored and sent.
    pub chunk_bytes: usize,
    /// A deliberate bug. It has an effect only with the feature `simulation`.
    pub planted_bug: Option<PlantedBug>,
}

/// A deliberate bug that the simulation must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlantedBug {
    /// A node keeps its writer's id when it starts again.
    DotReused,
    /// The leader closes an epoch without the members that don't respond.
    EpochClosedEarly,
    /// A node applies a delta that it has already.
    DeltaAppliedTwice,
    /// A node of the primary serves a standby without reading from a majority.
    SourceSkipsMajority,
    /// A node doesn't pass its updates on before a switchover.
    DrainSkipped,
    /// The nodes of a promoted standby continue the old primary's epoch.
    TakeoverKeepsEpoch,
}

impl CollectionOptions {
    pub(crate) fn has_bug(&self, bug: PlantedBug) -> bool {
        cfg!(feature = "simulation") && self.planted_bug == Some(bug)
    }
}

impl Default for CollectionOptions {
    fn default() -> Self {
        Self {
            bytes_max: usize::MAX,
            key_retention: Duration::from_secs(600),
            cleanup_interval: Duration::from_secs(600),
            absence_max: Duration::from_secs(3 * 86_400),
            log_bytes_min: 4 << 20,
            // redb rounds the space of a value up to a power of two.
            chunk_bytes: 240 << 10,
            planted_bug: None,
        }
    }
}

pub(crate) fn as_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
