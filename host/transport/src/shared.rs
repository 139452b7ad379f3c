//! The state that all tasks of a transport share.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::{RwLock, RwLockWriteGuard};
use stead_model::{NodeId, Region};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    LinkReport, RequestHandler, TransportConfig, client::Peer, events::EventQueue, link::Link,
    log_limiter::LogLimiter, server::ConnectionRegistry, traffic::TrafficTable,
};

type Peers = BTreeMap<NodeId, Arc<Peer>>;

pub(crate) struct Shared {
    pub(crate) config: TransportConfig,
    pub(crate) handler: Arc<dyn RequestHandler>,
    pub(crate) events: Arc<EventQueue>,
    pub(crate) clients: Arc<ConnectionRegistry>,
    pub(crate) tasks: TaskTracker,
    /// Cancelled when this node begins to stop.
    pub(crate) stopping: CancellationToken,
    /// Cancelled when all connections have to close at once.
    pub(crate) closing: CancellationToken,
    pub(crate) refusal_warnings: LogLimiter,
    peers: RwLock<Peers>,
    traffic: TrafficTable,
    is_stopping: AtomicBool,
    connections: AtomicU64,
}

impl Shared {
    pub(crate) fn new(
        config: TransportConfig,
        handler: Arc<dyn RequestHandler>,
        events: Arc<EventQueue>,
    ) -> Self {
        Self {
            clients: Arc::new(ConnectionRegistry::new(config.server_connections_max)),
            config,
            handler,
            events,
            tasks: TaskTracker::new(),
            stopping: CancellationToken::new(),
            closing: CancellationToken::new(),
            refusal_warnings: LogLimiter::default(),
            peers: RwLock::default(),
            traffic: TrafficTable::default(),
            is_stopping: AtomicBool::new(false),
            connections: AtomicU64::new(1),
        }
    }

    pub(crate) fn peer(&self, node: NodeId) -> Option<Arc<Peer>> {
        self.peers.read().get(&node).cloned()
    }

    pub(crate) fn write_peers(&self) -> RwLockWriteGuard<'_, Peers> {
        self.peers.write()
    }

    /// Creates the link of a connection whose handshake has succeeded.
    pub(crate) fn link(&self, node: NodeId, region: Option<Region>, is_compressed: bool) -> Link {
        Link {
            node,
            is_compressed,
            counters: self.traffic.counters(region.clone()),
            delay: self.config.delay_to(region.as_ref()),
            blocked: self.config.blocked.clone(),
            region,
        }
    }

    pub(crate) fn link_report(&self) -> LinkReport {
        let peers = self.peers.read().values().map(|peer| peer.link()).collect();
        LinkReport { peers, traffic: self.traffic.read() }
    }

    /// The number of this node's next connection.
    pub(crate) fn next_connection(&self) -> u64 {
        self.connections.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// Refuses new peers, calls and requests. Open calls may still complete.
    pub(crate) fn stop(&self) {
        {
            // With this lock held, no peer is being added by a caller that saw the old state.
            let _peers = self.write_peers();
            self.is_stopping.store(true, Ordering::Release);
        }
        self.stopping.cancel();
        self.peers.read().values().for_each(|peer| peer.drain());
        self.tasks.close();
    }

    /// Closes all connections at once.
    pub(crate) fn close(&self) {
        self.stop();
        self.closing.cancel();
        self.events.close();
        self.write_peers().clear();
    }
}
