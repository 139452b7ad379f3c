//! The kinds of faults.

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// Two groups of nodes can't reach each other.
    Partition,
    /// One group can't reach the other.
    OneWayPartition,
    /// A request or a reply is lost.
    LostMessage,
    /// A request or a reply is late, perhaps later than its timeout.
    DelayedMessage,
    /// A request arrives twice.
    DuplicatedMessage,
    /// A process is killed, and starts again later.
    Crash,
    /// The power fails during a commit, which may or may not be on the disk.
    PowerLoss,
    /// A clock jumps forward or back, by up to an hour.
    ClockJump,
    /// A node is gone with its disk, and a new one joins.
    ReplacedNode,
    /// A node starts without its file.
    WipedDisk,
    /// A node starts with an older copy of its own file.
    OlderDirectory,
    /// A new node starts with a copy of another node's file.
    CopiedDirectory,
    /// A node is absent for so long that the roster drops it.
    LongAbsence,
    /// Another node becomes the metadata leader.
    LeaderChange,
    /// The metadata loses its latest rosters, as in a quorum recovery.
    MetadataRollback,
    /// Another node becomes the leader of a partition, and sends its effects again.
    EffectFailover,
    /// The standby becomes the primary, and the primary its standby.
    Switchover,
    /// The primary is lost. The standby continues from its last cut, and gets a new standby.
    ForcedPromotion,
}

impl Fault {
    /// All kinds.
    pub const ALL: [Self; 18] = [
        Self::Partition,
        Self::OneWayPartition,
        Self::LostMessage,
        Self::DelayedMessage,
        Self::DuplicatedMessage,
        Self::Crash,
        Self::PowerLoss,
        Self::ClockJump,
        Self::ReplacedNode,
        Self::WipedDisk,
        Self::OlderDirectory,
        Self::CopiedDirectory,
        Self::LongAbsence,
        Self::LeaderChange,
        Self::MetadataRollback,
        Self::EffectFailover,
        Self::Switchover,
        Self::ForcedPromotion,
    ];

    /// Whether the fault needs a standby.
    pub(crate) fn is_promotion(self) -> bool {
        matches!(self, Self::Switchover | Self::ForcedPromotion)
    }

    /// Whether the fault takes back what a node or the metadata has stored. Then even a majority can lose an update.
    pub(crate) fn is_rollback(self) -> bool {
        matches!(self, Self::OlderDirectory | Self::CopiedDirectory | Self::MetadataRollback)
    }
}
