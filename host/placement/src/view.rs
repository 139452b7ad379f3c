//! The planner's input: the nodes and partitions of the cluster, as observed at one moment.

use std::collections::{BTreeMap, BTreeSet};

use stead_model::{NodeId, PartitionId, Region, Term, TimestampMs};

/// The cluster, as observed at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// All known nodes. A node that is missing here counts as [`NodeState::Removed`].
    pub nodes: BTreeMap<NodeId, NodeView>,
    /// The partitions to plan, as last reported by their leaders. If a partition has no
    /// leader now, pass its last known voters and leave [`PartitionView::leader`] empty.
    pub partitions: BTreeMap<PartitionId, PartitionView>,
    /// The current time, by the clock that sets [`NodeState::Unreachable::since`].
    pub now: TimestampMs,
}

/// A node, as observed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeView {
    /// Whether the node is alive, and whether it stays in the cluster.
    pub state: NodeState,
    /// The region, if the operator named one. A node without a region shares none.
    pub region: Option<Region>,
    /// The failure zone, if the operator named one. A node without a zone shares none.
    pub zone: Option<String>,
    /// The machine that runs the node, if known. A node without a machine shares none.
    pub machine: Option<String>,
    /// Whether the node should lead: its disk has room, and it is not stopping. If not, the node
    /// keeps its replicas, gets no new ones, and leads only partitions that no other node can
    /// lead.
    pub can_lead: bool,
    /// The partitions whose entities the node can't run for lack of memory. Other nodes lead them
    /// if possible. The node keeps its other leaderships, and gets no new ones.
    pub partitions_without_memory: BTreeSet<PartitionId>,
}

impl NodeView {
    /// A node that can lead all partitions.
    #[must_use]
    pub const fn new(state: NodeState, zone: Option<String>) -> Self {
        let partitions_without_memory = BTreeSet::new();
        Self { state, region: None, zone, machine: None, can_lead: true, partitions_without_memory }
    }
}

/// Whether a node is alive, and whether it stays in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    /// The node is alive and stays.
    Alive,
    /// The node doesn't respond. It may have been draining.
    Unreachable {
        /// The time of the last sign of life.
        since: TimestampMs,
    },
    /// The node is alive, and its replicas and leaderships move to other nodes.
    Draining,
    /// An operator removed the node. It never returns.
    Removed,
}

impl NodeState {
    /// Whether the node responds.
    #[must_use]
    pub const fn is_alive(self) -> bool {
        match self {
            Self::Alive | Self::Draining => true,
            Self::Unreachable { .. } | Self::Removed => false,
        }
    }
}

/// The consensus group of a partition, as observed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionView {
    /// The voters and their progress. During a membership change, these are the voters of the
    /// old and of the new configuration.
    pub voters: BTreeMap<NodeId, Progress>,
    /// The learners and their progress.
    pub learners: BTreeMap<NodeId, Progress>,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The leader's term.
    pub term: Term,
    /// The change in progress: an uncommitted one, or a step that is being carried out.
    pub change: Option<Change>,
    /// Whether the leader reaches a quorum.
    pub has_quorum: bool,
}

/// A change in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// A change of voters or learners.
    Membership,
    /// A leadership transfer. The planner counts the new leader as leading already; otherwise
    /// each plan until the transfer is complete would add another transfer.
    Leader {
        /// The new leader. `None` if the leader is stopping, and chooses the next one itself.
        to: Option<NodeId>,
    },
}

/// How far a replica has copied its leader's log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Progress {
    /// The leader doesn't know yet.
    #[default]
    Unknown,
    /// The replica lacks this many entries.
    Behind(u64),
}

impl Progress {
    /// Whether the replica is known to lack at most `entries` entries.
    #[must_use]
    pub const fn is_within(self, entries: u64) -> bool {
        match self {
            Self::Unknown => false,
            Self::Behind(behind) => behind <= entries,
        }
    }
}
