//! A simulated machine: its disks, its clock and its node.

use std::sync::Arc;

use stead_journal::disk::sim::SimDisk;
use stead_model::{ClusterId, NodeId, Random};

use crate::{catalog::ComponentDisk, clock::MachineClock, node::RunningNode, role_disk::RoleDisk};

/// A simulated machine.
pub struct Machine {
    /// The disk of the journal.
    pub disk: SimDisk,
    /// The stored components.
    pub components: ComponentDisk,
    /// The stored role in a pair of clusters.
    pub role_disk: Arc<RoleDisk>,
    /// The cluster that the node joins.
    pub cluster: ClusterId,
    /// Whether the node makes its cluster a standby.
    pub creates_standby: bool,
    /// How often a node was started.
    pub starts: u64,
    /// The wall clock.
    pub clock: MachineClock,
    /// The node, if it runs.
    pub running: Option<RunningNode>,
    /// The id of the node on the disk.
    pub node: Option<NodeId>,
    /// The end of the machine's pause, in milliseconds of the run.
    pub paused_until: u64,
    /// The longest extra delay of a journal step while the disk is slow.
    pub disk_delay_ms_max: u64,
    /// The end of the time in which the disk is slow.
    pub slow_until: u64,
    /// Whether the disk doesn't respond.
    pub has_hanging_disk: bool,
    /// Whether the node can't serve a partition, because the partition's engine panicked.
    pub has_panicked: bool,
    /// The injected disk failure.
    pub failed_disk: Option<FailedDisk>,
    /// The source of the machine's randomness.
    pub random: Random,
}

impl Machine {
    /// A machine with an empty disk, whose node doesn't run.
    pub fn new(cluster: ClusterId, clock: MachineClock, random: Random) -> Self {
        Self {
            disk: SimDisk::new(),
            components: ComponentDisk::default(),
            role_disk: Arc::default(),
            cluster,
            creates_standby: false,
            starts: 0,
            clock,
            running: None,
            node: None,
            paused_until: 0,
            disk_delay_ms_max: 0,
            slow_until: 0,
            has_hanging_disk: false,
            has_panicked: false,
            failed_disk: None,
            random,
        }
    }

    /// Whether a fault remains until the machine is repaired.
    pub fn is_impaired(&self) -> bool {
        self.failed_disk.is_some() || self.has_hanging_disk || self.has_panicked
    }

    /// Ends the faults that don't survive the end of the process.
    pub fn end_process_faults(&mut self) {
        self.failed_disk = None;
        self.has_hanging_disk = false;
        self.has_panicked = false;
    }
}

/// A disk failure: syncs fail, now or after some writes.
#[derive(Clone, Copy)]
pub struct FailedDisk {
    /// The path prefix of the affected files.
    pub files: &'static str,
    /// The disk's count of faults before this failure.
    pub faults_before: u64,
}
