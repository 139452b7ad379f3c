//! openraft's state machine: a partition's store. Committed entries are applied by the journal.

use std::{io, sync::Arc};

use futures::{Stream, StreamExt};
use openraft::{
    OptionalSend, RaftSnapshotBuilder,
    impls::EmptyNode,
    storage::{EntryResponder, RaftStateMachine, Snapshot, SnapshotMeta},
};
use stead_journal::{AppliedMembership, ImportedStore, PartitionLog, StoreExport};
use stead_model::{EntryId, NodeId};

use super::{
    ids::{CommittedLeaderId, LogId, StoredMembership, log_id},
    stored_format,
    type_config::TypeConfig,
};
use crate::blocking::run_blocking;

/// The data of a Raft snapshot: a partition's whole store.
#[derive(Debug)]
pub(crate) enum StoreSnapshot {
    /// This node's store, to be sent to another replica.
    Local(Arc<StoreExport>),
    /// Another replica's store, which replaces this node's.
    Imported(ImportedStore),
}

pub(crate) type RaftSnapshot = Snapshot<CommittedLeaderId, NodeId, EmptyNode, StoreSnapshot>;

/// A partition's store.
#[derive(Clone)]
pub(crate) struct StateMachine(pub(crate) PartitionLog);

impl StateMachine {
    fn membership(&self, stored: Option<&AppliedMembership>) -> io::Result<StoredMembership> {
        let Some(stored) = stored else { return Ok(StoredMembership::default()) };
        let membership = stored_format::decode_membership(&stored.members).ok_or_else(|| {
            let partition = self.0.partition();
            let reason = format!("the stored membership of partition {partition} is invalid");
            io::Error::new(io::ErrorKind::InvalidData, reason)
        })?;
        Ok(StoredMembership::new(log_id(stored.entry_id), membership))
    }

    /// Exports the store as of now. Returns `None` if no entry was applied yet.
    pub(crate) fn snapshot(&self) -> io::Result<Option<RaftSnapshot>> {
        if self.0.applied() == EntryId::default() {
            return Ok(None);
        }
        let export = self.0.reader().export().map_err(io::Error::other)?;
        let last_log_id = log_id(export.last_applied());
        let last_membership = self.membership(export.membership())?;
        let meta = SnapshotMeta { last_log_id, last_membership };
        Ok(Some(Snapshot { meta, snapshot: StoreSnapshot::Local(Arc::new(export)) }))
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = StoreSnapshot;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let membership = self.membership(self.0.membership().as_ref())?;
        Ok((log_id(self.0.applied()), membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut through = None;
        let mut responders = Vec::new();
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            through = Some(entry.entry.index);
            responders.extend(responder);
        }
        if let Some(through) = through {
            self.0.commit(through);
        }
        for responder in responders {
            responder.send(());
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta<CommittedLeaderId, NodeId, EmptyNode>,
        snapshot: StoreSnapshot,
    ) -> Result<(), io::Error> {
        match snapshot {
            // openraft installs the local snapshot when the group starts. The store has it already.
            StoreSnapshot::Local(export) if export.last_applied() <= self.0.applied() => Ok(()),
            StoreSnapshot::Local(export) => {
                Err(io::Error::other(format!("{export:?} is ahead of its own store")))
            }
            StoreSnapshot::Imported(store) => {
                let log = self.0.clone();
                let install = move || log.install_store(&store);
                run_blocking(&self.0, install).await?.map_err(io::Error::other)
            }
        }
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot>, io::Error> {
        self.snapshot()
    }
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachine {
    type SnapshotData = StoreSnapshot;

    async fn build_snapshot(&mut self) -> Result<RaftSnapshot, io::Error> {
        self.snapshot()?.ok_or_else(|| io::Error::other("the store is empty"))
    }
}
