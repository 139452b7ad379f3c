//! Clusters in one process, whose clock stands still. The node with the lowest id leads the metadata.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use stead_collections::{
    ClusterAccess, CollectionOptions, Collections, Message, RedbStorage, Reply, Role, Roster,
};
use stead_model::{NodeId, Random, RoundTrip};
use tokio::task::JoinHandle;

#[derive(Default)]
pub struct TestCluster {
    pub nodes: BTreeSet<NodeId>,
    pub options: CollectionOptions,
    pub round_trip: RoundTrip,
    /// The nodes whose metadata has no collection.
    pub without_types: Mutex<BTreeSet<NodeId>>,
    /// The nodes that no other node calls, because they seem to be down.
    pub suspected: Mutex<BTreeSet<NodeId>>,
    pub roster: Mutex<Roster>,
    pub running: Mutex<BTreeMap<NodeId, Arc<Collections>>>,
}

struct Access {
    cluster: Arc<TestCluster>,
    node: NodeId,
    random: Mutex<Random>,
}

impl TestCluster {
    pub fn start(
        self: &Arc<Self>,
        node: NodeId,
        directory: &Path,
        role: Role,
        seed: u64,
    ) -> (Arc<Collections>, JoinHandle<()>) {
        let access = Access { cluster: Arc::clone(self), node, random: Random::new(seed).into() };
        let storage = Box::new(RedbStorage::open(directory));
        let (collections, run) = Collections::open(storage, Arc::new(access), self.options.clone());
        collections.set_role(role);
        self.running.lock().insert(node, Arc::clone(&collections));
        (collections, tokio::spawn(run))
    }
}

impl ClusterAccess for Access {
    fn own_id(&self) -> NodeId {
        self.node
    }

    fn now_ms(&self) -> u64 {
        1_000
    }

    fn random(&self) -> u64 {
        self.random.lock().next_u64()
    }

    fn round_trip(&self) -> RoundTrip {
        self.cluster.round_trip
    }

    fn has_collections(&self) -> bool {
        !self.cluster.without_types.lock().contains(&self.node)
    }

    fn alive_peers(&self) -> BTreeSet<NodeId> {
        let (running, suspected) = (self.cluster.running.lock(), self.cluster.suspected.lock());
        running
            .keys()
            .copied()
            .filter(|node| *node != self.node && !suspected.contains(node))
            .collect()
    }

    fn departed(&self) -> BTreeSet<NodeId> {
        BTreeSet::new()
    }

    fn nodes(&self) -> BoxFuture<'_, BTreeSet<NodeId>> {
        Box::pin(async { self.cluster.nodes.clone() })
    }

    fn call(&self, to: NodeId, message: Message) -> BoxFuture<'_, Option<Reply>> {
        Box::pin(async move {
            tokio::time::sleep(self.cluster.round_trip.0).await;
            let receiver = self.cluster.running.lock().get(&to).cloned()?;
            Some(receiver.handle(self.node, message).await)
        })
    }

    fn recorded_roster(&self) -> BoxFuture<'_, Option<Roster>> {
        let leads = self.cluster.nodes.first() == Some(&self.node);
        Box::pin(async move { leads.then(|| self.cluster.roster.lock().clone()) })
    }

    fn record_roster(&self, _: u64, roster: Roster) -> BoxFuture<'_, bool> {
        *self.cluster.roster.lock() = roster;
        Box::pin(async { true })
    }
}
