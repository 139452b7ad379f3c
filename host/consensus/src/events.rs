//! Events of a node's groups: who leads them, and what is applied.

use std::sync::Arc;

use stead_journal::JournalObserver;
use stead_model::{EntryId, LogIndex, NodeId, PartitionCount, PartitionId, Term};
use tokio::sync::{mpsc, watch};

use crate::task::Task;

/// Receives the events of the partitions on this node. Called on the threads of consensus and of
/// the journal, so implementations must not block.
pub trait ConsensusEvents: Send + Sync + 'static {
    /// This node leads a partition in this term. The partition's store has all entries that were
    /// committed in earlier terms.
    fn became_leader(&self, partition: PartitionId, term: Term);

    /// This node doesn't lead a partition.
    fn became_follower(&self, partition: PartitionId, leader: Option<NodeId>);

    /// Entries up to this index are applied to a partition's store.
    fn applied(&self, partition: PartitionId, through: LogIndex);
}

/// Who leads a group, as this node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leadership {
    /// This node leads in this term, and may serve.
    Leader(Term),
    /// Another node leads, or no leader is known.
    Follower(Option<NodeId>),
}

/// Publishes events to [`ConsensusEvents`] and to watch channels.
pub(crate) struct EventPublisher {
    events: Arc<dyn ConsensusEvents>,
    leading_terms: Vec<watch::Sender<Option<Term>>>,
    commit_changes: Vec<watch::Sender<()>>,
    applied: Vec<watch::Sender<LogIndex>>,
    tasks: mpsc::UnboundedSender<Task>,
}

impl EventPublisher {
    pub(crate) fn new(
        partitions: PartitionCount,
        events: Arc<dyn ConsensusEvents>,
        tasks: mpsc::UnboundedSender<Task>,
    ) -> Self {
        let all = || partitions.all_and_metadata();
        let leading_terms = all().map(|_| watch::Sender::default()).collect();
        let applied = all().map(|_| watch::Sender::default()).collect();
        let commit_changes = all().map(|_| watch::Sender::default()).collect();
        Self { events, leading_terms, commit_changes, applied, tasks }
    }

    /// The term in which this node leads a partition, if it does.
    pub(crate) fn leading_term(
        &self,
        partition: PartitionId,
    ) -> Option<&watch::Sender<Option<Term>>> {
        self.leading_terms.get(usize::from(partition.get()))
    }

    /// Changes when a partition's commit index grows.
    pub(crate) fn commit_changes(&self, partition: PartitionId) -> Option<&watch::Sender<()>> {
        self.commit_changes.get(usize::from(partition.get()))
    }

    /// The last index that is applied to a partition's store.
    pub(crate) fn applied_index(&self, partition: PartitionId) -> Option<&watch::Sender<LogIndex>> {
        self.applied.get(usize::from(partition.get()))
    }

    pub(crate) fn publish_leadership(&self, partition: PartitionId, leadership: Leadership) {
        let term = match leadership {
            Leadership::Leader(term) => Some(term),
            Leadership::Follower(_) => None,
        };
        if let Some(leading_term) = self.leading_term(partition) {
            leading_term.send_replace(term);
        }
        match leadership {
            Leadership::Leader(term) => {
                tracing::debug!(%partition, %term, "this node leads");
                self.events.became_leader(partition, term);
                let _ = self.tasks.send(Task::SendHeartbeat);
            }
            Leadership::Follower(leader) => self.events.became_follower(partition, leader),
        }
    }
}

impl JournalObserver for EventPublisher {
    fn applied(&self, partition: PartitionId, through: LogIndex) {
        if let Some(applied) = self.applied_index(partition) {
            applied.send_replace(through);
        }
        // An installed snapshot advances the commit index, and is reported only here.
        if let Some(commit_changes) = self.commit_changes(partition) {
            let _ = commit_changes.send(());
        }
        self.events.applied(partition, through);
    }

    fn checkpointed(&self, partition: PartitionId, through: EntryId) {
        // If the consensus thread has ended, the log is no longer purged.
        let _ = self.tasks.send(Task::RecordCheckpoint(partition, through.index));
    }
}
