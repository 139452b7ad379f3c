//! The level of stored formats and of messages between nodes.

use serde::{Deserialize, Serialize};

/// A level. Each change that older programs can't read gets a new level. Nodes write or send the change only when the
/// cluster has reached that level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FormatLevel(pub u16);

impl FormatLevel {
    /// The level of a new cluster.
    pub const FIRST: Self = Self(1);
    /// Nodes serve the requests of backups.
    pub const BACKUP: Self = Self(2);
    /// Nodes report their machines and handovers, and send each other copies of views. The metadata records which
    /// nodes have departed.
    pub const HANDOVER: Self = Self(3);
    /// Views are stored with the second rules. Nodes report the problems of subscriptions, and pass `tracestate` on.
    pub const READERS: Self = Self(4);
    /// The log has deletion marks, rejections, and the due times of timers with a time zone. Nodes discard snapshots,
    /// and report the failures of timers.
    pub const DELETIONS: Self = Self(5);
    /// Nodes replicate collections. The metadata has their manifests and their roster, and the log has their effects.
    pub const COLLECTIONS: Self = Self(6);
    /// The metadata has the regions of nodes and those preferred for leaders. Nodes serve local reads, send snapshots
    /// on a leader's behalf, and serve a standby or follow a primary.
    pub const REGIONS: Self = Self(7);
    /// Nodes send each other runs of commands. The log and the stores have producers, and the stores know which
    /// events retention has dropped.
    pub const PRODUCERS: Self = Self(8);
    /// The highest level that this program supports.
    pub const LATEST: Self = Self::PRODUCERS;
}

impl Default for FormatLevel {
    fn default() -> Self {
        Self::FIRST
    }
}
