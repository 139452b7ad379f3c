//! One channel to one peer. It outlives its connections.

use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use stead_model::NodeId;
use tokio::{
    sync::{Notify, oneshot},
    time::Instant,
};

use super::{
    call_queue::{CallQueue, Cancelled, Unfinished},
    round_trips::RoundTrips,
};
use crate::{
    CallError, Channel, ChannelLimits, DisconnectReason, NoResponseReason,
    frame::{Failure, Frame, HEADER_BYTES},
    frame_stream::{Outbox, Taken},
    window::Window,
};

/// Where the result of a call is sent.
pub(super) type Caller = oneshot::Sender<Result<Bytes, CallError>>;

/// The approximate size of one write. It bounds how long a ping waits behind payloads.
const WRITE_BYTES: usize = 256 << 10;

/// The state of a channel's connection.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Connection {
    /// No call has needed a connection yet.
    Unused,
    /// Being opened; calls are queued.
    Connecting,
    /// Open.
    Connected,
    /// Open, but the peer is stopping. It responds to sent requests and takes no new ones.
    PeerStopping,
    /// Could not be opened, or broke. Calls fail until an attempt to connect succeeds.
    Disconnected(DisconnectReason),
    /// Never opened again: the peer was removed, or this node stops.
    Closed(DisconnectReason),
}

/// An order from another part of this node to the channel's task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Signal {
    /// Skip the back-off and connect now.
    ConnectNow,
    /// Close the connection, then connect again.
    Disconnect(DisconnectReason),
}

/// The state of one channel to one peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChannelStatus {
    /// Whether there is a connection.
    pub is_connected: bool,
    /// Calls that were sent and have no response yet.
    pub in_flight: u64,
    /// Calls that wait for the window.
    pub queued: usize,
}

#[derive(Debug)]
struct State {
    connection: Connection,
    calls: CallQueue<Caller>,
    payload_max: usize,
    /// The epoch of the connected process.
    epoch: Option<u64>,
    sends_ping: bool,
    round_trips: RoundTrips,
    sends_goodbye: bool,
    signal: Option<Signal>,
    /// This node is stopping: sent calls may complete, new ones fail.
    is_draining: bool,
}

/// One channel to one peer, shared by the callers and the channel's task.
#[derive(Debug)]
pub(crate) struct PeerChannel {
    node: NodeId,
    pub(super) channel: Channel,
    limits: ChannelLimits,
    state: Mutex<State>,
    /// Wakes the connection's writer.
    outbox_changed: Notify,
    /// Wakes the channel's task.
    signalled: Notify,
}

/// For callers.
impl PeerChannel {
    pub(super) fn new(node: NodeId, channel: Channel, limits: ChannelLimits) -> Self {
        let state = State {
            connection: Connection::Unused,
            calls: CallQueue::new(&limits),
            payload_max: limits.payload_bytes_max as usize,
            epoch: None,
            sends_ping: false,
            round_trips: RoundTrips::new(Instant::now()),
            sends_goodbye: false,
            signal: None,
            is_draining: false,
        };
        Self {
            node,
            channel,
            limits,
            state: Mutex::new(state),
            outbox_changed: Notify::new(),
            signalled: Notify::new(),
        }
    }

    /// Queues a call and returns its id. `unreachable` tells whether another channel knows that
    /// the peer is unreachable; it matters only while this channel has no connection.
    pub(super) fn enqueue(
        &self,
        payload: Bytes,
        caller: Caller,
        unreachable: impl FnOnce() -> Option<DisconnectReason>,
    ) -> Result<u64, CallError> {
        let (node, channel) = (self.node, self.channel);
        let mut state = self.state.lock();
        match &state.connection {
            Connection::Connected => {}
            Connection::Unused | Connection::Connecting => {
                if let Some(reason) = unreachable() {
                    return Err(self.unreachable(reason));
                }
            }
            Connection::PeerStopping => {
                return Err(self.unreachable(DisconnectReason::PeerStopping));
            }
            Connection::Disconnected(reason) => return Err(self.unreachable(reason.clone())),
            Connection::Closed(DisconnectReason::PeerRemoved) => {
                return Err(CallError::UnknownPeer(node));
            }
            Connection::Closed(_) => return Err(CallError::Stopped),
        }
        if state.is_draining {
            return Err(CallError::Stopped);
        }
        if payload.len() > state.payload_max {
            return Err(self.too_large(payload.len(), state.payload_max));
        }
        let id = state.calls.push(payload, caller);
        let id = id.ok_or(CallError::QueueFull { node, channel })?;
        if state.connection == Connection::Unused {
            state.connection = Connection::Connecting;
            self.signalled.notify_one();
        } else {
            self.outbox_changed.notify_one();
        }
        Ok(id)
    }

    pub(super) fn cancel(&self, id: u64) -> Cancelled {
        let mut state = self.state.lock();
        let cancelled = state.calls.cancel(id);
        // A smaller call behind it may fit the window.
        if cancelled == Cancelled::Queued && state.calls.has_queued() {
            self.outbox_changed.notify_one();
        }
        cancelled
    }

    fn unreachable(&self, reason: DisconnectReason) -> CallError {
        CallError::Unreachable { node: self.node, channel: self.channel, reason }
    }

    fn too_large(&self, bytes: usize, max: usize) -> CallError {
        CallError::TooLarge { channel: self.channel, bytes, max }
    }
}

/// For other parts of this node.
impl PeerChannel {
    pub(super) fn signal(&self, signal: Signal) {
        let mut state = self.state.lock();
        let disconnects = matches!(state.signal, Some(Signal::Disconnect(_)));
        if !(disconnects && signal == Signal::ConnectNow) {
            state.signal = Some(signal);
        }
        drop(state);
        self.signalled.notify_one();
    }

    /// Connects without waiting for the first call.
    pub(super) fn connect_in_advance(&self) {
        let mut state = self.state.lock();
        if state.connection == Connection::Unused {
            state.connection = Connection::Connecting;
            self.signalled.notify_one();
        }
    }

    /// The peer has connected to this node, in the process with this epoch. So the peer is
    /// alive, and a connection to an earlier process is dead.
    pub(super) fn mark_peer_alive(&self, epoch: u64) {
        let state = self.state.lock();
        let is_outdated = state.epoch.is_some_and(|connected| connected < epoch);
        let is_disconnected = matches!(state.connection, Connection::Disconnected(_));
        drop(state);
        if is_outdated {
            self.signal(Signal::Disconnect(DisconnectReason::PeerRestarted(epoch)));
        } else if is_disconnected {
            self.signal(Signal::ConnectNow);
        }
    }

    /// Refuses new calls. Sent calls may still complete.
    pub(super) fn drain(&self) {
        let mut state = self.state.lock();
        state.is_draining = true;
        let is_connected = state.connection == Connection::Connected;
        let queued = if is_connected { Vec::new() } else { state.calls.remove_queued() };
        drop(state);
        fail(queued, &CallError::Stopped);
        self.outbox_changed.notify_one();
        self.signalled.notify_one();
    }

    /// Why the peer is unreachable, if it is known to be.
    pub(super) fn unreachable_reason(&self) -> Option<DisconnectReason> {
        match &self.state.lock().connection {
            Connection::Disconnected(reason) => Some(reason.clone()),
            Connection::PeerStopping => Some(DisconnectReason::PeerStopping),
            Connection::Unused
            | Connection::Connecting
            | Connection::Connected
            | Connection::Closed(_) => None,
        }
    }

    /// The present round trip, if there is a connection.
    pub(super) fn round_trip(&self) -> Option<Duration> {
        self.state.lock().round_trips.median()
    }

    pub(super) fn status(&self) -> ChannelStatus {
        let state = self.state.lock();
        let is_connected =
            matches!(state.connection, Connection::Connected | Connection::PeerStopping);
        let (in_flight, queued) = (state.calls.in_flight(), state.calls.queued());
        ChannelStatus { is_connected, in_flight, queued }
    }
}

/// For the channel's task.
impl PeerChannel {
    pub(super) async fn wait_for_first_call(&self) {
        while self.state.lock().connection == Connection::Unused {
            self.signalled.notified().await;
        }
    }

    pub(super) async fn next_signal(&self) -> Signal {
        loop {
            if let Some(signal) = self.state.lock().signal.take() {
                return signal;
            }
            self.signalled.notified().await;
        }
    }

    /// Begins an attempt to connect, which obsoletes earlier signals. Returns false if this
    /// node is stopping.
    pub(super) fn begin_connecting(&self) -> bool {
        let mut state = self.state.lock();
        state.signal = None;
        if state.connection == Connection::Unused {
            state.connection = Connection::Connecting;
        }
        !state.is_draining
    }

    pub(super) fn set_connected(&self, epoch: u64, payload_max: usize, window: Window) {
        let mut state = self.state.lock();
        state.connection = Connection::Connected;
        state.epoch = Some(epoch);
        state.payload_max = payload_max;
        state.calls.set_window(window);
        (state.sends_ping, state.sends_goodbye) = (false, false);
        let oversized = state.calls.remove_oversized(payload_max);
        drop(state);
        for (caller, bytes) in oversized {
            let _ = caller.send(Err(self.too_large(bytes, payload_max)));
        }
    }

    /// The connection broke or could not be opened. With `queues_calls`, new calls wait for the
    /// next attempt; otherwise they fail until an attempt succeeds.
    pub(super) fn set_disconnected(&self, reason: &DisconnectReason, queues_calls: bool) {
        let next = match queues_calls {
            true => Connection::Connecting,
            false => Connection::Disconnected(reason.clone()),
        };
        self.end_connection(next, reason);
    }

    pub(super) fn set_closed(&self, reason: &DisconnectReason) {
        self.end_connection(Connection::Closed(reason.clone()), reason);
    }

    fn end_connection(&self, next: Connection, reason: &DisconnectReason) {
        let (node, channel) = (self.node, self.channel);
        let mut state = self.state.lock();
        state.connection = next;
        state.epoch = None;
        state.round_trips = RoundTrips::new(Instant::now());
        // The peer's next process may have a higher limit.
        state.payload_max = self.limits.payload_bytes_max as usize;
        let Unfinished { queued, sent } = state.calls.remove_all();
        drop(state);
        fail(sent, &CallError::Disconnected { node, channel, reason: reason.clone() });
        let not_sent = match reason {
            DisconnectReason::Stopped => CallError::Stopped,
            DisconnectReason::PeerRemoved => CallError::UnknownPeer(node),
            reason => self.unreachable(reason.clone()),
        };
        fail(queued, &not_sent);
    }
}

/// For the connection.
impl PeerChannel {
    pub(super) fn send_ping(&self) {
        self.state.lock().sends_ping = true;
        self.outbox_changed.notify_one();
    }

    /// Handles a frame of the peer.
    pub(super) fn receive(&self, frame: Frame) -> Result<(), DisconnectReason> {
        match frame {
            Frame::Response { id, payload } => self.complete(id, Ok(payload)),
            Frame::NoResponse { id, failure } => {
                let (node, channel) = (self.node, self.channel);
                let no_response = |reason| CallError::NoResponse { node, channel, reason };
                let error = match failure {
                    Failure::Dropped => no_response(NoResponseReason::Dropped),
                    Failure::TooLarge => no_response(NoResponseReason::TooLarge),
                    Failure::QueueFull => no_response(NoResponseReason::QueueFull),
                    Failure::Stopping => CallError::PeerStopping(node),
                };
                self.complete(id, Err(error))
            }
            Frame::Pong { stamp } => {
                self.state.lock().round_trips.record(stamp, Instant::now());
                Ok(())
            }
            Frame::Goodbye => {
                let mut state = self.state.lock();
                state.connection = Connection::PeerStopping;
                state.sends_goodbye = true;
                let queued = state.calls.remove_queued();
                drop(state);
                fail(queued, &self.unreachable(DisconnectReason::PeerStopping));
                self.outbox_changed.notify_one();
                Ok(())
            }
            Frame::Request { .. } | Frame::Ping { .. } => {
                Err(DisconnectReason::ProtocolError("a server sent a request".to_owned()))
            }
        }
    }

    fn complete(&self, id: u64, result: Result<Bytes, CallError>) -> Result<(), DisconnectReason> {
        let caller = {
            let mut state = self.state.lock();
            let caller = state.calls.complete(id).ok_or_else(|| {
                DisconnectReason::ProtocolError(format!("request {id} awaits no response"))
            })?;
            if state.is_draining || state.calls.has_queued() {
                self.outbox_changed.notify_one();
            }
            caller
        };
        // The caller may have given up.
        let _ = caller.send(result);
        Ok(())
    }
}

impl Outbox for PeerChannel {
    fn take(&self, frames: &mut Vec<Frame>) -> Taken {
        let mut state = self.state.lock();
        if std::mem::take(&mut state.sends_ping) {
            frames.push(Frame::Ping { stamp: state.round_trips.stamp(Instant::now()) });
        }
        if std::mem::take(&mut state.sends_goodbye) {
            frames.push(Frame::Goodbye);
        }
        let mut bytes = 0;
        while bytes < WRITE_BYTES {
            let Some(request) = state.calls.next_request() else { break };
            if let Frame::Request { payload, .. } = &request {
                bytes += payload.len() + HEADER_BYTES;
            }
            frames.push(request);
        }
        if !frames.is_empty() {
            Taken::Frames
        } else if state.is_draining && state.calls.is_empty() {
            Taken::Finished
        } else {
            Taken::Nothing
        }
    }

    fn changed(&self) -> &Notify {
        &self.outbox_changed
    }
}

fn fail(callers: Vec<Caller>, error: &CallError) {
    for caller in callers {
        let _ = caller.send(Err(error.clone()));
    }
}
