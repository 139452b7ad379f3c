//! The state that all tasks of a transport share.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::{RwLock, RwLockWriteGuard};
use stead_model::NodeId;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    RequestHandler, TransportConfig, client::Peer, events::EventQueue, log_limiter::LogLimiter,
    server::ConnectionRegistry,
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
