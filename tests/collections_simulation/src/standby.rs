//! A standby. Its relay pulls cuts and the collections from any node of the primary, and its other nodes pull from the relay.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use stead_collections::Roster;
use stead_crdt::{Dot, State, Writer};
use stead_model::NodeId;
use tokio::time::{Instant, timeout};

use crate::{
    effects::{Partition, Pending},
    network::Access,
    world::{Cluster, World},
};

/// The longest pause between two pulls of a node.
const PAUSE_MS_MAX: u64 = 400;
/// A pull that takes longer is cancelled.
const PULL_TIMEOUT: Duration = Duration::from_secs(1);

/// The primary's logs at one time.
pub(crate) struct Cut {
    pub taken_at: Instant,
    pub partitions: Vec<Pending>,
    pub roster: Roster,
    /// The last dot of each writer that a majority has.
    confirmed: Vec<Dot>,
    /// See [`Ledger::losses`](crate::ledger::Ledger).
    losses: u64,
}

#[derive(Clone)]
pub(crate) struct Standby {
    pub world: Arc<World>,
    pub partitions: Vec<Arc<Partition>>,
}

impl Standby {
    /// Lets the present nodes of the standby follow, for ever.
    pub async fn follow(&self) {
        let nodes = Vec::from_iter(self.world.lock().standby.keys().copied());
        let relay = parking_lot::Mutex::new(nodes.first().copied());
        let follow = async |node: &NodeId| {
            loop {
                self.world.pause(PAUSE_MS_MAX).await;
                let source = *relay.lock();
                let is_pulled = match source.filter(|relay| relay != node) {
                    Some(relay) => self.pull_from_relay(*node, relay).await,
                    None => self.pull_from_primary(*node).await,
                };
                let one_in = if is_pulled.is_some() { 100 } else { 8 };
                if self.world.lock().random.one_in(one_in) {
                    *relay.lock() = Some(*node);
                }
            }
        };
        join_all(nodes.iter().map(follow)).await;
    }

    /// `None` if the pull fails.
    pub async fn pull_from_primary(&self, node: NodeId) -> Option<()> {
        let partitions = self.partitions.iter().map(|partition| partition.pending()).collect();
        let cut = self.world.lock().take_cut(partitions);
        self.pull(node, Arc::new(cut), || self.world.lock().any_node()).await
    }

    async fn pull_from_relay(&self, node: NodeId, relay: NodeId) -> Option<()> {
        let cut = self.world.lock().standby.get(&relay)?.cut.clone()?;
        self.pull(node, cut, || relay).await
    }

    async fn pull(&self, node: NodeId, cut: Arc<Cut>, source: impl Fn() -> NodeId) -> Option<()> {
        let process = self.world.lock().process(node)?.clone();
        let access = &Access { world: Arc::clone(&self.world), node, process: process.id };
        let pull = process.collections.follow_source(|request| {
            let source = source();
            async move { access.pull(source, &request).await.ok_or("no reply") }
        });
        timeout(PULL_TIMEOUT, pull).await.ok()?.ok()?;
        let state = process.collections.state().expect("a follower has a copy after a pull");
        let cluster = &mut *self.world.lock();
        cluster.is_running(node, process.id).then_some(())?;
        if !cluster.ledger.has_outdated_copies && cluster.ledger.losses == cut.losses {
            let missing = cut.confirmed.iter().find(|dot| !state.version().contains(**dot));
            assert_eq!(missing, None, "a follower has all that a majority had at its cut");
        }
        let machine = cluster.standby.get_mut(&node)?;
        machine.state = state;
        if machine.cut.as_ref().is_none_or(|own| own.taken_at <= cut.taken_at) {
            machine.cut = Some(cut);
        }
        Some(())
    }

    /// Whether all nodes of the standby have this copy.
    pub fn has(&self, state: &State) -> bool {
        let cluster = self.world.lock();
        cluster.standby.values().all(|machine| machine.state == *state)
    }
}

impl Cluster {
    pub fn take_cut(&mut self, partitions: Vec<Pending>) -> Cut {
        let mut numbers = BTreeMap::<Writer, Vec<u64>>::new();
        for machine in self.machines.values_mut() {
            machine.refresh();
            let dots = machine.state.version().dots();
            dots.for_each(|dot| numbers.entry(dot.writer).or_default().push(dot.number));
        }
        let confirmed = numbers.into_iter().filter_map(|(writer, mut numbers)| {
            numbers.sort_unstable();
            Some(Dot { writer, number: *numbers.iter().rev().nth(self.machines.len() / 2)? })
        });
        let (confirmed, losses) = (confirmed.collect(), self.ledger.losses);
        Cut { taken_at: Instant::now(), partitions, roster: self.roster(), confirmed, losses }
    }
}
