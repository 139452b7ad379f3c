//! Finds the cluster of a node without data, or creates one with other such nodes.
//!
//! The protocol is in `stead-bootstrap`. Here are its inputs and outputs: seeds are resolved and
//! queried, messages travel by gossip, and the acceptor state is stored.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use stead_bootstrap::{
    ADDRESSES_MAX, Action, Bootstrap, Envelope, Input, ResolvedSeeds, Seed, SeedResolver, Settings,
    WaitingFor,
};
use stead_gossip::{Gossip, GossipError, MembershipEvent, SequencedEvent, Update};
use stead_model::{ClusterId, NodeId};
use tokio::time::Instant;

use super::{
    cluster_file::{self, ClusterFile},
    error::JoinError,
    state::MembershipState,
};

const DISCOVERY_INTERVAL: Duration = Duration::from_millis(250);
/// How long resolved seeds are reused.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(1);
/// The time until the node first logs what it waits for, and between later logs.
const FIRST_REPORT_DELAY: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// The most nodes without a cluster whose addresses are stored.
const NODES_MAX: usize = 4 * ADDRESSES_MAX;

/// Finds or creates the cluster.
pub struct ClusterDiscovery {
    pub gossip: Gossip,
    pub resolver: SeedResolver,
    pub state: Arc<MembershipState>,
    pub seeds: Vec<Seed>,
    pub settings: Settings,
    /// The directory of the acceptor state.
    pub directory: PathBuf,
}

/// The nodes at the seeds' addresses.
#[derive(Default)]
struct Discovery {
    clusters: BTreeSet<ClusterId>,
    /// The other nodes that are in no cluster.
    unclustered: BTreeMap<NodeId, SocketAddr>,
}

impl ClusterDiscovery {
    /// Waits until there is a cluster for this node.
    ///
    /// # Errors
    /// If the acceptor state can't be stored, or gossip stopped.
    pub async fn run(self) -> Result<ClusterFile, JoinError> {
        let directory = self.directory.clone();
        let acceptor =
            tokio::task::spawn_blocking(move || cluster_file::load_acceptor(&directory)).await??;
        let mut protocol = Bootstrap::new(self.settings, acceptor, rand::random());
        let started_at = Instant::now();
        let (_, mut updates) = self.gossip.subscribe();
        let mut addresses = BTreeMap::new();
        let mut seeds: Option<(Instant, ResolvedSeeds)> = None;
        let mut report_at = started_at + FIRST_REPORT_DELAY;
        loop {
            let discovery = {
                let discovery = self.discover(&mut seeds);
                tokio::pin!(discovery);
                loop {
                    let update = tokio::select! {
                        discovery = &mut discovery => break discovery,
                        update = updates.next() => update.ok_or(GossipError::Stopped)?,
                    };
                    let Some((from, envelope)) = bootstrap_message(update) else { continue };
                    if addresses.len() < NODES_MAX {
                        addresses.insert(envelope.from, from);
                    }
                    let actions = protocol.handle(Input::Received(envelope), started_at.elapsed());
                    if let Some(file) = self.execute(actions, &addresses).await? {
                        return Ok(file);
                    }
                }
            };
            let unclustered = discovery.unclustered.keys().copied().collect();
            addresses = discovery.unclustered;
            protocol.set_creation_requested(self.state.is_creation_requested());
            let input = Input::Discovered { clusters: discovery.clusters, unclustered };
            let actions = protocol.handle(input, started_at.elapsed());
            if let Some(file) = self.execute(actions, &addresses).await? {
                return Ok(file);
            }
            if Instant::now() >= report_at {
                report_at = Instant::now() + REPORT_INTERVAL;
                self.report(protocol.waiting_for(), seeds.as_ref().map(|(_, seeds)| seeds));
            }
        }
    }

    /// Executes the protocol's actions. Returns the cluster if the protocol has ended.
    async fn execute(
        &self,
        actions: Vec<Action>,
        addresses: &BTreeMap<NodeId, SocketAddr>,
    ) -> Result<Option<ClusterFile>, JoinError> {
        for action in actions {
            match action {
                Action::Persist(state) => {
                    let directory = self.directory.clone();
                    let store = move || cluster_file::store_acceptor(&state, &directory);
                    tokio::task::spawn_blocking(store).await??;
                }
                Action::Send(envelope) => {
                    if let Some(to) = addresses.get(&envelope.to)
                        && let Err(error) = self.gossip.send_bootstrap(*to, envelope.encode())
                    {
                        // Like a lost packet: the protocol repeats the message.
                        tracing::debug!(%error, "a bootstrap message was not sent");
                    }
                }
                Action::Join(cluster) => {
                    return Ok(Some(ClusterFile { cluster, is_creating: false }));
                }
                Action::Create(cluster) => {
                    return Ok(Some(ClusterFile { cluster, is_creating: true }));
                }
            }
        }
        Ok(None)
    }

    /// Queries all seed addresses, at most once per [`DISCOVERY_INTERVAL`].
    async fn discover(&self, seeds: &mut Option<(Instant, ResolvedSeeds)>) -> Discovery {
        if seeds.is_some() {
            tokio::time::sleep(DISCOVERY_INTERVAL).await;
        }
        if seeds.as_ref().is_none_or(|(at, _)| at.elapsed() >= RESOLVE_INTERVAL) {
            *seeds = Some((Instant::now(), self.resolver.resolve(&self.seeds).await));
        }
        let addresses = seeds.iter().flat_map(|(_, seeds)| seeds.addresses.iter().copied());
        let queries = addresses.map(|address| async move {
            Some((address, self.gossip.identify(address).await.ok()?))
        });
        let mut discovery = Discovery::default();
        for (address, found) in futures::future::join_all(queries).await.into_iter().flatten() {
            match found.cluster {
                Some(cluster) => _ = discovery.clusters.insert(cluster),
                None => _ = discovery.unclustered.insert(found.identity.node, address),
            }
        }
        if discovery.clusters.len() > 1 {
            let clusters = discovery.clusters.len();
            tracing::warn!(clusters, "the seeds belong to several clusters; check cluster.seeds");
        }
        discovery.unclustered.remove(&self.settings.node);
        discovery
    }

    /// Logs what the node waits for.
    fn report(&self, waiting_for: WaitingFor, seeds: Option<&ResolvedSeeds>) {
        let expected_nodes = self.settings.expected_nodes;
        if let Some(seeds) = seeds {
            for (seed, error) in &seeds.unresolved {
                tracing::info!(%seed, %error, "a name in cluster.seeds has no address yet");
            }
            if seeds.dropped > 0 {
                tracing::warn!(
                    dropped = seeds.dropped,
                    "cluster.seeds has more than {ADDRESSES_MAX} addresses; the rest is ignored"
                );
            }
        }
        match waiting_for {
            WaitingFor::ClusterToJoin => tracing::info!(
                "waiting for a cluster to join; if there is none yet, `stead cluster create` creates one; otherwise check cluster.seeds and cluster.secret"
            ),
            WaitingFor::Majority { responding } => tracing::info!(
                responding,
                expected_nodes,
                "waiting for a majority of the expected nodes to create a cluster"
            ),
            WaitingFor::AllNodes { responding, waited } => tracing::info!(
                responding,
                expected_nodes,
                waited_s = waited.as_secs(),
                grace_s = self.settings.grace.as_secs(),
                "waiting for the remaining expected nodes; after cluster.bootstrap-grace the \
                 majority creates a cluster without them"
            ),
            WaitingFor::EqualSettings { node, expected_nodes: other } => tracing::warn!(
                node = %node.short(),
                expected_nodes,
                other,
                "the nodes have different settings of cluster.expected-nodes and can't create a \
                 cluster; use the same number everywhere"
            ),
            WaitingFor::Creator(node) => tracing::warn!(
                %node,
                "waiting for the node that was chosen to create the cluster; if its disk is lost, \
                 stop these nodes, delete their data directories, which have no data yet, and \
                 start them again"
            ),
            WaitingFor::Agreement => tracing::info!("the nodes are agreeing on a new cluster"),
        }
    }
}

fn bootstrap_message(update: Update) -> Option<(SocketAddr, Envelope)> {
    match update {
        Update::Event(SequencedEvent {
            event: MembershipEvent::BootstrapMessage { from, body },
            ..
        }) => Envelope::decode(&body).map(|envelope| (from, envelope)),
        // The protocol repeats messages that were missed.
        Update::Event(_) | Update::Lagged(_) => None,
    }
}

const _: () = assert!(ADDRESSES_MAX <= stead_gossip::SEEDS_MAX, "gossip accepts all addresses");
const _: () = assert!(
    stead_bootstrap::MESSAGE_BYTES_MAX <= stead_gossip::BOOTSTRAP_BYTES_MAX,
    "gossip carries every message"
);
