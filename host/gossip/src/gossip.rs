//! The gossip service of a node: the handle of its thread, and subscriptions to its events.
//!
//! Gossip has a thread and a runtime of its own, so that guests, disk syncs and busy workers can't
//! delay it. It never waits for readers: a slow reader loses events and gets the current member
//! list instead.

use std::{
    collections::BTreeSet,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    thread::JoinHandle,
    time::Duration,
};

use stead_auth::Secret;
use stead_model::{ClusterId, LinkDelays, NodeId};
use tokio::{
    sync::{broadcast, mpsc, oneshot},
    time::timeout,
};

use crate::{
    config::{Config, SEEDS_MAX},
    counters::Counters,
    delay_line::DelayLine,
    error::{GossipError, IdentifyError},
    events::{IdentifiedNode, MemberList, SequencedEvent},
    identity::Identity,
    sessions::Sessions,
    swim::Swim,
    worker::{Command, Published, Shared, Worker},
};

/// The limit of queued commands. The thread takes each within microseconds.
const COMMANDS_MAX: usize = 64;

/// The number of events that are kept for slow readers.
const EVENTS_MAX: usize = 256;

/// The time that a command may take beyond the protocol's own timeouts.
const COMMAND_ALLOWANCE: Duration = Duration::from_secs(2);

/// The options of [`Gossip::start`].
#[derive(Debug)]
pub struct GossipOptions {
    /// The configuration.
    pub config: Config,
    /// This node. Other nodes must reach [`Self::socket`] at its gossip address.
    pub identity: Identity,
    /// The node's cluster, if it is in one.
    pub cluster: Option<ClusterId>,
    /// The socket; see [`Gossip::bind`].
    pub socket: UdpSocket,
    /// The seed of all random choices. It should be random itself.
    pub seed: u64,
    /// The cluster's secret. Without it, packets are neither encrypted nor authenticated.
    pub secret: Option<Secret>,
    /// Fault injection: delays the datagrams from other regions. Older releases drop this node's datagrams then.
    pub delays: Option<LinkDelays>,
}

/// The running gossip of a node.
///
/// Clones share the same thread. When the last one is dropped, the thread stops without leaving the
/// cluster, so that other nodes have to detect the failure. Call [`Self::leave`] first.
#[derive(Debug, Clone)]
pub struct Gossip {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    /// `None` only during the drop.
    commands: Option<mpsc::Sender<Command>>,
    events: broadcast::WeakSender<SequencedEvent>,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
    leave_timeout: Duration,
    identify_timeout: Duration,
}

impl Gossip {
    /// Binds a socket for gossip. With port 0, the system chooses a port.
    ///
    /// # Errors
    /// [`GossipError::Bind`].
    pub fn bind(address: SocketAddr) -> Result<UdpSocket, GossipError> {
        UdpSocket::bind(address)
            .map_err(|cause| GossipError::Bind { address, cause: cause.to_string() })
    }

    /// Starts the thread.
    ///
    /// # Errors
    /// [`GossipError::Config`] or [`GossipError::Start`].
    pub fn start(options: GossipOptions) -> Result<Self, GossipError> {
        let GossipOptions { mut config, identity, cluster, socket, seed, secret, delays } = options;
        let sessions = secret.as_ref().map(Sessions::new);
        if sessions.is_some() {
            config.packet_bytes_max =
                config.packet_bytes_max.saturating_sub(Sessions::OVERHEAD_BYTES);
        }
        let leave_timeout = config.leave_interval * u32::from(config.leave_messages);
        let identify_timeout = config.identify_timeout;
        let swim = Swim::new(config, identity, cluster, seed, Duration::ZERO)?;
        let (commands, command_queue) = mpsc::channel(COMMANDS_MAX);
        let (events, _) = broadcast::channel(EVENTS_MAX);
        let shared = Arc::new(Shared::new(Published {
            members: swim.members(),
            counters: *swim.counters(),
            is_running: true,
        }));
        let weak_events = events.downgrade();
        let delay_line = DelayLine::new(delays);
        let worker = Worker::new(
            swim,
            sessions,
            delay_line,
            socket,
            command_queue,
            events,
            Arc::clone(&shared),
        )?;
        let thread = std::thread::Builder::new()
            .name("stead-gossip".to_owned())
            .spawn(move || worker.run())
            .map_err(GossipError::start)?;
        let inner = Inner {
            commands: Some(commands),
            events: weak_events,
            shared,
            thread: Some(thread),
            leave_timeout: leave_timeout + COMMAND_ALLOWANCE,
            identify_timeout: identify_timeout + COMMAND_ALLOWANCE,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Asks which node is at an address, and in which cluster.
    ///
    /// # Errors
    /// [`IdentifyError::NoResponse`] if no node responds within [`Config::identify_timeout`], or
    /// too many requests are pending; otherwise as for [`Self::probe_now`].
    pub async fn identify(&self, address: SocketAddr) -> Result<IdentifiedNode, IdentifyError> {
        let (reply, result) = oneshot::channel();
        self.send(Command::Identify { address, reply })?;
        match timeout(self.inner.identify_timeout, result).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(GossipError::Stopped.into()),
            Err(_) => Err(IdentifyError::NoResponse { address }),
        }
    }

    /// Enters a new or existing cluster.
    ///
    /// # Errors
    /// [`GossipError::Enter`], or as for [`Self::probe_now`].
    pub async fn enter(&self, cluster: ClusterId) -> Result<(), GossipError> {
        let (reply, result) = oneshot::channel();
        self.send(Command::Enter { cluster, reply })?;
        Ok(result.await.map_err(|_| GossipError::Stopped)??)
    }

    /// Replaces the seed addresses, at which nodes of the cluster may be found.
    ///
    /// # Errors
    /// [`GossipError::TooManySeeds`] beyond [`SEEDS_MAX`], or as for [`Self::probe_now`].
    pub fn join(&self, addresses: Vec<SocketAddr>) -> Result<(), GossipError> {
        if addresses.len() > SEEDS_MAX {
            return Err(GossipError::TooManySeeds(addresses.len()));
        }
        self.send(Command::Join(addresses))
    }

    /// Sends a message of the bootstrap protocol. The receiver gets
    /// [`MembershipEvent::BootstrapMessage`](crate::MembershipEvent::BootstrapMessage) if neither
    /// node is in a cluster. The message may be lost.
    ///
    /// # Errors
    /// As for [`Self::probe_now`].
    pub fn send_bootstrap(&self, to: SocketAddr, body: Vec<u8>) -> Result<(), GossipError> {
        self.send(Command::SendBootstrap { to, body })
    }

    /// Probes a node at once, because a connection to it broke. Without a response, the node is
    /// suspected sooner than by a regular probe. Doesn't wait for the result.
    ///
    /// # Errors
    /// [`GossipError::Stopped`] or [`GossipError::Busy`].
    pub fn probe_now(&self, node: NodeId) -> Result<(), GossipError> {
        self.send(Command::ProbeNow(node))
    }

    /// Drops all datagrams from and to these addresses, as if the network were cut. Replaces the
    /// addresses of earlier calls. Meant for testing a cluster.
    pub fn block(&self, addresses: BTreeSet<SocketAddr>) -> Result<(), GossipError> {
        self.send(Command::Block(addresses))
    }

    /// Leaves the cluster and stops the thread.
    ///
    /// # Errors
    /// As for [`Self::probe_now`].
    pub async fn leave(&self) -> Result<(), GossipError> {
        let (reply, left) = oneshot::channel();
        self.send(Command::Leave { reply })?;
        match timeout(self.inner.leave_timeout, left).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(GossipError::Stopped),
            Err(_) => Err(GossipError::Busy),
        }
    }

    /// All known nodes. Cheap: nothing is copied.
    #[must_use]
    pub fn members(&self) -> Arc<MemberList> {
        self.inner.shared.members()
    }

    /// The counters since the start.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.inner.shared.read(|published| published.counters)
    }

    /// Whether the thread is running. It stops with [`Self::leave`].
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.inner.shared.read(|published| published.is_running)
    }

    /// All known nodes, and the events from then on.
    #[must_use]
    pub fn subscribe(&self) -> (Arc<MemberList>, Subscription) {
        // The receiver comes first, so that no event is missed. Events that the list already
        // includes are skipped by their sequence numbers.
        let events = self.inner.events.upgrade().map(|events| events.subscribe());
        let members = self.members();
        let shared = Arc::clone(&self.inner.shared);
        let subscription = Subscription { events, shared, last_sequence: members.sequence };
        (members, subscription)
    }

    fn send(&self, command: Command) -> Result<(), GossipError> {
        let commands = self.inner.commands.as_ref().ok_or(GossipError::Stopped)?;
        commands.try_send(command).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => GossipError::Busy,
            mpsc::error::TrySendError::Closed(_) => GossipError::Stopped,
        })
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // Without a command sender the thread ends at once, so joining it doesn't block.
        self.commands = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the gossip thread has panicked");
        }
    }
}

/// An item of a [`Subscription`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Update {
    /// The next event.
    Event(SequencedEvent),
    /// The reader was too slow and lost events. This list includes them; later events follow.
    Lagged(Arc<MemberList>),
}

/// A reader of membership events, in order.
#[derive(Debug)]
pub struct Subscription {
    events: Option<broadcast::Receiver<SequencedEvent>>,
    shared: Arc<Shared>,
    /// The sequence number up to which the reader is informed.
    last_sequence: u64,
}

impl Subscription {
    /// Waits for the next update. Returns `None` after the last event of stopped gossip. Cancel
    /// safe.
    pub async fn next(&mut self) -> Option<Update> {
        let events = self.events.as_mut()?;
        loop {
            match events.recv().await {
                Ok(event) if event.sequence <= self.last_sequence => {}
                Ok(event) => {
                    self.last_sequence = event.sequence;
                    return Some(Update::Event(event));
                }
                Err(broadcast::error::RecvError::Lagged(_)) => {
                    // The member list is published before its events are sent. So it includes all
                    // events that are still buffered.
                    *events = events.resubscribe();
                    let members = self.shared.members();
                    self.last_sequence = self.last_sequence.max(members.sequence);
                    return Some(Update::Lagged(members));
                }
                Err(broadcast::error::RecvError::Closed) => return None,
            }
        }
    }
}
