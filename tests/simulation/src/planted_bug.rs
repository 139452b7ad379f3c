//! The deliberate bugs of the product's crates. The simulation must find them.

use std::fmt;

use stead_cluster::PlantedBug as ClusterBug;
use stead_consensus::PlantedBug as ConsensusBug;
use stead_journal::PlantedBug as JournalBug;
use stead_partition::PlantedBug as EngineBug;

use crate::{faults::Fault, layout::Scenario};

/// A deliberate bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlantedBug {
    /// A bug in consensus.
    Consensus(ConsensusBug),
    /// A bug in the journal.
    Journal(JournalBug),
    /// A bug in the partition engine.
    Engine(EngineBug),
    /// A bug in the cluster core.
    Cluster(ClusterBug),
}

impl PlantedBug {
    /// All bugs that the simulation can find, with their names on the command line.
    pub const ALL: &[(Self, &str)] = &[
        (Self::Consensus(ConsensusBug::CommitsBeforeQuorum), "commits-before-quorum"),
        (Self::Consensus(ConsensusBug::ProposalTermIgnored), "proposal-term-ignored"),
        (Self::Consensus(ConsensusBug::ReadIndexWithoutQuorum), "read-index-without-quorum"),
        (Self::Consensus(ConsensusBug::VoteNotDurable), "vote-not-durable"),
        (Self::Consensus(ConsensusBug::LeaderServesBeforeApplied), "leader-serves-before-applied"),
        (Self::Consensus(ConsensusBug::SnapshotIndexTooHigh), "snapshot-index-too-high"),
        (Self::Consensus(ConsensusBug::FailedReplicaKeepsRunning), "failed-replica-keeps-running"),
        (Self::Consensus(ConsensusBug::UnservableLeadershipKept), "unservable-leadership-kept"),
        (Self::Journal(JournalBug::DurableBeforeSync), "durable-before-sync"),
        (Self::Journal(JournalBug::MessageRepliesNotImported), "message-replies-not-imported"),
        (Self::Engine(EngineBug::ResponsesBeforeCommit), "responses-before-commit"),
        (Self::Engine(EngineBug::QueriesBeforeCommit), "queries-before-commit"),
        (Self::Engine(EngineBug::RequestIdsIgnored), "request-ids-ignored"),
        (Self::Engine(EngineBug::StoreReadBeforeApply), "store-read-before-apply"),
        (Self::Engine(EngineBug::MessagesBeforeCommit), "messages-before-commit"),
        (Self::Engine(EngineBug::EffectsCompletedEarly), "effects-completed-early"),
        (Self::Engine(EngineBug::MessageRepliesDeletedEarly), "message-replies-deleted-early"),
        (Self::Engine(EngineBug::SubscriptionPositionOutdated), "subscription-position-outdated"),
        (Self::Engine(EngineBug::SubscriptionPositionEarly), "subscription-position-early"),
        (Self::Engine(EngineBug::EventSkippedAfterFailover), "event-skipped-after-failover"),
        (Self::Engine(EngineBug::ParkedEventsSent), "parked-events-sent"),
        (Self::Engine(EngineBug::PredecessorIgnored), "predecessor-ignored"),
        (Self::Engine(EngineBug::LateResponsesHandled), "late-responses-handled"),
        (Self::Engine(EngineBug::StoredRejectionsIgnored), "stored-rejections-ignored"),
        (Self::Cluster(ClusterBug::RefusedRetryIsFinal), "refused-retry-is-final"),
        (Self::Cluster(ClusterBug::UnconfirmedLeaderIsTrusted), "unconfirmed-leader-is-trusted"),
        (Self::Cluster(ClusterBug::MinSequenceIgnored), "min-sequence-ignored"),
        (Self::Cluster(ClusterBug::StandbyIgnoresCuts), "standby-ignores-cuts"),
        (Self::Cluster(ClusterBug::SwitchoverSkipsLastCut), "switchover-skips-last-cut"),
    ];

    /// All bugs.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::ALL.iter().map(|(bug, _)| *bug)
    }

    /// Finds a bug by name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|(_, known)| *known == name).map(|(bug, _)| *bug)
    }

    /// The kinds of faults that reveal the bug, if random runs rarely do. Each run with such a bug has only these
    /// faults, and a small, busy cluster. Otherwise the number of runs until it is found would depend on luck.
    pub(crate) fn revealed_by(self) -> Option<&'static [Fault]> {
        use Fault::{
            EnginePanic, FailedDisk, LeadershipTransfer, MessageDelayed, PowerLoss, SlowDisk,
            SymmetricPartition,
        };
        Some(match self {
            Self::Consensus(ConsensusBug::ProposalTermIgnored) => &[LeadershipTransfer],
            Self::Consensus(ConsensusBug::ReadIndexWithoutQuorum)
            | Self::Cluster(ClusterBug::UnconfirmedLeaderIsTrusted) => &[SymmetricPartition],
            Self::Cluster(ClusterBug::StandbyIgnoresCuts) => &[MessageDelayed],
            Self::Consensus(ConsensusBug::VoteNotDurable) => {
                &[PowerLoss, SlowDisk, LeadershipTransfer]
            }
            Self::Journal(JournalBug::DurableBeforeSync) => &[PowerLoss, SlowDisk],
            Self::Consensus(ConsensusBug::FailedReplicaKeepsRunning)
            | Self::Journal(JournalBug::MessageRepliesNotImported) => &[FailedDisk],
            Self::Consensus(ConsensusBug::UnservableLeadershipKept) => &[EnginePanic],
            _ => return None,
        })
    }

    /// The scenario that runs the faulty code.
    pub(crate) fn scenario(self) -> Scenario {
        use ClusterBug::{StandbyIgnoresCuts, SwitchoverSkipsLastCut};
        match self {
            Self::Cluster(StandbyIgnoresCuts | SwitchoverSkipsLastCut) => Scenario::Standby,
            _ => Scenario::OneRoom,
        }
    }

    /// Whether only local reads show the bug.
    pub(crate) fn is_in_local_reads(self) -> bool {
        use ClusterBug::{MinSequenceIgnored, UnconfirmedLeaderIsTrusted};
        matches!(self, Self::Cluster(MinSequenceIgnored | UnconfirmedLeaderIsTrusted))
    }

    /// Whether the bug shows only if one node stays impaired, and all others are sound.
    pub(crate) fn needs_lasting_fault(self) -> bool {
        use ConsensusBug::{FailedReplicaKeepsRunning, UnservableLeadershipKept};
        matches!(self, Self::Consensus(FailedReplicaKeepsRunning | UnservableLeadershipKept))
    }

    pub(crate) fn of_consensus(self) -> Option<ConsensusBug> {
        if let Self::Consensus(bug) = self { Some(bug) } else { None }
    }

    pub(crate) fn of_journal(self) -> Option<JournalBug> {
        if let Self::Journal(bug) = self { Some(bug) } else { None }
    }

    pub(crate) fn of_engine(self) -> Option<EngineBug> {
        if let Self::Engine(bug) = self { Some(bug) } else { None }
    }

    pub(crate) fn of_cluster(self) -> Option<ClusterBug> {
        if let Self::Cluster(bug) = self { Some(bug) } else { None }
    }
}

impl fmt::Display for PlantedBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Self::ALL.iter().find(|(bug, _)| bug == self).map_or("unknown", |(_, n)| n);
        f.pad(name)
    }
}
