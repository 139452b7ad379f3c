//! Suspends a node's groups, and writes their logs meanwhile. A standby copies the primary's logs this way.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
};

use stead_journal::{JournalError, PartitionLog, WriteCallback};
use stead_model::{Entry, EntryId, Item, LogIndex, NodeId, PartitionId, Term, TimestampMs};
use tokio::sync::oneshot;

use super::Consensus;
use crate::{
    ConsensusError, GroupStatus,
    raft::{
        ids::{Membership, Vote},
        stored_format::{decode_vote, encode_membership, encode_vote},
    },
    replica_start::status_from_journal,
    task::Task,
};

/// A vote for this node ends a term, and elects nobody.
const NO_NODE: NodeId = NodeId(0);

/// The log of a suspended group. All methods fail if the log has failed.
pub struct SuspendedLog {
    log: PartitionLog,
    consensus: Consensus,
}

impl Consensus {
    /// Stops all groups. Afterwards this node neither votes nor accepts entries from a leader.
    pub async fn suspend(&self) {
        let (respond, response) = oneshot::channel();
        self.submit(Task::Suspend(respond));
        // Without a response, the node is stopping, and so are the groups.
        let _ = response.await;
    }

    /// Whether the groups are suspended.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.0.context.is_suspended()
    }

    /// Starts suspended groups. A replica starts no election before its log has an entry of `term_min`, because its
    /// membership may be that of an earlier time.
    ///
    /// # Errors
    /// If a group can't be started.
    pub async fn resume(&self, term_min: Term) -> Result<(), ConsensusError> {
        if !self.is_suspended() {
            return Ok(());
        }
        self.0.context.campaign_term_min.store(term_min.get(), Ordering::Release);
        let partitions = (0..=u16::MAX).map(PartitionId);
        let logs = partitions
            .take_while(|partition| self.0.context.events.leading_term(*partition).is_some())
            .filter(|partition| self.journal().failure(*partition).is_none())
            .map(|partition| async move { self.suspended_log(partition).renew_vote().await });
        futures::future::try_join_all(logs).await?;
        let (respond, response) = oneshot::channel();
        self.submit(Task::Resume(respond));
        response.await.unwrap_or(Err(JournalError::Closed.into()))
    }

    /// A partition's log, for one writer at a time. It must not be used after [`Self::resume`].
    #[must_use]
    pub fn suspended_log(&self, partition: PartitionId) -> SuspendedLog {
        SuspendedLog { log: self.journal().log(partition), consensus: self.clone() }
    }
}

impl SuspendedLog {
    /// The last entry, the commit index and the newest membership.
    pub async fn status(&self) -> GroupStatus {
        status_from_journal(self.log.clone()).await
    }

    /// The last entry, committed or not.
    #[must_use]
    pub fn last(&self) -> EntryId {
        self.log.state().last
    }

    /// The last committed entry.
    pub fn committed(&self) -> Result<EntryId, JournalError> {
        let state = self.log.state();
        let index = state.committed.min(state.last.index);
        let term = self.log.term_of(index)?;
        Ok(term.map_or_else(|| self.log.applied(), |term| EntryId { term, index }))
    }

    /// Appends entries, and waits until they are durable.
    pub async fn append(&self, entries: &[Arc<Entry>]) -> Result<(), JournalError> {
        self.write(|callback| self.log.append(entries, callback)).await
    }

    /// Commits entries. They are applied, and readers of the feed see them.
    pub fn commit(&self, through: LogIndex) {
        assert!(self.consensus.is_suspended(), "only a group commits while it runs");
        if through > self.log.state().committed {
            self.log.commit(through);
            let changes = self.consensus.0.context.events.commit_changes(self.log.partition());
            if let Some(changes) = changes {
                changes.send_replace(());
            }
        }
    }

    /// Removes the entries that aren't committed.
    pub async fn discard_uncommitted(&self) -> Result<(), JournalError> {
        let committed = self.committed()?;
        if committed == self.last() {
            return Ok(());
        }
        self.write(|callback| self.log.truncate_after(committed, callback)).await
    }

    /// Appends and commits an entry that replaces all members. No other node may do so in this term.
    pub async fn replace_members(
        &self,
        term: Term,
        voters: BTreeSet<NodeId>,
        learners: BTreeSet<NodeId>,
    ) -> Result<(), JournalError> {
        let members = encode_membership(&Membership::new_with_defaults(vec![voters], learners));
        let index = self.last().index.next();
        let entry = Entry {
            partition: self.log.partition(),
            term,
            index,
            appended_at: TimestampMs(0),
            items: vec![Item::Membership(members)],
        };
        self.append(&[Arc::new(entry)]).await?;
        self.commit(index);
        Ok(())
    }

    /// The vote must not be older than the log. And a former leader must not continue its term, because the
    /// partition's engine for that term has ended.
    async fn renew_vote(&self) -> Result<(), JournalError> {
        let state = self.log.state();
        let vote = state.vote.and_then(|bytes| decode_vote(&bytes));
        let term = vote.as_ref().map_or(0, |vote| vote.leader_id.term);
        let has_led = vote.is_some_and(|vote| {
            vote.committed && vote.leader_id.voted_for == self.consensus.node_id()
        });
        if term >= state.last.term.get() && !has_led {
            return Ok(());
        }
        let vote = Vote::new(term.max(state.last.term.get()) + 1, NO_NODE);
        self.write(|callback| self.log.save_vote(&encode_vote(&vote).into(), callback)).await
    }

    async fn write(
        &self,
        start: impl FnOnce(WriteCallback) -> Result<(), JournalError>,
    ) -> Result<(), JournalError> {
        assert!(self.consensus.is_suspended(), "only a group writes while it runs");
        let (sender, written) = oneshot::channel();
        start(WriteCallback::new(move |result| drop(sender.send(result))))?;
        written.await.unwrap_or(Err(JournalError::Closed))
    }
}
