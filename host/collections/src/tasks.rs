//! Opens a copy, and runs its tasks.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use stead_crdt::VersionVector;
use tokio::{
    sync::{broadcast, mpsc},
    task::{AbortHandle, JoinSet},
    time::Instant,
};

use crate::{
    ClusterAccess, CollectionOptions, Collections, Role, Storage,
    committer::Committer,
    delta_log::{DeltaLog, LoggedDelta},
    peers::Peers,
    replica::{Published, Work},
    store::{Loaded, Store},
};

/// The most inputs that wait for the committer. Further callers wait until their deadline.
const INPUTS_MAX: usize = 2_048;
/// A follower that is behind by so many commits starts again with a listing.
const CHANGES_MAX: usize = 1_024;
/// How often the lists of nodes are read.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often a node stores which updates a majority has.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(1);

impl Collections {
    /// Reads the copy from its storage, and blocks meanwhile. Nothing changes until the returned task runs.
    ///
    /// If the storage can't be read, all requests fail with the reason.
    pub fn open(
        storage: Box<dyn Storage>,
        cluster: Arc<dyn ClusterAccess>,
        options: CollectionOptions,
    ) -> (Arc<Self>, BoxFuture<'static, ()>) {
        let (mut store, own_id) = (Store::new(storage, options.clone()), cluster.own_id());
        let loaded = store
            .load()
            .inspect_err(|error| tracing::error!(%error, "this node serves no collections"));
        let failure = loaded.as_ref().err().map(ToString::to_string);
        let Loaded { mut durable, base, deltas } = loaded.unwrap_or_default();
        if durable.roster.members.is_empty() && durable.roster.fits(&durable.state) {
            // A restore has written the copy, before the node had its id.
            durable.roster.members.insert(own_id, 0);
        }
        let mut log = DeltaLog::default();
        log.skip(&VersionVector::default(), &base);
        deltas
            .into_iter()
            .for_each(|(delta, bytes)| log.push(LoggedDelta::new(&delta, bytes), usize::MAX));
        log.enter(durable.state.version().epoch());
        let next = Published { durable, failure, ..Published::default() };
        let (inputs, received) = mpsc::channel(INPUTS_MAX);
        let replica = Arc::new(Self {
            own_id,
            process_id: cluster.random(),
            options,
            cluster,
            published: Arc::new(next.clone()).into(),
            inputs,
            log: log.into(),
            peers: Default::default(),
            progress: Default::default(),
            changes: broadcast::Sender::new(CHANGES_MAX),
            exports: Default::default(),
            caught_up: Default::default(),
            role: Role::Primary { promotions: 0 }.into(),
            load: Default::default(),
        });
        let (committer, this) =
            (Committer { replica: Arc::clone(&replica), store, next }, Arc::clone(&replica));
        let run = async move {
            let mut tasks = JoinSet::new();
            tasks.spawn(committer.run(received));
            let others = async {
                tokio::join!(
                    this.follow_nodes(),
                    this.load_states(),
                    this.coordinate(),
                    this.sweep()
                )
            };
            tokio::join!(this.watch(tasks), others);
        };
        (replica, Box::pin(run))
    }

    /// Reports it if the committer panics.
    async fn watch(&self, mut committer: JoinSet<()>) {
        if let Some(Err(error)) = committer.join_next().await {
            let failure = Some(format!("the collections have failed: {error}; restart the node"));
            *self.published.write() = Arc::new(Published { failure, ..Published::default() });
            self.progress.notify_waiters();
        }
    }

    /// Runs a replication to each node that is alive, except on a standby.
    async fn follow_nodes(self: &Arc<Self>) {
        let (mut tasks, mut running) = (JoinSet::new(), BTreeMap::<_, AbortHandle>::new());
        let mut confirmed_at = Instant::now();
        loop {
            if self.role() == Role::Following {
                running.clear();
                tasks.shutdown().await;
                let mut peers = self.peers.lock();
                *peers = Peers { round: peers.round, ..Peers::default() };
            } else if self.is_in_use() {
                let (nodes, alive) = (self.cluster.nodes().await, self.cluster.alive_peers());
                running
                    .extract_if(.., |node, _| !alive.contains(node))
                    .for_each(|(_, task)| task.abort());
                for node in &alive {
                    running
                        .entry(*node)
                        .or_insert_with(|| tasks.spawn(Arc::clone(self).replicate_to(*node)));
                }
                while tasks.try_join_next().is_some() {}
                let published = self.published();
                let (members, mut peers) = (&published.roster().members, self.peers.lock());
                peers.known.retain(|node, _| alive.contains(node) || members.contains_key(node));
                peers.forgotten.retain(|node| members.contains_key(node));
                if std::mem::replace(&mut peers.nodes, nodes) != peers.nodes {
                    self.progress.notify_waiters();
                }
            }
            if confirmed_at.elapsed() >= CONFIRM_INTERVAL {
                confirmed_at = Instant::now();
                let published = self.published();
                let confirmed = self.confirmed(&published);
                if published.has_copy() && confirmed != published.durable.confirmed {
                    drop(published);
                    self.submit(Work::Confirm(confirmed)).await;
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
