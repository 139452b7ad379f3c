//! The transport of one node.

use std::{
    collections::btree_map::Entry,
    future::Future,
    net::{SocketAddr, TcpListener},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use stead_model::NodeId;
use tokio::{runtime::Handle, time::timeout};

use crate::{
    CallError, Channel, ChannelStatus, LinkReport, PeerEvents, RequestHandler, SetPeerError,
    StartError, TransportConfig,
    client::{self, Peer, PendingCall},
    events::EventQueue,
    server::listen,
    shared::Shared,
};

/// The transport of one node. It calls the node's peers and serves their requests.
///
/// Dropping it closes all connections at once; [`Transport::stop`] lets open calls complete.
pub struct Transport {
    shared: Arc<Shared>,
    runtime: Handle,
    address: SocketAddr,
}

impl Transport {
    /// Starts the transport. Its tasks run on `runtime`, which needs I/O and time enabled.
    ///
    /// # Errors
    /// If the configuration is invalid or the socket can't be used.
    pub fn start(
        config: TransportConfig,
        listener: TcpListener,
        handler: Arc<dyn RequestHandler>,
        runtime: &Handle,
    ) -> Result<(Self, PeerEvents), StartError> {
        config.check()?;
        listener.set_nonblocking(true).map_err(StartError::Listen)?;
        let address = listener.local_addr().map_err(StartError::Listen)?;
        let listener = {
            let _context = runtime.enter();
            tokio::net::TcpListener::from_std(listener).map_err(StartError::Listen)?
        };
        let queue = Arc::new(EventQueue::new(config.events_max.max(config.peers_max + 1)));
        let shared = Arc::new(Shared::new(config, handler, Arc::clone(&queue)));
        shared.tasks.spawn_on(listen(Arc::clone(&shared), listener), runtime);
        Ok((Self { shared, runtime: runtime.clone(), address }, PeerEvents { queue }))
    }

    /// The address at which this node accepts connections.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Adds a peer, or changes its address. The control channel connects at once and stays
    /// connected; the other channels connect with their first call. To another region, where
    /// connecting takes long, the channels for the log and for requests connect in advance.
    ///
    /// # Errors
    /// See [`SetPeerError`].
    pub fn set_peer(&self, node: NodeId, address: SocketAddr) -> Result<(), SetPeerError> {
        let config = &self.shared.config;
        if node == config.node {
            return Err(SetPeerError::OwnNode(node));
        }
        let mut peers = self.shared.write_peers();
        if self.shared.is_stopping() {
            return Err(SetPeerError::Stopped);
        }
        let count = peers.len();
        match peers.entry(node) {
            Entry::Occupied(peer) => peer.get().set_address(address),
            Entry::Vacant(_) if count >= config.peers_max => {
                return Err(SetPeerError::TooMany(count));
            }
            Entry::Vacant(vacant) => {
                let removed = self.shared.closing.child_token();
                let peer = Arc::new(Peer::new(node, address, &config.limits, removed));
                for channel in Channel::ALL {
                    let task = client::run(Arc::clone(&self.shared), Arc::clone(&peer), channel);
                    self.shared.tasks.spawn_on(task, &self.runtime);
                }
                vacant.insert(peer);
            }
        }
        Ok(())
    }

    /// Removes a peer. Its connections are closed, open calls fail, and its unread events are
    /// discarded. This node still serves the peer's requests.
    pub fn remove_peer(&self, node: NodeId) {
        let removed = self.shared.write_peers().remove(&node);
        if let Some(peer) = removed {
            peer.removed.cancel();
            self.shared.events.remove_peer(node);
        }
    }

    /// Sends a request and waits for the response. The request is queued before this function
    /// returns; the future only waits. So requests on one channel arrive in the order of the
    /// calls. Dropping the future cancels a request that was not sent yet.
    ///
    /// A call waits until its deadline for the first connection and for room in the window. It
    /// fails at once if the peer is known to be unreachable. The future needs a tokio runtime
    /// with time enabled.
    ///
    /// # Errors
    /// See [`CallError`].
    pub fn call(
        &self,
        node: NodeId,
        channel: Channel,
        payload: Bytes,
        deadline: Instant,
    ) -> impl Future<Output = Result<Bytes, CallError>> + Send + use<> {
        let call = self.start_call(node, channel, payload, deadline);
        async move { call?.result().await }
    }

    fn start_call(
        &self,
        node: NodeId,
        channel: Channel,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<PendingCall, CallError> {
        if self.shared.is_stopping() {
            return Err(CallError::Stopped);
        }
        let peer = self.shared.peer(node).ok_or(CallError::UnknownPeer(node))?;
        PendingCall::start(peer, channel, payload, deadline)
    }

    /// The state of a channel to a peer; `None` for unknown peers.
    #[must_use]
    pub fn channel_status(&self, node: NodeId, channel: Channel) -> Option<ChannelStatus> {
        self.shared.peer(node).map(|peer| peer.status(channel))
    }

    /// The round trips to the peers, and the traffic with each region.
    #[must_use]
    pub fn links(&self) -> LinkReport {
        self.shared.link_report()
    }

    /// The number of connections that other nodes have to this one.
    #[must_use]
    pub fn client_connections(&self) -> usize {
        self.shared.clients.connections()
    }

    /// The number of running tasks.
    #[must_use]
    pub fn tasks(&self) -> usize {
        self.shared.tasks.len()
    }

    /// Stops the transport. New calls and requests are refused at once. Open ones may complete
    /// until the timeout; then all connections are closed. Returns whether all completed.
    pub async fn stop(&self, completion_timeout: Duration) -> bool {
        self.shared.stop();
        let completed = timeout(completion_timeout, self.shared.tasks.wait()).await.is_ok();
        self.shared.close();
        self.shared.tasks.wait().await;
        completed
    }
}

impl Drop for Transport {
    fn drop(&mut self) {
        self.shared.close();
    }
}
