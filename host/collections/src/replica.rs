//! What the tasks of a copy share.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use stead_api::CollectionError;
use stead_crdt::{
    Applied, CausalContext, Delta, OutdatedCopy, Report, Roster, State, VersionVector, Write,
};
use stead_model::{NodeId, PartitionId, Term};
use tokio::{
    sync::{Notify, broadcast, mpsc, oneshot},
    time::Instant,
};

use crate::{
    ClusterAccess, CollectionOptions, Role, delta_log::DeltaLog, peers::Peers, standby::Load,
    store::Durable,
};

/// One node's copy of all collections.
pub struct Collections {
    pub(crate) own_id: NodeId,
    /// Random for each start.
    pub(crate) process_id: u64,
    pub(crate) options: CollectionOptions,
    pub(crate) cluster: Arc<dyn ClusterAccess>,
    pub(crate) published: RwLock<Arc<Published>>,
    pub(crate) inputs: mpsc::Sender<Input>,
    pub(crate) log: Mutex<DeltaLog>,
    pub(crate) peers: Mutex<Peers>,
    /// Signals a change of `published`, `peers` or `role`.
    pub(crate) progress: Notify,
    pub(crate) changes: broadcast::Sender<Changes>,
    /// The states that other nodes or backups are reading, by id, each with the time of its last use.
    pub(crate) exports: Mutex<BTreeMap<u64, (State, Instant)>>,
    /// The term and the [`Published::reloads`] for which a partition has read the updates of its earlier leaders.
    pub(crate) caught_up: Mutex<BTreeMap<PartitionId, (Term, u64)>>,
    pub(crate) role: Mutex<Role>,
    /// What a standby's node has loaded of its source's state. A pull holds the lock.
    pub(crate) load: tokio::sync::Mutex<Option<Load>>,
}

/// What is on the disk.
#[derive(Clone, Default)]
pub(crate) struct Published {
    pub durable: Durable,
    /// Why the disk can't be used.
    pub failure: Option<String>,
    /// How often the copy was replaced since the start.
    pub reloads: u64,
    pub lost_updates: u64,
}

/// The collection and the key of each change in a commit. `None` if any key may have changed.
pub(crate) type Changes = Option<Arc<[(Arc<str>, Arc<str>)]>>;

pub(crate) type WriteReply = oneshot::Sender<Result<Written, CollectionError>>;

/// Work for the committer.
pub(crate) enum Input {
    Write(Box<Write>, WriteReply),
    /// The sender says whether the work was done.
    Other(Work, oneshot::Sender<bool>),
}

pub(crate) enum Work {
    /// What another node has pushed.
    Push {
        from: NodeId,
        roster: Option<Roster>,
        deltas: Vec<(Delta, Bytes)>,
    },
    /// The state of another node.
    Join {
        from: NodeId,
        state: Box<State>,
    },
    /// What a standby's source has sent for the copy with the roster of `roster_version`.
    FollowDeltas {
        roster_version: u64,
        roster: Roster,
        deltas: Vec<(Delta, Bytes)>,
        /// The version of the source.
        held: VersionVector,
    },
    /// The state of a standby's source, which fits the roster.
    FollowCopy {
        roster: Roster,
        state: Box<State>,
    },
    Confirm(VersionVector),
    Sweep {
        keys: Vec<(Arc<str>, Arc<str>)>,
        is_in_charge: bool,
    },
    Delete {
        collection: Arc<str>,
        keys: Vec<Arc<str>>,
    },
}

/// A durable update.
pub(crate) struct Written {
    pub applied: Applied,
    pub context: Arc<(CausalContext, String)>,
    /// See [`Published::reloads`].
    pub reloads: u64,
}

impl Published {
    pub fn state(&self) -> &State {
        &self.durable.state
    }

    pub fn roster(&self) -> &Roster {
        &self.durable.roster
    }

    pub fn has_copy(&self) -> bool {
        self.failure.is_none() && self.roster().fits(self.state())
    }

    /// Whether others accept the updates that the node sends.
    pub fn is_member(&self, own_id: NodeId) -> bool {
        self.has_copy() && self.roster().members.contains_key(&own_id)
    }

    /// Why the node has no copy, or may not write.
    pub fn unavailable(&self) -> CollectionError {
        CollectionError::Unavailable(match &self.failure {
            Some(failure) => failure.clone(),
            None if self.has_copy() => {
                "this node may update collections when the metadata leader has admitted it".into()
            }
            None => "this node is loading the collections; `stead collections` lists the nodes that have them".into(),
        })
    }
}

impl Collections {
    pub(crate) fn published(&self) -> Arc<Published> {
        Arc::clone(&self.published.read())
    }

    /// The id of this node's writer. A replaced copy may lack dots of the previous id.
    pub(crate) fn writer_id(&self, reloads: u64) -> u64 {
        let has_bug = self.options.has_bug(crate::PlantedBug::DotReused);
        if has_bug { self.own_id.get() as u64 } else { self.process_id.wrapping_add(reloads) }
    }

    /// The durable state, unless the node has no copy.
    #[must_use]
    pub fn state(&self) -> Option<State> {
        Some(self.published()).filter(|copy| copy.has_copy()).map(|copy| copy.state().clone())
    }

    pub(crate) fn report(&self, published: &Published) -> Report {
        let roster_version = published.roster().version;
        if !published.has_copy() {
            let outdated = OutdatedCopy::of(published.state());
            return Report { roster_version, outdated, ..Report::default() };
        }
        Report {
            roster_version,
            version: published.state().version().clone(),
            next_history: published.state().next_history(),
            unlogged: self.log.lock().unlogged().dots().collect(),
            outdated: None,
        }
    }

    /// Waits until the committer has taken the work. Returns whether it is done and durable.
    pub(crate) async fn submit(&self, work: Work) -> bool {
        let (done, is_done) = oneshot::channel();
        self.inputs.send(Input::Other(work, done)).await.is_ok() && is_done.await == Ok(true)
    }

    /// Takes a roster, if it is later than this node's.
    pub(crate) async fn adopt(&self, roster: Roster) {
        if roster.version > self.published().roster().version {
            let (from, roster) = (self.own_id, Some(roster));
            self.submit(Work::Push { from, roster, deltas: Vec::new() }).await;
        }
    }

    /// Waits until a function of the copy and the peers has a result. `None` at the deadline.
    pub(crate) async fn wait_until<T>(
        &self,
        deadline: Instant,
        mut result: impl FnMut(&Arc<Published>, &Peers) -> Option<T>,
    ) -> Option<T> {
        loop {
            let progress = self.progress.notified();
            let published = self.published();
            let found = result(&published, &self.peers.lock());
            drop(published);
            if found.is_some() || Instant::now() >= deadline {
                return found;
            }
            let _ = tokio::time::timeout_at(deadline, progress).await;
        }
    }
}
