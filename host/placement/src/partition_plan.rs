//! The plan for one partition, with the reasons.

use std::{collections::BTreeSet, fmt};

use stead_model::{NodeId, PartitionId, Term};

use crate::{
    cluster::Availability,
    step::{Step, list},
    view::Progress,
};

/// The plan for one partition. [`fmt::Display`] explains the plan in a few lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionPlan {
    /// The partition.
    pub partition: PartitionId,
    /// The current leader, if known.
    pub leader: Option<NodeId>,
    /// The leader's term.
    pub term: Term,
    /// The node that should lead the partition, if the planner chose one.
    pub target_leader: Option<NodeId>,
    /// The current replicas.
    pub replicas: Vec<Replica>,
    /// The nodes that should have a replica.
    pub target: Vec<NodeId>,
    /// Why the replicas change, if they do.
    pub reason: Option<Reason>,
    /// What happens next.
    pub status: PlanStatus,
}

/// What happens next with a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PlanStatus {
    /// Nothing: the partition has reached its target.
    Settled,
    /// The leader should carry out this step.
    Step(Step),
    /// An earlier change is still in progress.
    ChangeInProgress,
    /// The learners on these nodes are catching up.
    CatchingUp(BTreeSet<NodeId>),
    /// A change is needed, but can't start yet.
    Blocked(Blocker),
}

/// Why the replicas of a partition change. The most urgent reason is first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The partition has too few replicas.
    Repair,
    /// A node with a replica is draining.
    Drain,
    /// A region, zone or machine has more voters than it must.
    Majority,
    /// Replicas are spread unevenly over nodes or zones, a preferred region has none, or the partition has too many.
    Balance,
}

/// Why a needed change can't start yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Blocker {
    /// A majority of the voters is unreachable or removed.
    QuorumLost,
    /// The partition has no leader, or the leader reaches no quorum.
    NoLeader,
    /// The limits on simultaneous moves are reached, or the target's disk has no room.
    MovesLimit,
    /// The change would leave too few voters alive.
    TooFewAlive,
    /// Moves for balance wait until all voters are alive.
    VoterUnreachable,
    /// The leader should leave, but no other voter has caught up.
    NoLeaderCandidate,
    /// No node can take a replica.
    NoNode,
}

/// A current replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    /// The replica's node.
    pub node: NodeId,
    /// The replica's role in the consensus group.
    pub role: Role,
    /// What placement may do with the node.
    pub availability: Availability,
    /// Whether the replica stays on the node.
    pub in_target: bool,
    /// How far the replica has copied the leader's log.
    pub progress: Progress,
}

/// The role of a replica in its consensus group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The voter that leads.
    Leader,
    /// A follower that votes.
    Voter,
    /// A follower without a vote.
    Learner,
}

impl fmt::Display for PartitionPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition {}: ", self.partition)?;
        match self.leader {
            Some(leader) => write!(f, "node {} leads in term {}", leader.short(), self.term)?,
            None => f.write_str("no leader is known")?,
        }
        if let Some(target) = self.target_leader.filter(|target| self.leader != Some(*target)) {
            write!(f, "; node {} should lead", target.short())?;
        }
        for replica in &self.replicas {
            write!(f, "\n  {replica}")?;
        }
        for node in &self.target {
            if !self.replicas.iter().any(|replica| replica.node == *node) {
                write!(f, "\n  node {}: will get a replica", node.short())?;
            }
        }
        if let Some(reason) = self.reason {
            write!(f, "\n  replicas change because {reason}")?;
        }
        write!(f, "\n  {}", self.status)
    }
}

impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, role, availability, in_target, progress } = self;
        write!(f, "node {}: {role}, {availability}", node.short())?;
        match progress {
            Progress::Unknown => {}
            Progress::Behind(0) => f.write_str(", has all entries")?,
            Progress::Behind(1) => f.write_str(", 1 entry behind")?,
            Progress::Behind(behind) => write!(f, ", {behind} entries behind")?,
        }
        if *in_target { Ok(()) } else { f.write_str(", will be removed") }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Voter => "voter",
            Self::Learner => "learner",
        })
    }
}

impl fmt::Display for PlanStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Settled => f.write_str("nothing to do"),
            Self::Step(step) => write!(f, "next step: {step}"),
            Self::ChangeInProgress => f.write_str("a change is in progress"),
            Self::CatchingUp(nodes) => write!(f, "catching up: node {}", list(nodes)),
            Self::Blocked(blocker) => write!(f, "waiting: {blocker}"),
        }
    }
}

impl fmt::Display for Reason {
    /// Follows the word "because".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Repair => "the partition has too few replicas",
            Self::Drain => "a node is draining",
            Self::Majority => "a region, zone or machine has a majority of the voters",
            Self::Balance => "replicas are spread evenly over nodes and zones",
        })
    }
}

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::QuorumLost => "a majority of the voters is unreachable",
            Self::NoLeader => "there is no leader with a quorum",
            Self::MovesLimit => {
                "the limit on simultaneous moves is reached, or the target's disk has no room"
            }
            Self::TooFewAlive => "the change would leave too few voters alive",
            Self::VoterUnreachable => "moves for balance wait until all voters are alive",
            Self::NoLeaderCandidate => "the leader should leave, but no other voter has caught up",
            Self::NoNode => "no other node can take a replica",
        })
    }
}
