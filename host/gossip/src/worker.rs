//! The gossip thread: reads the socket, takes commands, and drives the protocol's timers.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;
use stead_model::{ClusterId, NodeId};
use tokio::{
    io::Interest,
    runtime::{Builder, Runtime},
    sync::{broadcast, mpsc, oneshot},
    time::Instant,
};

use crate::{
    counters::Counters,
    delay_line::DelayLine,
    error::{EnterError, GossipError, IdentifyError},
    events::{IdentifiedNode, MemberList, MembershipEvent, SequencedEvent},
    sessions::{Received, Sessions},
    swim::{Action, Input, Swim},
};

/// Larger than any valid packet, so that oversized datagrams are recognized.
const BUFFER_BYTES: usize = 2_048;

/// The limit of datagrams that are read before timers and commands get a turn. It exceeds what a
/// socket usually buffers.
const READS_MAX: usize = 1_024;

/// The limit of callers that wait for the node at an address.
const IDENTIFY_CALLERS_MAX: usize = 256;

/// The delay after the socket failed.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// The least time between two warnings about unauthenticated datagrams.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

type IdentifyReply = oneshot::Sender<Result<IdentifiedNode, IdentifyError>>;

/// A command to the thread; see the methods of [`Gossip`](crate::Gossip).
#[derive(Debug)]
pub(crate) enum Command {
    Join(Vec<SocketAddr>),
    Identify { address: SocketAddr, reply: IdentifyReply },
    SendBootstrap { to: SocketAddr, body: Vec<u8> },
    ProbeNow(NodeId),
    Enter { cluster: ClusterId, reply: oneshot::Sender<Result<(), EnterError>> },
    Leave { reply: oneshot::Sender<()> },
    Block(BTreeSet<SocketAddr>),
}

/// The state that the thread publishes.
#[derive(Debug, Clone)]
pub(crate) struct Published {
    pub(crate) members: Arc<MemberList>,
    pub(crate) counters: Counters,
    pub(crate) is_running: bool,
}

#[derive(Debug)]
pub(crate) struct Shared(Mutex<Published>);

impl Shared {
    pub(crate) fn new(published: Published) -> Self {
        Self(Mutex::new(published))
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Published) -> T) -> T {
        read(&self.0.lock())
    }

    fn write(&self, write: impl FnOnce(&mut Published)) {
        write(&mut self.0.lock());
    }

    pub(crate) fn members(&self) -> Arc<MemberList> {
        self.read(|published| Arc::clone(&published.members))
    }
}

pub(crate) struct Worker {
    runtime: Runtime,
    state: State,
    socket: UdpSocket,
    commands: mpsc::Receiver<Command>,
}

struct State {
    swim: Swim,
    /// `None` without a secret.
    sessions: Option<Sessions>,
    warned_at: Option<Instant>,
    delay_line: DelayLine,
    /// A duplicate of the runtime's socket. It can be read before the timers are checked, also if
    /// the runtime has not noticed new data yet.
    socket: UdpSocket,
    /// An IPv6 socket knows IPv4 nodes by mapped addresses, such as `::ffff:10.0.0.1`. The protocol
    /// must not see these, because nodes advertise the plain form.
    is_ipv6: bool,
    events: broadcast::Sender<SequencedEvent>,
    shared: Arc<Shared>,
    identify_callers: BTreeMap<SocketAddr, Vec<IdentifyReply>>,
    leave_callers: Vec<oneshot::Sender<()>>,
    has_left: bool,
    blocked: BTreeSet<SocketAddr>,
    started: Instant,
}

/// Publishes the end of the thread, also after a panic.
struct StoppedOnDrop(Arc<Shared>);

impl Drop for StoppedOnDrop {
    fn drop(&mut self) {
        self.0.write(|published| published.is_running = false);
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SocketState {
    Empty,
    HasMore,
    Failed,
}

enum Wakeup {
    /// The socket is readable, or a timer is due.
    Work,
    Command(Command),
    /// All handles were dropped.
    Closed,
}

impl Worker {
    pub(crate) fn new(
        swim: Swim,
        sessions: Option<Sessions>,
        delay_line: DelayLine,
        socket: UdpSocket,
        commands: mpsc::Receiver<Command>,
        events: broadcast::Sender<SequencedEvent>,
        shared: Arc<Shared>,
    ) -> Result<Self, GossipError> {
        socket.set_nonblocking(true).map_err(GossipError::start)?;
        let duplicate = socket.try_clone().map_err(GossipError::start)?;
        let mut runtime = Builder::new_current_thread();
        let runtime = runtime.enable_io().enable_time().build().map_err(GossipError::start)?;
        let state = State {
            swim,
            sessions,
            warned_at: None,
            delay_line,
            socket: duplicate,
            is_ipv6: socket.local_addr().map_err(GossipError::start)?.is_ipv6(),
            events,
            shared,
            identify_callers: BTreeMap::new(),
            leave_callers: Vec::new(),
            has_left: false,
            blocked: BTreeSet::new(),
            started: Instant::now(),
        };
        Ok(Self { runtime, state, socket, commands })
    }

    pub(crate) fn run(self) {
        let Self { runtime, state, socket, commands } = self;
        let _stopped = StoppedOnDrop(Arc::clone(&state.shared));
        if let Err(error) = runtime.block_on(state.run(socket, commands)) {
            tracing::error!(%error, "gossip has stopped: its socket failed");
        }
    }
}

impl State {
    async fn run(
        mut self,
        socket: UdpSocket,
        mut commands: mpsc::Receiver<Command>,
    ) -> io::Result<()> {
        let socket = tokio::net::UdpSocket::from_std(socket)?;
        let mut socket_state = SocketState::Empty;
        while !self.has_left {
            let wakeup = match socket_state {
                SocketState::Empty | SocketState::Failed => {
                    self.wait(&socket, &mut commands).await?
                }
                SocketState::HasMore => match commands.try_recv() {
                    Ok(command) => Wakeup::Command(command),
                    Err(mpsc::error::TryRecvError::Empty) => Wakeup::Work,
                    Err(mpsc::error::TryRecvError::Disconnected) => Wakeup::Closed,
                },
            };
            // Datagrams come before timers: after a suspension, responses that have arrived
            // meanwhile must count.
            socket_state = self.read_socket();
            self.handle_delayed_datagrams();
            match wakeup {
                Wakeup::Closed => break,
                Wakeup::Command(command) => self.handle_command(command),
                Wakeup::Work => {}
            }
            if socket_state == SocketState::Failed {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            let now = self.now();
            if self.swim.next_deadline().is_some_and(|deadline| deadline <= now) {
                self.handle_input(Input::Tick);
            }
            self.publish_state();
        }
        Ok(())
    }

    async fn wait(
        &self,
        socket: &tokio::net::UdpSocket,
        commands: &mut mpsc::Receiver<Command>,
    ) -> io::Result<Wakeup> {
        let deadline =
            self.swim.next_deadline().into_iter().chain(self.delay_line.next_due()).min();
        let at = self.started + deadline.unwrap_or_default();
        tokio::select! {
            ready = socket.readable() => {
                ready?;
                // Clears the readiness. The duplicate socket is read until it is empty.
                let would_block = || Err::<(), _>(io::ErrorKind::WouldBlock.into());
                match socket.try_io(Interest::READABLE, would_block) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    other => other?,
                }
                Ok(Wakeup::Work)
            }
            command = commands.recv() => Ok(command.map_or(Wakeup::Closed, Wakeup::Command)),
            () = tokio::time::sleep_until(at), if deadline.is_some() => Ok(Wakeup::Work),
        }
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn read_socket(&mut self) -> SocketState {
        let mut buffer = [0; BUFFER_BYTES];
        for _ in 0..READS_MAX {
            match self.socket.recv_from(&mut buffer).map(|(length, from)| (length, unmapped(from)))
            {
                Ok((_, from)) if self.blocked.contains(&from) => {}
                Ok((length, from)) => {
                    let bytes = buffer.get(..length).unwrap_or_default();
                    let now = self.now();
                    if let Some(bytes) =
                        self.delay_line.receive(from, bytes, now, SystemTime::now())
                    {
                        self.handle_datagram(from, bytes);
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return SocketState::Empty;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => {
                    tracing::debug!(%error, "can't receive a datagram");
                    return SocketState::Failed;
                }
            }
        }
        SocketState::HasMore
    }

    fn handle_delayed_datagrams(&mut self) {
        let now = self.now();
        while let Some((from, bytes)) = self.delay_line.pop_due(now) {
            if !self.blocked.contains(&from) {
                self.handle_datagram(from, &bytes);
            }
        }
    }

    fn handle_datagram(&mut self, from: SocketAddr, bytes: &[u8]) {
        let Some(sessions) = &mut self.sessions else {
            return self.handle_input(Input::Datagram { from, bytes });
        };
        match sessions.receive(from, bytes) {
            Received::Packet(bytes) => self.handle_input(Input::Datagram { from, bytes: &bytes }),
            Received::Send(to, datagram) => self.send(to, &datagram),
            Received::Replayed => tracing::debug!(%from, "dropped a replayed datagram"),
            Received::Unauthenticated => {
                if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                    self.warned_at = Some(Instant::now());
                    tracing::warn!(%from, "dropped a datagram whose sender lacks this node's cluster.secret");
                }
            }
        }
    }

    fn send(&self, to: SocketAddr, datagram: &[u8]) {
        let destination = match to {
            SocketAddr::V4(to) if self.is_ipv6 => (to.ip().to_ipv6_mapped(), to.port()).into(),
            SocketAddr::V4(_) | SocketAddr::V6(_) => to,
        };
        let datagram = self.delay_line.label(datagram, SystemTime::now());
        // The protocol tolerates lost datagrams.
        if !self.blocked.contains(&to)
            && let Err(error) = self.socket.send_to(&datagram, destination)
        {
            tracing::debug!(%error, %to, "can't send a datagram");
        }
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Join(addresses) => self.handle_input(Input::Join { addresses: &addresses }),
            Command::SendBootstrap { to, body } => {
                self.handle_input(Input::SendBootstrap { to, body: &body });
            }
            Command::ProbeNow(node) => self.handle_input(Input::ProbeNow { node }),
            Command::Block(addresses) => self.blocked = addresses,
            Command::Enter { cluster, reply } => {
                let result = self.swim.enter(cluster, self.now());
                let _ = reply.send(result.map(|actions| self.carry_out(actions)));
            }
            Command::Leave { reply } => {
                self.leave_callers.push(reply);
                self.handle_input(Input::Leave);
            }
            Command::Identify { address, reply } => {
                let callers: usize = self.identify_callers.values().map(Vec::len).sum();
                if callers >= IDENTIFY_CALLERS_MAX {
                    let _ = reply.send(Err(GossipError::Busy.into()));
                    return;
                }
                self.identify_callers.entry(address).or_default().push(reply);
                self.handle_input(Input::Identify { address });
            }
        }
    }

    fn handle_input(&mut self, input: Input<'_>) {
        let actions = self.swim.handle(input, self.now());
        self.carry_out(actions);
    }

    fn carry_out(&mut self, actions: Vec<Action>) {
        // The member list is published before the events that it includes; see
        // `Subscription::next`.
        if actions.iter().any(|action| matches!(action, Action::Publish(_))) {
            let members = self.swim.members();
            self.shared.write(|published| published.members = members);
        }
        for action in actions {
            match action {
                Action::Send { to, bytes } => {
                    let datagram = match &mut self.sessions {
                        Some(sessions) => sessions.send(to, bytes),
                        None => bytes,
                    };
                    self.send(to, &datagram);
                }
                Action::Publish(event) => self.publish(event),
            }
        }
    }

    fn publish(&mut self, event: SequencedEvent) {
        match &event.event {
            MembershipEvent::Identified { address, cluster, identity } => {
                let node = IdentifiedNode { cluster: *cluster, identity: Arc::clone(identity) };
                self.reply_identify(address, &Ok(node));
            }
            MembershipEvent::NoResponse { address } => {
                self.reply_identify(address, &Err(IdentifyError::NoResponse { address: *address }));
            }
            MembershipEvent::Left => {
                self.has_left = true;
                self.leave_callers.drain(..).for_each(|reply| {
                    let _ = reply.send(());
                });
            }
            MembershipEvent::Incompatible { message, .. } => tracing::warn!("{message}"),
            MembershipEvent::DuplicateNode(other) => tracing::error!(
                "another process, at {}, uses this node's id, because a data directory was copied; \
                 stop one of the two and start it with an empty data directory",
                other.gossip
            ),
            MembershipEvent::Paused { at_least } => tracing::warn!(
                milliseconds = at_least.as_millis(),
                "this node was suspended or got no processor time"
            ),
            event @ (MembershipEvent::Joined(_)
            | MembershipEvent::BootstrapMessage { .. }
            | MembershipEvent::Restarted(_)
            | MembershipEvent::Suspected(_)
            | MembershipEvent::Refuted(_)
            | MembershipEvent::Down(_)
            | MembershipEvent::Rejoined(_)
            | MembershipEvent::Defunct) => tracing::debug!(?event, "membership event"),
        }
        // Without subscribers the event is discarded.
        let _ = self.events.send(event);
    }

    fn reply_identify(
        &mut self,
        address: &SocketAddr,
        result: &Result<IdentifiedNode, IdentifyError>,
    ) {
        for reply in self.identify_callers.remove(address).unwrap_or_default() {
            let _ = reply.send(result.clone());
        }
    }

    /// Publishes counters and members. Entering a cluster changes the list without an event.
    fn publish_state(&mut self) {
        let (members, counters) = (self.swim.members(), *self.swim.counters());
        self.shared.write(|published| {
            published.members = members;
            published.counters = counters;
        });
    }
}

fn unmapped(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}
