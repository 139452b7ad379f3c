//! The settings of a node's handover.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long a leaving node waits for another node to come, before groups shrink.
const PATIENCE: Duration = Duration::from_secs(20);
/// How long load balancers may take to notice that a node has become ready, or is no longer ready.
const PROPAGATION_TIME: Duration = Duration::from_secs(10);
/// The most bytes of a journal that are assumed to be copied in a second.
const COPY_RATE_MAX: u64 = 16 << 20;

/// What a node hands over before it stops.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Serialize, Deserialize)]
pub enum HandoverMode {
    /// Only its leaderships. The operator stops one node at a time.
    #[default]
    Leaderships,
    /// Also its replicas, if a group would lose its quorum. The node's disk probably returns.
    AsNeeded,
    /// Always its replicas. The node's disk doesn't return.
    Replicas,
}

/// The settings of a node's handover.
#[derive(Debug, Clone, Copy, Default)]
pub struct HandoverOptions {
    /// What the node hands over.
    pub mode: HandoverMode,
    /// How long the node stays at most.
    pub timeout: Duration,
    /// The configured limit on copying replicas, in bytes per second.
    pub transfer_rate: u64,
}

impl HandoverOptions {
    pub(crate) fn patience(&self) -> Duration {
        PATIENCE.min(self.timeout / 4)
    }

    pub(crate) fn propagation_time(&self) -> Duration {
        PROPAGATION_TIME.min(self.timeout / 4)
    }

    /// How long the handover of a journal of this size may take, including the waits.
    pub(crate) fn estimate(&self, journal_bytes: u64) -> Duration {
        let rate = self.transfer_rate.clamp(1, COPY_RATE_MAX);
        let copy = Duration::from_millis(journal_bytes.saturating_mul(1_000) / rate);
        copy + self.patience() + self.propagation_time()
    }
}
