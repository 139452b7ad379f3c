//! The kinds of injected faults, and how often each happened.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

macro_rules! faults {
    ($($(#[$doc:meta])* $fault:ident = $name:literal,)*) => {
        /// A kind of fault.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Fault {
            $($(#[$doc])* $fault,)*
        }

        impl Fault {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$fault,)*];
        }

        impl fmt::Display for Fault {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(match self {
                    $(Self::$fault => $name,)*
                })
            }
        }
    };
}

faults! {
    /// A message was dropped.
    MessageLost = "messages lost",
    /// A message took much longer than others.
    MessageDelayed = "messages delayed",
    /// A message arrived twice.
    MessageDuplicated = "messages duplicated",
    /// A message overtook others of its channel.
    MessageReordered = "messages reordered",
    /// Two groups of machines were cut off from each other.
    SymmetricPartition = "network partitions, symmetric",
    /// One group reached the other, but not vice versa.
    OneWayPartition = "network partitions, one way",
    /// Two groups were connected by one machine only.
    BridgedPartition = "network partitions, bridged",
    /// A data centre was cut off from all others.
    SiteCut = "data centres cut off",
    /// All machines of a data centre lost power.
    SiteCrash = "data centres crashed",
    /// A machine lost power, and unsynced writes may be lost.
    PowerLoss = "power losses",
    /// A machine lost power in the middle of a write.
    TornWrite = "power losses during a write",
    /// A process was killed. All writes survive.
    Kill = "processes killed",
    /// A node was shut down cleanly.
    Stop = "nodes stopped",
    /// A node restarted with its disk.
    Restart = "restarts with the disk",
    /// A machine restarted with an empty disk.
    DiskLoss = "restarts without the disk",
    /// A disk was slow.
    SlowDisk = "slow disks",
    /// A disk didn't respond, and responded later.
    HangingDisk = "hanging disks",
    /// The engine of a partition panicked.
    EnginePanic = "engine panics",
    /// All syncs of a disk failed.
    FailedDisk = "failed disks",
    /// A clock jumped.
    ClockJump = "clock jumps",
    /// A machine was suspended.
    Pause = "machines paused",
    /// The failure detector reported the liveness of a node wrongly.
    WrongLiveness = "wrong liveness hints",
    /// A guest trapped, which discards its instance.
    GuestTrap = "guest traps",
    /// A partition refused a request because too many were queued.
    MailboxFull = "requests refused by full mailboxes",
    /// A leadership transfer was started.
    LeadershipTransfer = "leadership transfers",
    /// The client of a deployment or drain disconnected before the response.
    AbandonedChange = "metadata changes abandoned",
    /// A majority of the nodes was lost permanently, after all other faults had ended.
    QuorumLoss = "majorities lost permanently",
    /// A node returned after its replicas had been replaced, while the new replicas were absent.
    OutdatedSurvivor = "outdated nodes survived alone",
    /// A standby and its primary changed their roles.
    Switchover = "switchovers",
    /// A switchover failed after it had begun, or its node crashed.
    InterruptedSwitchover = "switchovers interrupted",
    /// A standby was promoted by force.
    ForcedPromotion = "forced promotions",
    /// A forced promotion lost an acknowledged command.
    LostCommand = "commands lost by promotions",
}

/// Counts the faults. Clones share the counters.
#[derive(Clone, Default)]
pub struct Faults(Arc<Mutex<BTreeMap<Fault, u64>>>);

impl Faults {
    /// Counts a fault.
    pub fn count(&self, fault: Fault) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(fault).or_default() += 1;
    }

    /// How often each fault happened.
    pub fn counts(&self) -> BTreeMap<Fault, u64> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
